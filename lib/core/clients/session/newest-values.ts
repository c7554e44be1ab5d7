/**
 * The ephemeral messages that wait for a slow reader, in the order of their arrival. A newer value of a key takes the place of the
 * older one, so every key gets its turn however often it changes. Messages without a key expire, and are also the first to be
 * evicted if the buffer takes too much memory.
 */

import { LIMITS } from '../../../base/limits.js';
import { copyOf, type Entry, ephemeralEntry, positionAfter } from '../../../wire/entry/entry.js';
import type { ServerMessage } from '../../../wire/messages.js';
import { parsePosition } from '../../../wire/position/position.js';
import { Deque } from '../../runtime/memory/deque.js';

const MESSAGE_OVERHEAD_BYTES = 500;
/** A message without a key is dropped if it still waits when another arrives this much later. So a burst arrives in full. */
const UNKEYED_WAIT_MS = 2_000;
const NO_BYTES = Buffer.alloc(0);
/** All slow readers of a message share one copy of it. */
const copies = new WeakMap<Entry, Entry>();

export class NewestValues {
  /** By channel and key, or by the index in `#unkeyedSince`. Invariant: the channel of each is in `#positions`. */
  readonly #values = new Map<string | number, Entry>();
  /** When each message without a key arrived. */
  readonly #unkeyedSince = new Deque<number>();
  /** The reader's position by channel. Buffered messages are sent with it, because their original positions would move the reader back. */
  readonly #positions = new Map<string, string>();
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  hold(entry: Entry, now: number): void {
    if (!this.#positions.has(entry.channel)) this.#positions.set(entry.channel, positionAfter(entry));
    const name = entry.key === undefined ? this.#unkeyedSince.end : nameOf(entry);
    if (entry.key === undefined) this.#unkeyedSince.push(now);
    const older = this.#values.get(name);
    this.#values.set(name, sharedCopyOf(entry));
    this.#bytes += bytesOf(entry) - (older === undefined ? 0 : bytesOf(older));
    this.#expire(now);
    while (this.#bytes > LIMITS.newestValuesBytesMax) {
      if (this.#unkeyedSince.length > 0) this.#deleteOldestUnkeyed();
      else this.#delete(this.#values.keys().next().value!);
    }
  }

  /** Call it for each entry that the reader gets meanwhile. */
  onEntry(entry: Entry): void {
    if (!this.#positions.has(entry.channel)) return;
    this.#positions.set(entry.channel, positionAfter(entry));
    if (entry.key !== undefined) this.#delete(nameOf(entry));
  }

  /** Call it for everything else that the reader gets meanwhile. */
  onMessage(message: ServerMessage): void {
    if (!('channel' in message) || !this.#positions.has(message.channel!)) return;
    if (message.type === 'gap' || message.type === 'position') this.#positions.set(message.channel, message.position);
    // an error with a `ref` answers a query. `subscribed` begins a new subscription, which replaces the old one
    const hasFailed = message.type === 'error' && message.ref === undefined;
    const isSubscriptionOver = hasFailed || message.type === 'subscribed' || message.type === 'unsubscribed';
    if (!isSubscriptionOver) return;
    for (const [name, { channel }] of this.#values) if (channel === message.channel) this.#delete(name);
    this.#positions.delete(message.channel!);
  }

  /** Removes and returns the next message. `positionOf`: where the reader is, if it has not got all entries of the channel. */
  take(positionOf = (channel: string): string | undefined => this.#positions.get(channel)): Entry | undefined {
    const [name, entry] = this.#values.entries().next().value ?? [];
    if (entry === undefined) return undefined;
    this.#delete(name!);
    return ephemeralEntry(entry, parsePosition(positionOf(entry.channel)!));
  }

  #expire(now: number): void {
    const since = this.#unkeyedSince;
    while (since.length > 0 && (since.peek()! + UNKEYED_WAIT_MS <= now || !this.#values.has(since.first)))
      this.#deleteOldestUnkeyed();
  }

  #deleteOldestUnkeyed(): void {
    this.#delete(this.#unkeyedSince.first);
    this.#unkeyedSince.shift();
  }

  #delete(name: string | number): void {
    const entry = this.#values.get(name);
    if (entry === undefined) return;
    this.#values.delete(name);
    this.#bytes -= bytesOf(entry);
  }
}

function bytesOf({ data }: Entry): number {
  return data.length + MESSAGE_OVERHEAD_BYTES;
}

function nameOf({ channel, key }: Entry): string {
  return `${channel}\n${key}`;
}

/** Copies the entry, because the original keeps the whole frame in memory in which it came. */
function sharedCopyOf(entry: Entry): Entry {
  let copy = copies.get(entry);
  if (copy === undefined) {
    copy = copyOf(entry, NO_BYTES);
    copies.set(entry, copy);
  }
  return copy;
}
