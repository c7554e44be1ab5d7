/**
 * What `node.subscribe(channel)` returns. While there is no listener, or a loop has too many unread messages, the subscription
 * pauses. Later it resumes from the same position, so the channel's history is its buffer.
 */

import { EventEmitter } from 'node:events';
import { HalodError } from '../../base/errors.js';
import type { MissedMessages } from '../../reader/backlog.js';
import { Dispatcher } from '../../reader/dispatcher.js';
import { deletionOf } from '../../reader/edits.js';
import { wireMessageOf } from '../../wire/client/codec-json.js';
import type { Entry } from '../../wire/entry/entry.js';
import { hasContent, isEnd } from '../../wire/message-kind.js';
import type { After, GapReason, ListedDeletion, ServerMessage, WireMessage } from '../../wire/messages.js';
import { isStartWord } from '../../wire/position/after.js';
import type { StartOptions } from '../../wire/queries.js';
import type { Stats } from '../process/stats.js';
import { AppSession, type AppSessionContext } from './app-session.js';
import { BudgetedQueue, type ReaderBudget } from './reader-budget.js';
import { SubscriptionState } from './subscription-state.js';
import { parsed, unparsedMessageOf } from './unparsed.js';

export interface SubscriptionContext extends AppSessionContext {
  readonly stats: Stats;
  readonly readerBudget: ReaderBudget;
}

/** Listeners of these events would get them twice if the subscription went back in the history. */
const CONTENT_EVENTS = ['message', 'edited', 'deleted'] as const;

/** The events of an `AppSubscription`, each with the arguments that its listeners receive. */
export interface AppSubscriptionEvents<T = unknown, Value = unknown> {
  /**
   * A message has arrived. Unlike in the client, the removal of a key arrives too, with that `key` and the data `null`.
   */
  message: [message: WireMessage<T>];
  /**
   * A message was edited. `id` and `user` identify that message, while `data` and `time` come from the edit. After a
   * network partition, an older edit may follow a newer one, so keep the one with the greater `version`.
   */
  edited: [edit: WireMessage<T>];
  /** The message with this `id` was deleted. If `id` is `null`, all messages so far were deleted. */
  deleted: [deleted: ListedDeletion];
  /**
   * The subscription's `state` has loaded or changed. With the option `state`, it first fires before `subscribed` and
   * the first message.
   */
  state: [state: ReadonlyMap<string, Value>];
  /** Messages are missing here, because they are no longer kept. If there is no listener, loops throw the error `gap` instead. */
  gap: [gap: { readonly reason: GapReason; readonly position: string }];
  /**
   * The subscription is active. The event fires again after each pause. `recovered` says that no message is missing.
   */
  subscribed: [subscribed: { readonly position: string; readonly recovered: boolean }];
  /** The node cannot serve the channel for now. The subscription stays open, and continues where it was once the fault is over. */
  unavailable: [error: HalodError];
  /** The subscription has failed, or a publisher has ended the channel with an error (`aborted`). */
  error: [error: Error];
  /** The subscription has ended, for any reason. */
  close: [];
}

/** `idle`: a message is waiting, but there is no listener. `detached`: the node does not serve now, or the state is not loaded yet. */
type Phase = 'reading' | 'idle' | 'paused' | 'detached' | 'closed';

/**
 * A node's subscription to one channel. Listen to its `AppSubscriptionEvents`, or read it with `for await`. It pauses
 * while nothing reads it or a loop is behind, and the messages then wait in the channel's history.
 *
 * `T` is the type of the messages' data, and `Value` is the type of the keys' values. Neither is checked at run time.
 */
export class AppSubscription<T = unknown, Value = unknown>
  extends EventEmitter<AppSubscriptionEvents<T, Value>>
  implements AsyncIterable<WireMessage<T>>
{
  /** The name of the channel. */
  readonly channel: string;
  /**
   * The newest value of each key, if you subscribed with `state: true`. It is always the same map, and is empty until
   * the values have loaded. It stays current during a pause, so it may be ahead of the messages.
   */
  readonly state: ReadonlyMap<string, Value>;
  readonly #channelState: SubscriptionState | undefined;
  readonly #context: () => SubscriptionContext;
  readonly #onClose: (subscription: AppSubscription) => void;
  readonly #signal: AbortSignal | undefined;
  #phase: Phase = 'detached';
  #session: AppSession | null = null;
  /** Where to resume: at first the start that the app has chosen, later the position after the newest emitted message. */
  #after: After;
  readonly #dispatcher: Dispatcher<unknown>;
  readonly #queue = new BudgetedQueue({
    queued: () => this.#dispatcher.unread.values().map(({ message }) => message?.data),
    shed: (count) => this.#shed(count),
  });
  #budget: ReaderBudget | undefined;
  /** The budget has paused the subscription, until the loops have read everything. */
  #isOverBudget = false;

  constructor(
    channel: string,
    after: After,
    context: () => SubscriptionContext,
    onClose: (subscription: AppSubscription) => void,
    options: Pick<StartOptions, 'state' | 'signal'> = {},
  ) {
    super();
    this.channel = channel;
    this.#after = after;
    this.#context = context;
    this.#onClose = onClose;
    this.#signal = options.signal;
    this.#channelState = options.state ? this.#followState() : undefined;
    this.state = (this.#channelState?.values ?? new Map()) as ReadonlyMap<string, Value>;
    this.#dispatcher = new Dispatcher({
      name: channel,
      emit: (event, value) => this.#emit(event, value),
      hasListener: (event) => this.listenerCount(event) > 0,
      onFull: () => this.pause(),
      // the loops' buffers have space again; resuming at once could let a deletion overtake the message that the loop is just getting
      onRoom: () =>
        setImmediate(() => {
          if (!this.#dispatcher.isFull) this.resume();
        }),
      onLoopWaiting: () => this.#resumeIfAllRead(),
      onLoopLeft: () => this.#onLoopLeft(),
    });
    (this as EventEmitter).on('newListener', (event) => {
      if (event !== 'message' || this.#phase === 'closed') return;
      // a listener reads again what the last loop left unread
      this.#after = this.#dispatcher.unclaimed?.[0]?.before ?? this.#after;
      this.#dispatcher.discardUnclaimed();
      if (this.#phase === 'idle') this.#read();
    });
  }

  /** The position after the last message that your code has received. Pass it as `after` to continue there. */
  get position(): After {
    return this.#dispatcher.unread[0]?.before ?? this.#after;
  }

  /** Begins to read. Called again if the node has to rejoin the cluster, because it then has a new core. @internal */
  attach(): void {
    if (this.#phase !== 'closed') this.#channelState?.attach(this.#hasRelativeStart ? this.#after : 'now');
    if (this.#phase !== 'reading' && this.#phase !== 'detached') return;
    this.#stopReading('detached');
    this.#read();
  }

  /** Stops reading. New messages wait in the channel's history. */
  pause(): void {
    if (this.#phase !== 'closed') this.#stopReading('paused');
  }

  /** Continues reading after `pause`. */
  resume(): void {
    if (this.#phase !== 'paused') return;
    if (this.#dispatcher.unclaimed) this.#phase = 'idle';
    else this.#read();
  }

  /** Ends the subscription. */
  close(): void {
    this.#end();
  }

  /**
   * Lets you read the messages with `for await`, until the subscription is closed. If nothing else listens, a later
   * loop continues where the previous one stopped.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<WireMessage<T>, void, undefined> {
    const loop = this.#dispatcher.startLoop();
    if (this.#phase === 'idle') this.#read();
    for await (const message of loop) {
      this.#budget?.onActive(this.#queue);
      yield parsed<T>(message);
      if (this.#signal?.aborted) return;
    }
  }

  /** If the last `for await` loop has left messages unread (`unclaimed`), nothing more is read until the next listener or loop. */
  #onLoopLeft(): void {
    if (!this.#dispatcher.unclaimed?.length) this.#dispatcher.discardUnclaimed();
    else if (this.#phase === 'reading' || this.#phase === 'paused') this.#stopReading('idle');
    this.#resumeIfAllRead();
  }

  #shed(count: number): void {
    if (this.#phase === 'closed') return;
    const before = this.#dispatcher.unread[count]?.before;
    const mayGoBack = before !== undefined && CONTENT_EVENTS.every((event) => this.listenerCount(event) === 0);
    if (mayGoBack && this.#dispatcher.truncate(count)) this.#after = before;
    if (this.#phase !== 'reading') return;
    this.#isOverBudget = true;
    this.pause();
  }

  #resumeIfAllRead(): void {
    if (!this.#isOverBudget || this.#dispatcher.unread.length > 0) return;
    this.#isOverBudget = false;
    // in a task of its own, so that a long history does not block the event loop
    setImmediate(() => this.resume());
  }

  #followState(): SubscriptionState {
    return new SubscriptionState(this.channel, this.#context, {
      onStart: (position) => {
        // messages that are published while the state is loading must not be skipped
        if (this.#hasRelativeStart) this.#after = position;
      },
      onChange: () => emitIsolated(this, 'state', this.state),
      onLoaded: () => {
        if (this.#phase === 'detached') this.#read();
      },
      onError: (error) => this.#end(error),
    });
  }

  /** The start is still a word such as `now` or `last-50`, whose meaning changes with each new message. */
  get #hasRelativeStart(): boolean {
    return isStartWord(this.#after) && this.#after !== 'start';
  }

  #read(): void {
    if (this.#channelState && !this.#channelState.isLoaded) return this.#stopReading('detached');
    this.#phase = 'reading';
    this.#isOverBudget = false;
    this.#budget = this.#context().readerBudget;
    this.#session = new AppSession(this.channel, this.#after, this.#context(), {
      onEntry: (entry) => this.#onEntry(entry),
      onControl: (message) => this.#onControl(message),
      onUnserved: (error) => emitIsolated(this, 'unavailable', error),
      onDetached: () => this.#stopReading('detached'),
    });
  }

  #stopReading(phase: Exclude<Phase, 'reading'>): void {
    this.#phase = phase;
    this.#session?.end();
    this.#session = null;
  }

  #onEntry(entry: Entry): void {
    if (!this.#dispatcher.hasReceiver) return this.#stopReading('idle');
    const before = this.#after;
    if (this.#dispatcher.hasBusyLoop && !isSignal(entry)) return this.#enqueue(entry, before);
    this.#budget?.onActive(this.#queue);
    const message = wireMessageOf(entry);
    this.#after = message.position;
    if (hasContent(message)) this.#dispatcher.push({ message, before });
    if (message.delete) {
      const deletion = deletionOf(message);
      this.#dispatcher.delete(deletion);
      this.emit('deleted', deletion);
    }
    if (message.end === 'error') this.#end(new HalodError('aborted', String(message.data)));
    else if (message.end === true) this.close();
  }

  #enqueue(entry: Entry, before: After): void {
    const message = unparsedMessageOf(entry);
    const { data } = message;
    this.#after = message.position;
    this.#dispatcher.push({ message, before, dataBytes: data.dataBytes });
    this.#budget?.add(this.#queue, data);
    this.#budget?.enforce(this.#queue);
  }

  #onControl(message: ServerMessage): void {
    if (message.type === 'error') return this.#end(new HalodError(message.error.code, message.error.message));
    if (message.type === 'gap') return this.#onGap(message);
    if (message.type === 'position') this.#after = message.position;
    if (message.type !== 'subscribed') return;
    const { position, recovered, ended } = message;
    // after `now` or `last-50`, reading begins at this position; after any other start, earlier messages are still to come
    if (this.#hasRelativeStart) this.#after = position;
    this.emit('subscribed', { position, recovered });
    if (ended) this.close();
  }

  #onGap(gap: MissedMessages): void {
    // the first listener or iterator gets the gap when it reads from here again
    if (!this.#dispatcher.hasReceiver && this.listenerCount('gap') === 0) return this.#stopReading('idle');
    const before = this.#after;
    this.#after = gap.position;
    this.#context().stats.channelGaps++;
    this.#dispatcher.push({ gap, before });
  }

  #emit(event: keyof AppSubscriptionEvents, value: unknown): boolean {
    // `emit` throws an error that has no listener, and a publisher who caused the error must not crash the process
    if (event === 'error' && this.listenerCount(event) === 0) return false;
    if (event === 'close') return this.emit(event);
    if (event === 'message' || event === 'edited')
      return this.listenerCount(event) > 0 && this.emit(event, parsed<T>(value as WireMessage));
    if (event !== 'gap') return (this as EventEmitter).emit(event, value);
    const { reason, position } = value as MissedMessages;
    return this.emit(event, { reason, position });
  }

  #end(error?: Error): void {
    if (this.#phase === 'closed') return;
    this.#stopReading('closed');
    this.#channelState?.close();
    this.#onClose(this);
    this.#dispatcher.end(error);
  }
}

/** Whether the subscription itself has to look at the data, or there is none. */
function isSignal({ kind }: Entry): boolean {
  return kind === 'deletion' || kind === 'erased' || isEnd(kind);
}

/** Like `emit`, but it never throws: the error of a listener becomes an uncaught exception, and `error` needs no listener. */
export function emitIsolated(emitter: EventEmitter, event: string, value: unknown): boolean {
  if (emitter.listenerCount(event) === 0) return false;
  try {
    emitter.emit(event, value);
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
  return true;
}
