/**
 * On the owner: reads what the selected channels have stored between two stamps, in the order of stamps. It finds the channels once, and
 * keeps them in a heap by their next entry, so each further item costs O(log channels).
 */
import { compareItems, gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import { NodeQueue } from '../../cluster/table/node-queue.js';
import type { Channel } from '../../log/storage/channel.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { COST } from '../../runtime/slices.js';
import { bytesOfItem, RANKS, storedItem } from './items.js';
import type { Selection } from './selection.js';

const PAGE_BYTES = 1024 * 1024;
/** A copy that lags lacks only the newest deletions, so this many are sent ahead. */
const NEWEST_DELETIONS = 1_000;
/** A `yield` costs more than one of these steps, so this many run between two yields. */
const STEPS_AT_ONCE = { slots: 256, channels: 32, items: 16 } as const;

/** Calls `visit` for each selected channel that this node serves, and that has or had an entry after this stamp. */
export function* visitChannels(
  store: ChannelStore,
  selection: Selection,
  after: number,
  visit: (channel: Channel) => void,
): Generator<number, void> {
  let [slots, channels] = [0, 0];
  for (const slot of store.slots) {
    if (++slots % STEPS_AT_ONCE.slots === 0) yield STEPS_AT_ONCE.slots * COST.glance;
    if (slot.lastStamp <= after || !slot.isServed) continue;
    for (const channel of [...slot.channelsAfter(after)]) {
      const isNewer = Math.max(channel.lastStamp, channel.removedStamp) > after;
      if (isNewer && selection.includes(channel.name)) visit(channel);
      if (++channels % STEPS_AT_ONCE.channels === 0) yield STEPS_AT_ONCE.channels * COST.check;
    }
  }
}

interface Cursor {
  readonly channel: Channel;
  readUpTo: number;
  /** Where the next entry was in the channel. It moves if retention removes an earlier one. */
  entryIndex: number;
}

export class PatternBacklog {
  readonly upTo: number;
  readonly #store: ChannelStore;
  readonly #cursors: Cursor[] = [];
  /** Indexes into `#cursors`, by the stamp of the next item. Invariant: the real stamp is never lower than the queued one. */
  readonly #heap = new NodeQueue();
  #gapsUpTo = 0;

  constructor(store: ChannelStore, upTo: number) {
    this.#store = store;
    this.upTo = upTo;
  }

  /** The stamp of the latest gap found so far. */
  get gapsUpTo(): number {
    return this.#gapsUpTo;
  }

  /** Call it once, before `read`. */
  find(selection: Selection, after: number): Generator<number, void> {
    return visitChannels(this.#store, selection, after, (channel) => {
      this.#cursors.push({ channel, readUpTo: after, entryIndex: 0 });
      this.#enqueue(this.#cursors.length - 1);
    });
  }

  /** The newest deletions in the channels that `find` has found. A gap stands for a clearing that retention has removed. */
  *newestDeletions(): Generator<number, PatternItem[]> {
    const store = this.#store;
    const items: PatternItem[] = [];
    const keepNewest = (): void => void items.sort(compareItems).splice(0, items.length - NEWEST_DELETIONS);
    const add = (item: PatternItem | null): void => {
      if (item !== null && items.push(item) >= 2 * NEWEST_DELETIONS) keepNewest();
    };
    for (const { channel, readUpTo } of this.#cursors) {
      const rank = channel.slot.number;
      for (const { stamp } of channel.deletions) {
        if (stamp > readUpTo && stamp <= this.upTo)
          for (const address of store.entries.between(channel, stamp, stamp))
            add(storedItem(store, channel, address, { stamp, rank }));
        yield COST.item;
      }
      if (channel.removedClearing > readUpTo) add(gapItem(channel.removedClearing, rank, channel.name, 'reset'));
      yield COST.glance;
    }
    keepNewest();
    return items;
  }

  /** The next items, about `limit` of them, and the stamp up to which they are complete. */
  *read(limit: number): Generator<number, { readonly items: PatternItem[]; readonly upTo: number }> {
    const items: PatternItem[] = [];
    let bytes = 0;
    let upTo = 0;
    for (let steps = 1; this.#heap.nearest !== undefined; steps++) {
      const queuedAt = this.#heap.nearest;
      const isFull = items.length >= limit || bytes >= PAGE_BYTES;
      // a page never ends between two items with the same stamp
      if (isFull && queuedAt > upTo) return { items, upTo };
      const index = this.#heap.pop();
      if (this.#nextStamp(index) === queuedAt) {
        upTo = queuedAt;
        bytes += this.#take(index, queuedAt, items);
      }
      this.#enqueue(index);
      if (steps % STEPS_AT_ONCE.items === 0) yield STEPS_AT_ONCE.items * COST.item;
    }
    return { items, upTo: this.upTo };
  }

  #enqueue(index: number): void {
    const stamp = this.#nextStamp(index);
    if (stamp > this.upTo) return;
    this.#heap.push(index, stamp);
    const isGap = this.#cursors[index]!.channel.removedStamp >= stamp;
    if (isGap) this.#gapsUpTo = Math.max(this.#gapsUpTo, stamp);
  }

  /** The stamp of the channel's next item; infinity if there is none. A gap has the stamp of the last entry that it stands for. */
  #nextStamp(index: number): number {
    const cursor = this.#cursors[index]!;
    const { channel, readUpTo } = cursor;
    if (readUpTo >= this.upTo) return Number.POSITIVE_INFINITY;
    if (channel.removedStamp > readUpTo) return Math.min(channel.removedStamp, this.upTo);
    const hasMoved = cursor.entryIndex > 0 && this.#stampAt(channel, cursor.entryIndex - 1) > readUpTo;
    if (hasMoved || this.#stampAt(channel, cursor.entryIndex) <= readUpTo)
      cursor.entryIndex = this.#store.entries.indexOfStamp(channel, readUpTo + 1);
    return this.#stampAt(channel, cursor.entryIndex);
  }

  #stampAt(channel: Channel, index: number): number {
    const address = channel.at(index);
    return address === undefined ? Number.POSITIVE_INFINITY : this.#store.entries.stampOf(address);
  }

  /** Adds the channel's items with this stamp, and returns their bytes. Call it right after `#nextStamp` has returned the stamp. */
  #take(index: number, stamp: number, items: PatternItem[]): number {
    const cursor = this.#cursors[index]!;
    const { channel, readUpTo } = cursor;
    const rank = channel.slot.number;
    cursor.readUpTo = stamp;
    if (channel.removedStamp > readUpTo) {
      items.push(gapItem(stamp, rank + RANKS.notStored, channel.name, channel.removalReason));
      return bytesOfItem(items.at(-1)!);
    }
    const store = this.#store;
    let bytes = 0;
    while (this.#stampAt(channel, cursor.entryIndex) === stamp) {
      const address = channel.at(cursor.entryIndex++)!;
      const item = store.entries.at(address).isDuplicate ? null : storedItem(store, channel, address, { stamp, rank });
      if (item === null) continue;
      items.push(item);
      bytes += bytesOfItem(item);
    }
    return bytes;
  }
}
