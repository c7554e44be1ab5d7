/** A channel as server-sent events from the app's own route. The events are those of halod's own route, byte for byte. */

import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { After, ServerMessage } from '../../wire/messages.js';
import { isStartWord } from '../../wire/position/after.js';
import { bufferOf, frameOf, jsonOfMessage, positionOf, sseBlock } from '../entrances/connections/frames.js';
import { SSE_START } from '../entrances/http/event-source.js';
import { AppSession, type AppSessionContext } from './app-session.js';

export interface EventStreamHost {
  /** Rejects if the node has closed, or does not start in time. */
  whenServing(): Promise<AppSessionContext>;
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
        pull: () => this.#onAllRead(),
        cancel: () => this.#release(),
      },
      // nothing starts before the first read, because a framework may drop the body, as it does for HEAD
      { highWaterMark: 0, size: (chunk) => chunk.length },
    );
  }

  readonly close = (): void => {
    if (this.#phase === 'closed') return;
    this.#release();
    this.#controller.close();
  };

  #release(): void {
    this.#phase = 'closed';
    this.#session?.end();
    clearInterval(this.#heartbeat);
    for (const signal of this.#signals) signal.removeEventListener('abort', this.close);
    this.#host.open.delete(this);
  }

  #onAllRead(): void {
    this.#wasReadSinceHeartbeat = true;
    if (this.#phase === 'unread') this.#start();
    if (this.#phase !== 'paused') return;
    this.#phase = 'reading';
    this.#read().catch((error: HalodError) => this.#refuse(error));
  }

  #start(): void {
    if (this.#signals.some(({ aborted }) => aborted)) return this.close();
    for (const signal of this.#signals) signal.addEventListener('abort', this.close);
    this.#heartbeat = setInterval(() => this.#onHeartbeat(), TIMEOUTS.clientPingMs).unref();
    this.#phase = 'paused';
    this.#send(Buffer.from(SSE_START));
  }

  #onHeartbeat(): void {
    // the reader is stuck, or it has left and the framework has not reported that
    if (!this.#wasReadSinceHeartbeat) return this.close();
    this.#wasReadSinceHeartbeat = false;
    this.#send(Buffer.from(':\n\n'));
  }

  async #read(): Promise<void> {
    const context = await this.#host.whenServing();
    if (this.#phase === 'closed') return;
    this.#host.open.add(this);
    this.#session = new AppSession(this.#channel, this.#after, context, {
      onEntry: (entry) => {
        this.#after = positionOf(entry);
        this.#send(bufferOf(frameOf(entry, 'sse')));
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
    this.#send(Buffer.from(sseBlock(message.type, this.#after, jsonOfMessage(message))));
  }

  #refuse(error: HalodError): void {
    if (this.#phase === 'closed') return;
    this.#send(Buffer.from(sseBlock('refused', '', jsonOfMessage({ type: 'error', error: error.toBody() }))));
    this.close();
  }

  #send(chunk: Uint8Array): void {
    this.#controller.enqueue(chunk);
    if (-this.#controller.desiredSize! <= LIMITS.clientQueueBytesMax) return;
    // further messages wait in the channel's history, until all that is queued has been read
    this.#phase = 'paused';
    this.#session?.end();
  }
}
