/** Reads a source while earlier entries are being published, and restarts from the last position when the source fails. */
import { EventEmitter, once } from 'node:events';
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import { ceilingMs } from '../../../base/retry.js';
import type { QueueBatch, Source, SourceEntry } from '../../../config/source.js';
import { type Template, templateOf } from '../../../config/source-fields.js';
import { checkChannelsFit, MESSAGES_BYTES_MAX, storedBytesOf } from './checkpoints.js';
import type { DeadLetters } from './dead-letters.js';
import { deletionsOf, messagesOf, type SourceMessage } from './message.js';

/** What was read. `lost`: the source reports missing entries. `moved`: only the position has advanced. */
export type Item = {
  /** The position after this item. It is read only for the last item of a checkpoint, so a source may compute it in a getter. */
  readonly after: { readonly position?: unknown };
  readonly bytes: number;
} & (
  | { readonly type: 'entry'; readonly messages: readonly SourceMessage[] }
  | { readonly type: 'skipped'; readonly id: string; readonly why: string; readonly messages: readonly SourceMessage[] }
  | { readonly type: 'lost'; readonly text: string }
  | { readonly type: 'moved' }
);

/** Reading pauses while this much waits to be published. */
const AHEAD_BYTES_MAX = 4 * MESSAGES_BYTES_MAX;
const NON_MESSAGE_ITEM_BYTES = 64;
const FIRST_RETRY_DELAY_MS = 50;
const RETRY_DELAY_MAX_MS = 2_000;

export class ReadAhead {
  readonly #source: Source;
  readonly #template: Template;
  readonly #messageSize: number;
  readonly #deadLetters: DeadLetters;
  readonly #signal: AbortSignal;
  readonly #changes = new EventEmitter<{ added: []; taken: [] }>();
  readonly #items: Item[] = [];
  #bytes = 0;
  #last: Item['after'] = {};
  /** The number of entries in the source that have not become items yet; null if it is unknown. */
  #unread: number | null = null;
  #hasAnswered = false;
  #failure: unknown = null;
  #caveat: string | undefined;

  constructor(source: Source, messageSize: number, deadLetters: DeadLetters, signal: AbortSignal) {
    this.#deadLetters = deadLetters;
    this.#messageSize = messageSize;
    this.#source = source;
    this.#template = templateOf(source.channel);
    this.#signal = signal;
  }

  get lag(): number | null {
    if (this.#unread === null) return null;
    return this.#unread + this.#items.filter(({ type }) => type === 'entry' || type === 'skipped').length;
  }

  get hasAnswered(): boolean {
    return this.#hasAnswered;
  }

  /** What the source has thrown; null again once it answers. */
  get failure(): unknown {
    return this.#failure;
  }

  /** A warning that does not stop the source, such as a check that it cannot make. */
  get caveat(): string | undefined {
    return this.#caveat;
  }

  /** Never resolves, and rejects once the run is aborted. */
  async run(position: unknown, onFailure: () => void): Promise<never> {
    const signal = this.#signal;
    this.#last = { position };
    for (let triesSinceBatch = 1; ; triesSinceBatch++) {
      signal.throwIfAborted();
      // each attempt has a signal of its own, so that listeners of failed attempts do not pile up
      const attempt = new AbortController();
      const abort = (): void => attempt.abort();
      signal.addEventListener('abort', abort);
      try {
        for await (const batch of checkIterable(this.#source.read(this.#last.position, attempt.signal))) {
          if (!Array.isArray(batch?.entries)) throw new Error('read must yield objects such as { entries: [...] }');
          await this.#addBatch(batch);
          triesSinceBatch = 0;
        }
      } catch (error) {
        signal.throwIfAborted();
        this.#failure = error ?? 'the source failed';
        this.#unread = null;
        onFailure();
      } finally {
        signal.removeEventListener('abort', abort);
        abort();
      }
      await delay(ceilingMs(FIRST_RETRY_DELAY_MS, RETRY_DELAY_MAX_MS, triesSinceBatch), undefined, { signal });
    }
  }

  /** Takes as many items as fit into a checkpoint, but at least one. Returns an empty list if none arrives within `timeoutMs`. */
  async take(timeoutMs: number, countMax = Number.POSITIVE_INFINITY): Promise<Item[]> {
    if (this.#items.length === 0) {
      const timer = setTimeout(() => this.#changes.emit('added'), timeoutMs);
      await once(this.#changes, 'added', { signal: this.#signal }).finally(() => clearTimeout(timer));
    }
    let count = 0;
    let bytes = 0;
    for (const item of this.#items) {
      if (count === countMax || (count > 0 && bytes + item.bytes > MESSAGES_BYTES_MAX)) break;
      count++;
      bytes += item.bytes;
    }
    this.#bytes -= bytes;
    this.#changes.emit('taken');
    return this.#items.splice(0, count);
  }

  async #addBatch({ entries, position, lag, lost, caveat }: QueueBatch): Promise<void> {
    this.#signal.throwIfAborted();
    this.#hasAnswered = true;
    this.#failure = null;
    this.#caveat = caveat;
    if (lost !== undefined) this.#add({ type: 'lost', text: lost, after: this.#last, bytes: NON_MESSAGE_ITEM_BYTES });
    for (const [i, entry] of entries.entries()) {
      this.#unread = lag === undefined ? null : lag + entries.length - i;
      while (this.#bytes > AHEAD_BYTES_MAX) await once(this.#changes, 'taken', { signal: this.#signal });
      this.#add(this.#itemOf(entry));
    }
    this.#unread = lag ?? null;
    if (position !== undefined) this.#add({ type: 'moved', after: { position }, bytes: NON_MESSAGE_ITEM_BYTES });
    // a source that never waits for anything would keep the event loop from running
    if (entries.length === 0) await nextTurn();
    while (this.#bytes > AHEAD_BYTES_MAX) await once(this.#changes, 'taken', { signal: this.#signal });
  }

  #itemOf(entry: SourceEntry): Item {
    if (!('position' in entry)) throw new Error('the source has yielded an entry without a position');
    try {
      const messages = messagesOf(this.#source.name, this.#template, entry, this.#messageSize);
      checkChannelsFit(messages);
      return { type: 'entry', messages, after: entry, bytes: storedBytesOf(messages) || NON_MESSAGE_ITEM_BYTES };
    } catch (error) {
      const id = `${this.#source.name}:${entry.id}`;
      const why = (error as Error).message;
      const messages = this.#withDeletions(this.#deadLetters.ofEntry(entry, why), entry);
      return { type: 'skipped', id, why, messages, after: entry, bytes: storedBytesOf(messages) };
    }
  }

  #withDeletions(letter: SourceMessage, entry: SourceEntry): SourceMessage[] {
    try {
      const messages = [letter, ...deletionsOf(this.#source.name, this.#template, entry)];
      checkChannelsFit(messages);
      return messages;
    } catch {
      // the channels are the reason for the letter
      return [letter];
    }
  }

  #add(item: Item): void {
    this.#last = item.after;
    this.#bytes += item.bytes;
    this.#items.push(item);
    if (this.#items.length === 1) this.#changes.emit('added');
  }
}

function checkIterable(batches: AsyncIterable<QueueBatch>): AsyncIterable<QueueBatch> {
  if (Symbol.asyncIterator in Object(batches) || Symbol.iterator in Object(batches)) return batches;
  // a promise that rejects later must not end the process
  Promise.resolve(batches).catch(() => undefined);
  throw new Error('read must be an async generator: write async *read, and yield the batches');
}
