/**
 * A channel as a `WritableStream`, for example for the answer of a language model or the log of a job. Each chunk is a message.
 * Chunks are numbered, so that several can be in flight and are still stored once and in order.
 */

import type { WritableStreamDefaultController } from 'node:stream/web';
import { LIMITS } from '../../base/limits.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { NodeContext } from '../node-context.js';
import { type AppPublishOptions, type Draft, draftOf, publish, publishNumbered } from './publish.js';

export type WritableOptions = Pick<AppPublishOptions, 'as'>;

/** Maximum number of chunks in flight. It slows down the source to the rate at which chunks are stored. */
const IN_FLIGHT_MAX = 64;
/** A reason that is too large for a message would leave the channel open. In JSON a character takes up to six bytes. */
const REASON_CHARACTERS_MAX = Math.floor(LIMITS.dataBytesMax / 6) - 1;
const PUBLISHER_NAME_BYTES = 12;

export class ChannelWriter {
  readonly #whenReady: () => Promise<NodeContext>;
  readonly #channel: string;
  readonly #as: string;
  /** The newest chunks, oldest first. Each promise resolves once its chunk is stored. */
  readonly #chunks: Promise<unknown>[] = [];
  #context!: NodeContext;
  #controller!: WritableStreamDefaultController;
  #publisher = '';
  #seq = 0;
  #storedUpTo = 0;
  #writtenAt: number | undefined;
  #hasFailed = false;

  /** `whenReady` resolves once the node serves. `as`: the user that readers see as the sender. */
  constructor(whenReady: () => Promise<NodeContext>, channel: string, as: string) {
    this.#whenReady = whenReady;
    this.#channel = channel;
    this.#as = as;
  }

  async start(controller: WritableStreamDefaultController): Promise<void> {
    this.#controller = controller;
    this.#context = await this.#whenReady();
  }

  async write(chunk: unknown): Promise<void> {
    const draft = this.#draftOrFail(chunk);
    const now = this.#context.now();
    // after a long pause the owner may have dropped the numbering, so it begins again under a new publisher name
    if (this.#writtenAt === undefined || now - this.#writtenAt > TIMEOUTS.publisherIdleMs) {
      await Promise.all(this.#chunks);
      this.#publisher = this.#context.random.name(PUBLISHER_NAME_BYTES);
      this.#seq = this.#storedUpTo = 0;
    }
    this.#writtenAt = now;
    const seq = ++this.#seq;
    const isOldest = (): boolean => this.#hasFailed || this.#storedUpTo >= seq - 1;
    const stored = publishNumbered(this.#context, { ...draft, publisher: this.#publisher, seq }, isOldest);
    const onStored = (): void => {
      this.#storedUpTo = Math.max(this.#storedUpTo, seq);
    };
    stored.then(onStored, (error: unknown) => this.#fail(error));
    this.#chunks.push(stored);
    if (this.#chunks.length > IN_FLIGHT_MAX) await this.#chunks.shift();
  }

  async close(): Promise<void> {
    await Promise.all(this.#chunks);
    await this.#publishLast(null, { end: true });
  }

  async abort(reason: unknown): Promise<void> {
    await Promise.allSettled(this.#chunks);
    await this.#publishLast(reasonOf(reason), { end: 'error' });
  }

  /** Ends the channel with an error, so that readers do not wait for more. If that fails too, they keep waiting. */
  #fail(error: unknown): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#controller.error(error);
    this.abort(error).catch(() => undefined);
  }

  /** An invalid chunk ends the stream before it gets a number, for which later chunks would wait in vain. */
  #draftOrFail(chunk: unknown): Draft {
    try {
      return draftOf(this.#channel, chunk, { as: this.#as });
    } catch (error) {
      this.#fail(error);
      throw error;
    }
  }

  #publishLast(data: unknown, { end }: { end: true | 'error' }): Promise<unknown> {
    return publish(this.#context, draftOf(this.#channel, data, { as: this.#as, end }));
  }
}

function reasonOf(reason: unknown): string {
  if (reason === undefined) return 'aborted';
  return (reason instanceof Error ? String(reason.message) : String(reason)).slice(0, REASON_CHARACTERS_MAX);
}
