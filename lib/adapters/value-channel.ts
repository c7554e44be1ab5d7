/**
 * Sends values of any size over a channel. Small values that are sent in one turn of the event loop share a message. A value that
 * is too large for one message is split across several, and the receivers put it together again.
 */
import { once } from 'node:events';
import { Packr, pack } from 'msgpackr/pack';
import { unpack, unpackMultiple } from 'msgpackr/unpack';
import type { Node, WireMessage } from '../index.js';
import { privateName } from './private-name.js';
import { warn } from './warn.js';

/** Maximum bytes of values in one message. With the other fields of a `Part` they must fit into a message's 64 KiB of data. */
const PART_BYTES = 60 * 1024;
const HISTORY_PAGE = 1_000;
/** Maximum time to wait until the listener receives a message that is already stored. */
const RECEIVE_TIMEOUT_MS = 5_000;
/** Number of newest received messages whose ids are remembered, to recognise them in pages of the history. */
const RECEIVED_IDS_MAX = 2 * HISTORY_PAGE;
const INCOMPLETE_VALUE_TIMEOUT_MS = 30_000;
/** The first byte of a message that contains complete values. MessagePack never uses this byte. */
const COMPLETE = Uint8Array.of(0xc1);
/** This many characters of a message's id are enough to recognise it among the messages after a position. */
const ID_PREFIX_LENGTH = 6;

/** One of the messages into which a large value is split. */
type Part = readonly [valueId: string, index: number, partCount: number, bytes: Uint8Array];

type PublishOptions = NonNullable<Parameters<Node['publish']>[2]>;

/** Values that are sent to the same destination in one turn. */
interface Batch {
  readonly values: Uint8Array[];
  bytes: number;
  /** Settles when the batch is published. */
  readonly sent: Promise<void>;
}

interface IncompleteValue {
  readonly since: number;
  readonly parts: Uint8Array[];
  missingParts: number;
}

export interface Received<T> {
  readonly value: T;
  /** Identifies the value. Unlike the position, it is the same for all readers. */
  readonly id: string;
  /** Reading from here continues after this value: a position in the channel, or between two values of one message. */
  readonly position: string;
}

export interface ListenOptions {
  /** `now`, `start`, or a position of a message. */
  readonly after?: string;
  /** Called if values were missed and are no longer kept. By default the node emits a warning. */
  readonly onGap?: () => void;
}

const STORED: PublishOptions = {};
const NOT_STORED: PublishOptions = { keep: false };

export class ValueChannel<T> {
  readonly #node: Node;
  readonly #channel: string;
  readonly #idPrefix = Math.random().toString(36).slice(2);
  #subscription: ReturnType<Node['subscribe']> | null = null;
  /**
   * The open batch for each destination. For one node, the key is its id. For a user's values, it is `@user`. Otherwise
   * it is the object `STORED` or `NOT_STORED` itself, so that stored and unstored values never share a message.
   */
  readonly #batches = new Map<PublishOptions | string, Batch>();
  #lastId = 0;
  /** The ids of the newest stored messages that the listener has received, in order. */
  readonly #receivedIds = new Set<string>();
  #newestReceivedId = '';

  constructor(node: Node, channel: string) {
    this.#node = node;
    this.#channel = privateName(channel);
  }

  /** Resolves once the subscription is active. */
  async listen(
    onValue: (value: T, position: string, time: number, id: string) => void,
    { after = 'now', onGap = () => this.#warnOfGap(after) }: ListenOptions = {},
  ): Promise<void> {
    const subscription = this.#node.subscribe(this.#channel, { after });
    this.#subscription = subscription;
    const assembler = new Assembler<T>();
    subscription.on('subscribed', () => assembler.startAt(subscription.position));
    subscription.on('gap', ({ position }) => {
      assembler.startAt(position);
      onGap();
    });
    subscription.on('error', ({ message }) => this.warn(`this server gets no more messages: ${message}`));
    subscription.on('message', (message) => {
      if (message.keep !== false) this.#remember(message.id);
      for (const { value, position, id } of assembler.add(message)) {
        try {
          onValue(value, position, message.time, id);
        } catch (error) {
          this.warn(String(error));
        }
      }
    });
    await once(subscription, 'subscribed');
  }

  #warnOfGap(after: string): void {
    const isBeforeFirstMessage = after === 'start' && this.#receivedIds.size === 0;
    if (!isBeforeFirstMessage) this.warn('this server has missed messages that are no longer kept');
  }

  #remember(id: string): void {
    this.#newestReceivedId = id;
    this.#receivedIds.add(id);
    if (this.#receivedIds.size > RECEIVED_IDS_MAX) this.#receivedIds.delete(this.#receivedIds.values().next().value!);
  }

  close(): void {
    this.#subscription?.close();
  }

  warn(text: string): void {
    warn(this.#node, `${this.#channel}: ${text}`);
  }

  /** Resolves when the value is stored, or immediately if `keep` is false. A stored value counts as the memory of `as`. */
  async send(value: T, { keep = true, as = '' } = {}): Promise<void> {
    const stored = as === '' ? STORED : { as };
    const options = keep ? stored : NOT_STORED;
    await this.#addToBatch(encode(value), options);
  }

  /** Sends a value to the listeners on these nodes. If a node or the link to it fails, that node misses the value. */
  sendToNodes(value: T, nodes: Iterable<string>): void {
    const bytes = encode(value);
    for (const toNode of nodes) void this.#addToBatch(bytes, { keep: false, toNode }).catch(() => undefined);
  }

  /** Resolves once the nodes have received what `sendToNodes` has sent so far, or cannot be asked. */
  async untilNodesReceived(): Promise<void> {
    await Promise.allSettled(Array.from(this.#batches.values(), ({ sent }) => sent));
    // a presence query is a barrier: it follows the values over the same links
    await this.#node.presence(this.#channel).catch(() => undefined);
  }

  /** Resolves once the listener has received what is stored now; rejects if that takes too long. */
  async untilCaughtUp(): Promise<void> {
    const missing = await this.#node.history(this.#channel, { after: this.#subscription!.position, limit: 1 });
    if (missing.messages.length === 0) return;
    const newest = await this.#node.history(this.#channel, { limit: 1 });
    await this.#untilReceived(newest.messages[0]);
  }

  async #untilReceived(message: WireMessage | undefined): Promise<void> {
    const signal = AbortSignal.timeout(RECEIVE_TIMEOUT_MS);
    while (message !== undefined && !this.#receivedIds.has(message.id))
      await once(this.#subscription!, 'message', { signal });
  }

  /**
   * Returns the values after `position`, at least up to the newest one that the listener had received before this call.
   * Returns null if some of them are no longer kept.
   */
  async valuesAfter(position: string): Promise<Received<T>[] | null> {
    // a position between two values of one message is `<position before the message>#<start of its id>#<index of the value>`
    const [start = '', id, index] = position.split('#');
    const found: Received<T>[] = [];
    const foundCountAfterMessage = new Map<string, number>();
    const assembler = new Assembler<T>();
    assembler.startAt(start);
    let isPastPosition = id === undefined;
    for (let after = start, last: WireMessage | undefined; ;) {
      const { messages, gap, position: next } = await this.#node.history(this.#channel, { after, limit: HISTORY_PAGE });
      if (gap) return null;
      for (const message of messages) {
        const values = assembler.add(message);
        const containsPosition = !isPastPosition && message.id.startsWith(id!);
        found.push(...(containsPosition ? values.slice(Number(index) + 1) : values));
        isPastPosition ||= containsPosition;
        foundCountAfterMessage.set(message.id, found.length);
      }
      last = messages.at(-1) ?? last;
      if (messages.length === 0) await this.#untilReceived(last);
      // Stop at the listener's newest message, because an empty page may never come while others keep publishing.
      // `length` is undefined until a page has included that message.
      const length = last === undefined ? 0 : foundCountAfterMessage.get(this.#newestReceivedId);
      // values are missing if the message that `position` names was not found, or if a split value lacks its beginning
      if (length !== undefined) return isPastPosition && !assembler.lacksFirstPart ? found.slice(0, length) : null;
      after = next;
    }
  }

  #addToBatch(value: Uint8Array, options: PublishOptions): Promise<void> {
    const destination = options.toNode ?? (options.as === undefined ? options : `@${options.as}`);
    let batch = this.#batches.get(destination);
    if (batch === undefined || batch.bytes + value.length > PART_BYTES) {
      const values: Uint8Array[] = [];
      const sent = Promise.resolve().then(() => {
        if (this.#batches.get(destination)?.values === values) this.#batches.delete(destination);
        return this.#publish(values, options);
      });
      batch = { values, bytes: 0, sent };
      this.#batches.set(destination, batch);
    }
    batch.values.push(value);
    batch.bytes += value.length;
    return batch.sent;
  }

  async #publish(values: readonly Uint8Array[], options: PublishOptions): Promise<void> {
    // a value that needs several messages is alone in its batch
    const first = values[0]!;
    if (first.length <= PART_BYTES) {
      await this.#node.publish(this.#channel, Buffer.concat([COMPLETE, ...values]), options);
      return;
    }
    const count = Math.ceil(first.length / PART_BYTES);
    const id = `${this.#idPrefix}${(++this.#lastId).toString(36)}`;
    const parts = Array.from({ length: count }, (_, index) => {
      const part: Part = [id, index, count, first.subarray(index * PART_BYTES, (index + 1) * PART_BYTES)];
      return this.#node.publish(this.#channel, pack(part), options);
    });
    await Promise.all(parts);
  }
}

/** Reads the values of messages, and joins those that were split. */
class Assembler<T> {
  readonly #incomplete = new Map<string, IncompleteValue>();
  #position = '';

  /** Whether a value is incomplete because its first part came before the start. */
  get lacksFirstPart(): boolean {
    return [...this.#incomplete.values()].some(({ parts }) => parts[0] === undefined);
  }

  startAt(position: string): void {
    this.#position = position;
  }

  /** Returns the values that this message completes. */
  add({ id, data, position }: WireMessage): readonly Received<T>[] {
    const positionBefore = this.#position;
    this.#position = position;
    const values = this.#valuesOf(data);
    // the channel has no positions within a message, so name the position before the message, its id and the value's index
    return values.map((value, index) => ({
      value,
      id: `${id}#${index}`,
      position: index === values.length - 1 ? position : `${positionBefore}#${id.slice(0, ID_PREFIX_LENGTH)}#${index}`,
    }));
  }

  #valuesOf(data: unknown): readonly T[] {
    try {
      const bytes = data as Uint8Array;
      return bytes[0] === COMPLETE[0] ? unpackMultiple(bytes.subarray(1)) : this.#join(unpack(bytes) as Part);
    } catch {
      // another program with the API key may have published anything here, which must not crash the process
      return [];
    }
  }

  #join([id, index, count, bytes]: Part): readonly T[] {
    const now = performance.now();
    for (const [old, { since }] of this.#incomplete)
      if (now - since > INCOMPLETE_VALUE_TIMEOUT_MS) this.#incomplete.delete(old);
    const value = this.#incomplete.get(id) ?? { since: now, parts: [], missingParts: count };
    this.#incomplete.set(id, value);
    value.parts[index] = bytes;
    if (--value.missingParts > 0) return [];
    this.#incomplete.delete(id);
    return [unpack(Buffer.concat(value.parts)) as T];
  }
}

/** Whether the text has half of a surrogate pair, which UTF-8, and so `encode`, turns into U+FFFD. */
export function hasLoneSurrogate(text: string): boolean {
  return !text.isWellFormed();
}

const packrWithoutToJson = new Packr({ useToJSON: false });

/** `pack` throws if a client sent a field `toJSON` that is not a function. Such a field is packed as data. */
export function encode(value: unknown): Uint8Array {
  try {
    return pack(value);
  } catch {
    return packrWithoutToJson.pack(value);
  }
}
