/**
 * Conflates ephemeral messages with a key for a slow reader: only the newest of each key is buffered until the reader
 * has caught up. If the buffer takes too much memory, the keys that have not changed for longest are evicted.
 */

import { LIMITS } from '../../../base/limits.js';
import { copyOf, type Entry, ephemeralEntry, positionAfter } from '../../../wire/entry/entry.js';
import type { ServerMessage } from '../../../wire/messages.js';
import { parsePosition } from '../../../wire/position/position.js';

const MESSAGE_OVERHEAD_BYTES = 500;
const NO_BYTES = Buffer.alloc(0);
/** All slow readers of a message share one copy of it. */
const copies = new WeakMap<Entry, Entry>();

export class NewestValues {
  /** By channel and key, the oldest first. Invariant: the channel of each is in `#positions`. */
  readonly #values = new Map<string, Entry>();
  /** The reader's position by channel. Buffered messages are sent with it, because their original positions would move the reader back. */
  readonly #positions = new Map<string, string>();
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  hold(entry: Entry): void {
    if (!this.#positions.has(entry.channel)) this.#positions.set(entry.channel, positionAfter(entry));
    this.#delete(nameOf(entry));
    this.#values.set(nameOf(entry), sharedCopyOf(entry));
    this.#bytes += entry.data.length + MESSAGE_OVERHEAD_BYTES;
    while (this.#bytes > LIMITS.newestValuesBytesMax) this.#delete(this.#values.keys().next().value!);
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

  /** The messages to send now. `positionOf`: where the reader is, if it has not got all entries of their channels. */
  release(positionOf = (channel: string): string | undefined => this.#positions.get(channel)): Entry[] {
    return [...this.#values.values()].map((entry) => ephemeralEntry(entry, parsePosition(positionOf(entry.channel)!)));
  }

  #delete(name: string): void {
    const entry = this.#values.get(name);
    if (entry === undefined) return;
    this.#values.delete(name);
    this.#bytes -= entry.data.length + MESSAGE_OVERHEAD_BYTES;
  }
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
