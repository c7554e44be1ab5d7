/** Connects a `writable` to the node in its own process. Chunks are numbered, so that several can be in flight and are still stored once and in order. */
import { HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { NodeOptions } from '../../config/options.js';
import { CHUNK_ID_PREFIX } from '../../wire/names.js';
import type { WriterLink } from '../../writer/channel-writer.js';
import { draftOf, ID_BYTES, type PublishContext, publish, publishNumbered } from '../services/publish.js';
import { recordHeartbeat, removeWriter } from '../services/streams/writers.js';

const PUBLISHER_NAME_BYTES = 12;

export interface WriterContext extends PublishContext {
  readonly options: NodeOptions;
}

export class AppWriterLink implements WriterLink {
  readonly #whenReady: () => Promise<WriterContext>;
  readonly #channel: string;
  readonly #as: string;
  #readyContext: WriterContext | null = null;
  #publisher = '';
  #seq = 0;
  #hasFailed = false;
  /** The numbers of the chunks that have no answer yet. */
  readonly #inFlight = new Set<number>();
  #writtenAt: number | undefined;

  /** `whenReady` resolves once the node serves. `as`: the user that readers see as the sender. */
  constructor(whenReady: () => Promise<WriterContext>, channel: string, as: string) {
    this.#whenReady = whenReady;
    this.#channel = channel;
    this.#as = as;
  }

  async ready(): Promise<void> {
    this.#readyContext = await this.#whenReady();
  }

  get #context(): WriterContext {
    if (this.#readyContext === null) throw new HalodError('starting', 'the node does not serve yet');
    return this.#readyContext;
  }

  append(chunk: unknown, bytesMax = this.#context.options.messageSize): Promise<unknown> {
    // validate the chunk before numbering it, because later chunks would wait in vain for a skipped number
    const id = CHUNK_ID_PREFIX + this.#context.random.name(ID_BYTES);
    const draft = draftOf(this.#channel, chunk, { as: this.#as, id }, bytesMax);
    const now = this.#context.now();
    // after a long pause the owner may have dropped the producer state, so start a new sequence under a new publisher name
    if (
      this.#writtenAt === undefined ||
      (this.#inFlight.size === 0 && now - this.#writtenAt > TIMEOUTS.publisherIdleMs)
    ) {
      this.#publisher = this.#context.random.name(PUBLISHER_NAME_BYTES);
      this.#seq = 0;
    }
    this.#writtenAt = now;
    const seq = ++this.#seq;
    this.#inFlight.add(seq);
    const isOldest = (): boolean => this.#hasFailed || !this.#inFlight.has(seq - 1);
    const stored = publishNumbered(this.#context, { ...draft, publisher: this.#publisher, seq }, isOldest);
    stored.catch(() => (this.#hasFailed = true));
    return stored.finally(() => this.#inFlight.delete(seq));
  }

  end(data: string | null, end: true | 'error'): Promise<unknown> {
    return publish(this.#context, draftOf(this.#channel, data, { as: this.#as, end }));
  }

  async heartbeat(): Promise<void> {
    if (this.#context.core.state === 'left') throw new HalodError('aborted', 'the node was closed');
    await recordHeartbeat(this.#context, this.#channel);
  }

  leave(): Promise<void> {
    return removeWriter(this.#context, this.#channel);
  }
}
