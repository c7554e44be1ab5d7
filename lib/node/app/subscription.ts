/**
 * A subscription of the app in whose process the node runs. While there is no listener, or an iterator has enough messages, it
 * pauses. Later it resumes from the same position, so the channel's history is its buffer.
 */
import { EventEmitter } from 'node:events';
import { HalodError } from '../../base/errors.js';
import { Backlog, gapError, type MissedMessages, type Unread, warnUnheard } from '../../reader/backlog.js';
import { wireMessageOf } from '../../wire/client/codec-json.js';
import { type Entry, positionAfter } from '../../wire/entry/entry.js';
import { hasContent } from '../../wire/message-kind.js';
import type { After, GapReason, ServerMessage, WireMessage } from '../../wire/messages.js';
import { isStartWord } from '../../wire/position/after.js';
import type { NodeContext } from '../node-context.js';
import { AppSession } from './app-session.js';

export interface AppSubscriptionEvents<T = unknown> {
  /** A message with a `key` and the data `null` is the removal of that key. */
  message: [message: WireMessage<T>];
  /** A message was edited. `id` and `user` are those of that message, `data` and `time` those of the edit. */
  edited: [edit: WireMessage<T>];
  /** The message with this `id` was deleted or, if it is null, all messages until now. */
  deleted: [deleted: { readonly id: string | null; readonly position: string }];
  /** Messages are missing here, because they are no longer kept. If there is no listener, loops throw the error `gap` instead. */
  gap: [gap: { readonly reason: GapReason; readonly position: string }];
  /** The subscription is active. Emitted again after each pause. `recovered`: no message is missing. */
  subscribed: [subscribed: { readonly position: string; readonly recovered: boolean }];
  error: [error: Error];
  close: [];
}

/** `idle`: a message is waiting, but there is no listener. `detached`: the node does not serve now. */
type State = 'reading' | 'idle' | 'paused' | 'detached' | 'closed';

/** `T` is the type of the data in the channel, which is not checked. */
export class AppSubscription<T = unknown>
  extends EventEmitter<AppSubscriptionEvents<T>>
  implements AsyncIterable<WireMessage<T>>
{
  readonly channel: string;
  readonly #context: () => NodeContext;
  readonly #onClose: (subscription: AppSubscription) => void;
  #state: State = 'detached';
  #session: AppSession | null = null;
  /** Where to resume: at first the start that the app has chosen, later the position after the newest emitted message. */
  #after: After;
  /** One for each iterator. */
  readonly #backlogs = new Set<Backlog<T>>();
  /** What the last loop left unread, for the next one. */
  #leftovers: readonly Unread<T>[] = [];
  /** An iterator has paused the subscription. */
  #isFull = false;
  #error: Error | undefined;

  constructor(
    channel: string,
    after: After,
    context: () => NodeContext,
    onClose: (subscription: AppSubscription) => void,
  ) {
    super();
    this.channel = channel;
    this.#after = after;
    this.#context = context;
    this.#onClose = onClose;
    (this as EventEmitter).on('newListener', (event) => {
      if (event !== 'message' || this.#state === 'closed') return;
      // a listener reads again what the last loop left unread
      this.#after = this.#leftovers[0]?.before ?? this.#after;
      this.#leftovers = [];
      if (this.#state === 'idle') this.#read();
    });
  }

  /** Where another subscription can resume: after the newest message that the app has received. */
  get position(): After {
    const unread = [this.#leftovers, ...[...this.#backlogs].map(({ items }) => items)];
    return unread.reduce((a, b) => (b.length > a.length ? b : a))[0]?.before ?? this.#after;
  }

  /** Begins to read. Called again if the node has to rejoin the cluster, because it then has a new core. */
  attach(): void {
    if (this.#state !== 'reading' && this.#state !== 'detached') return;
    this.#stopReading('detached');
    this.#read();
  }

  pause(): void {
    if (this.#state !== 'closed') this.#stopReading('paused');
  }

  resume(): void {
    if (this.#state !== 'paused') return;
    if (this.#leftovers.length > 0) this.#state = 'idle';
    else this.#read();
  }

  close(): void {
    if (this.#state === 'closed') return;
    this.#stopReading('closed');
    for (const backlog of this.#backlogs) backlog.finish(this.#error);
    this.#onClose(this);
    this.emit('close');
  }

  /** Ends when the subscription is closed. If nothing else listens, an iterator continues where the previous one stopped. */
  async *[Symbol.asyncIterator](): AsyncGenerator<WireMessage<T>, void, undefined> {
    const parent = {
      onRoom: () => this.#checkRoom(),
      onLeft: () => this.#onLoopLeft(backlog),
      emitGap: (gap: MissedMessages) => this.#emitGap(gap),
    };
    const backlog: Backlog<T> = new Backlog(parent, this.#leftovers);
    this.#leftovers = [];
    this.#backlogs.add(backlog);
    if (this.#state === 'closed') backlog.finish(this.#error);
    if (this.#state === 'idle') this.#read();
    yield* backlog;
  }

  #onLoopLeft(backlog: Backlog<T>): void {
    this.#backlogs.delete(backlog);
    if (this.#hasReceiver) return this.#checkRoom();
    this.#leftovers = backlog.items;
    this.#isFull = false;
    if (backlog.items.length > 0 && (this.#state === 'reading' || this.#state === 'paused')) this.#stopReading('idle');
  }

  get #hasReceiver(): boolean {
    return this.#backlogs.size > 0 || this.listenerCount('message') > 0;
  }

  #enqueue(item: Unread<T>): void {
    for (const backlog of this.#backlogs) {
      backlog.push(item);
      if (!backlog.isFull) continue;
      this.#isFull = true;
      this.pause();
    }
  }

  #checkRoom(): void {
    if (!this.#isFull || [...this.#backlogs].some(({ hasRoom }) => !hasRoom)) return;
    this.#isFull = false;
    // not at once, or a deletion could overtake the message that the loop is just getting
    setImmediate(() => this.#isFull || this.resume());
  }

  #read(): void {
    this.#state = 'reading';
    this.#session = new AppSession(this.channel, this.#after, this.#context(), {
      onEntry: (entry) => this.#onEntry(entry),
      onControl: (message) => this.#onControl(message),
      onDetached: () => this.#stopReading('detached'),
    });
  }

  #stopReading(state: Exclude<State, 'reading'>): void {
    this.#state = state;
    this.#session?.end();
    this.#session = null;
  }

  #onEntry(entry: Entry): void {
    if (!this.#hasReceiver) return this.#stopReading('idle');
    const message = wireMessageOf(entry) as WireMessage<T>;
    const before = this.#after;
    this.#after = positionAfter(entry);
    if (hasContent(message) && message.replaces !== undefined) this.#onEdit({ ...message, id: message.replaces });
    else if (hasContent(message)) {
      this.#enqueue({ message, before });
      this.emit('message', message);
    }
    if (message.delete) {
      const id = message.data as string | null;
      for (const backlog of this.#backlogs) backlog.delete(id);
      this.emit('deleted', { id, position: message.position });
    }
    if (message.end === 'error') this.#fail(new HalodError('aborted', String(message.data)));
    else if (message.end === true) this.close();
  }

  #onEdit(edit: WireMessage<T>): void {
    for (const backlog of this.#backlogs) backlog.applyEdit(edit);
    this.emit('edited', edit);
  }

  #onControl(message: ServerMessage): void {
    if (message.type === 'error') return this.#fail(new HalodError(message.error.code, message.error.message));
    if (message.type === 'gap') return this.#onGap(message);
    if (message.type !== 'subscribed' && message.type !== 'position') return;
    const { position } = message;
    // after `now` or `last-50`, reading begins at the position in `subscribed`; otherwise, messages before it are still to come
    const replacesAfter = message.type !== 'subscribed' || (isStartWord(this.#after) && this.#after !== 'start');
    if (replacesAfter) this.#after = position;
    if (message.type === 'subscribed') this.emit('subscribed', { position, recovered: message.recovered });
    if (message.type === 'subscribed' && message.ended) this.close();
  }

  #onGap(gap: MissedMessages): void {
    // the first listener or iterator gets the gap when it reads from here again
    if (!this.#hasReceiver && this.listenerCount('gap') === 0) return this.#stopReading('idle');
    const before = this.#after;
    this.#after = gap.position;
    if (this.#emitGap(gap)) return;
    if (this.#backlogs.size === 0) warnUnheard(gapError(gap));
    this.#enqueue({ gap, before });
  }

  #emitGap({ reason, position }: MissedMessages): boolean {
    return this.emit('gap', { reason, position });
  }

  #fail(error: HalodError): void {
    this.#error = error;
    // `emit` throws if nobody listens for errors, and a publisher who caused the error must not crash the process
    if (this.listenerCount('error') > 0) this.emit('error', error);
    else if (this.#backlogs.size === 0) warnUnheard(error, this.channel);
    this.close();
  }
}
