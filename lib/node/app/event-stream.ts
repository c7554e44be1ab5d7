/** A channel as server-sent events from the app's own route. The events are those of halod's own route, byte for byte. */

import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { Entry } from '../../wire/entry/entry.js';
import type { After, ServerMessage } from '../../wire/messages.js';
import { isStartWord } from '../../wire/position/after.js';
import {
  bufferOf,
  type ClientFrame,
  frameOf,
  jsonOfMessage,
  positionOf,
  sseBlock,
  streamFrame,
} from '../entrances/connections/frames.js';
import { SSE_START } from '../entrances/http/event-source.js';
import { AppSession, type AppSessionContext } from './app-session.js';
import { BudgetedQueue, type ReaderBudget, Weight } from './reader-budget.js';

interface EventStreamContext extends AppSessionContext {
  readonly readerBudget: ReaderBudget;
}

interface Block {
  readonly frame: ClientFrame;
  /** Set once the block waits in a queue. */
  weight?: Weight;
}

/** All streams of a channel share the block of an entry. */
const blocks = new WeakMap<Entry, Block & { readonly position: string }>();

export interface EventStreamHost {
  /** Rejects if the node has closed, or does not start in time. */
  whenServing(): Promise<EventStreamContext>;
  /** The node closes these streams when it stops serving. */
  readonly open: Set<EventStream>;
}

/** After any error the stream just ends, because an `EventSource` then reconnects, perhaps to another server. */
export class EventStream {
  readonly body: ReadableStream<Uint8Array>;
  readonly #channel: string;
  readonly #signals: readonly AbortSignal[];
  readonly #host: EventStreamHost;
  #controller!: ReadableStreamDefaultController<Uint8Array>;
  /** Where to resume: at first the start that was asked for, later the position after the newest event. */
  #after: After;
  #phase: 'unread' | 'reading' | 'paused' | 'closed' = 'unread';
  #session: AppSession | undefined;
  /** What the reader has not asked for yet. `after` is the position at which the stream resumes behind the block. */
  #unread: { readonly block: Block; readonly after: After }[] = [];
  #unreadBytes = 0;
  #isReaderWaiting = false;
  #budget: ReaderBudget | undefined;
  readonly #queue = new BudgetedQueue({
    queued: () => this.#unread.values().map(({ block }) => block.weight),
    shed: (count) => this.#pause(count),
  });
  #heartbeat: NodeJS.Timeout | undefined;
  #hasSubscribed = false;
  #wasReadSinceHeartbeat = false;

  constructor(channel: string, after: After, signals: readonly AbortSignal[], host: EventStreamHost) {
    this.#channel = channel;
    this.#after = after;
    this.#signals = signals;
    this.#host = host;
    this.body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: () => this.#onRead(),
        cancel: () => {
          this.#unread = [];
          this.#release();
        },
      },
      // nothing starts before the first read, because a framework may drop the body, as it does for HEAD
      { highWaterMark: 0 },
    );
  }

  readonly close = (): void => {
    if (this.#phase === 'closed') return;
    this.#release();
    if (this.#unread.length === 0) this.#controller.close();
  };

  #release(): void {
    this.#phase = 'closed';
    this.#session?.end();
    clearInterval(this.#heartbeat);
    for (const signal of this.#signals) signal.removeEventListener('abort', this.close);
    this.#host.open.delete(this);
  }

  #onRead(): void {
    this.#wasReadSinceHeartbeat = true;
    this.#budget?.onActive(this.#queue);
    if (this.#unread.length > 0) return this.#passOnUnread();
    this.#isReaderWaiting = true;
    if (this.#phase === 'unread') this.#start();
    if (this.#phase !== 'paused') return;
    this.#phase = 'reading';
    this.#read().catch((error: HalodError) => this.#refuse(error));
  }

  #passOnUnread(): void {
    const { frame } = this.#unread.shift()!.block;
    this.#unreadBytes -= frame.length;
    const isLast = this.#phase === 'closed' && this.#unread.length === 0;
    this.#controller.enqueue(bufferOf(frame));
    if (isLast) this.#controller.close();
  }

  #start(): void {
    if (this.#signals.some(({ aborted }) => aborted)) return this.close();
    for (const signal of this.#signals) signal.addEventListener('abort', this.close);
    this.#heartbeat = setInterval(() => this.#onHeartbeat(), TIMEOUTS.clientPingMs).unref();
    this.#phase = 'paused';
    this.#send({ frame: SSE_START });
  }

  #onHeartbeat(): void {
    // the reader is stuck, or it has left and the framework has not reported that
    if (!this.#wasReadSinceHeartbeat) return this.close();
    this.#wasReadSinceHeartbeat = false;
    this.#send({ frame: ':\n\n' });
  }

  async #read(): Promise<void> {
    const context = await this.#host.whenServing();
    if (this.#phase === 'closed') return;
    this.#host.open.add(this);
    this.#budget = context.readerBudget;
    this.#session = new AppSession(this.#channel, this.#after, context, {
      onEntry: (entry) => {
        const block = blocks.get(entry) ?? { frame: frameOf(entry, 'sse'), position: positionOf(entry) };
        blocks.set(entry, block);
        this.#after = block.position;
        this.#send(block);
      },
      onControl: (message) => this.#onControl(message),
      onUnserved: (error) => this.#refuse(error),
      onDetached: () => this.#refuse(plainError('draining')),
    });
  }

  #onControl(message: ServerMessage): void {
    if (message.type === 'error') return this.#refuse(new HalodError(message.error.code, message.error.message));
    if (message.type === 'gap' || message.type === 'position') this.#after = message.position;
    else if (message.type === 'subscribed' && !this.#hasSubscribed) {
      this.#hasSubscribed = true;
      // with this id, a reader that loses its server before the first message resumes from here, and not from a later `now`
      if (isStartWord(this.#after)) this.#after = message.position;
    } else return;
    this.#send({ frame: streamFrame(sseBlock(message.type, this.#after, jsonOfMessage(message))) });
  }

  #refuse(error: HalodError): void {
    if (this.#phase === 'closed') return;
    this.#send({
      frame: streamFrame(sseBlock('refused', '', jsonOfMessage({ type: 'error', error: error.toBody() }))),
    });
    this.close();
  }

  #send(block: Block): void {
    if (this.#isReaderWaiting) {
      this.#isReaderWaiting = false;
      this.#budget?.onActive(this.#queue);
      return this.#controller.enqueue(bufferOf(block.frame));
    }
    block.weight ??= new Weight(block.frame.length);
    this.#unread.push({ block, after: this.#after });
    this.#unreadBytes += block.frame.length;
    if (this.#unreadBytes > LIMITS.clientQueueBytesMax) this.#pause(Number.POSITIVE_INFINITY);
    this.#budget?.add(this.#queue, block.weight);
    this.#budget?.enforce(this.#queue);
  }

  /** The messages after the first `count` unread blocks wait in the channel's history, until those have been read. */
  #pause(count: number): void {
    this.#session?.end();
    if (this.#phase !== 'closed') this.#phase = 'paused';
    if (count >= this.#unread.length) return;
    for (const { block } of this.#unread.splice(count)) this.#unreadBytes -= block.frame.length;
    this.#after = this.#unread.at(-1)!.after;
  }
}
