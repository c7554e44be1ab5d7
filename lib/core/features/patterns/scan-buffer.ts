/**
 * On the owner: buffers recently delivered items for one scan. They stay until the reader's node has merged them, even
 * if the table changes, so a reader that keeps up does not depend on the history. The history is read only for *gained*
 * slots, which this node has just taken over.
 */

import type { Slot } from '../../../wire/ids.js';
import { gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { Table } from '../../cluster/table/table.js';
import type { Channels } from '../../log/channels.js';
import type { Channel } from '../../log/storage/channel.js';
import { COST } from '../../runtime/slices.js';
import { visitChannels } from './backlog.js';
import { bytesOfItem, RANKS, slotOfPlace, storedItem } from './items.js';
import type { Selection } from './selection.js';

const BYTES_MAX = 4 * 1024 * 1024;
/** All buffers together may take this share of the memory for history, which follows the size of the machine. */
const HISTORY_SHARE = 1 / 4;

const bytesOf = (items: readonly PatternItem[]): number => items.reduce((sum, item) => sum + bytesOfItem(item), 0);

/** What the buffers of one node hold together. Beyond its limit, those that are larger than their share overflow. */
export class ScanMemory {
  readonly #bytesMax: number;
  #bytes = 0;
  /** The buffers that are not empty. */
  #count = 0;

  constructor(historyMemory: number) {
    this.#bytesMax = Math.max(BYTES_MAX, historyMemory * HISTORY_SHARE);
  }

  onResized(before: number, after: number): void {
    this.#bytes += after - before;
    this.#count += Math.sign(after) - Math.sign(before);
  }

  isTooLarge(bytes: number): boolean {
    return bytes > BYTES_MAX || (this.#bytes > this.#bytesMax && bytes * this.#count > this.#bytesMax);
  }
}

export class ScanBuffer {
  readonly #channels: Channels;
  readonly #memory: ScanMemory;
  /** Invariant: `#items` has all delivered items above this stamp, except in gained slots. While it is null, nothing is buffered. */
  #after: number | null = null;
  #items: PatternItem[] = [];
  /**
   * The earlier tables since the buffer was last complete. A slot counts as gained unless this node owned it in all of
   * them. Null stands for a table in which this node owned no slots.
   */
  #earlierTables: (Table | null)[] = [];
  /** The items of channels in gained slots, by channel, until `fill` has ended. */
  readonly #ofGained = new Map<string, PatternItem[]>();
  #bytes = 0;

  constructor(channels: Channels, memory: ScanMemory) {
    this.#channels = channels;
    this.#memory = memory;
  }

  get after(): number | null {
    return this.#after;
  }

  get items(): readonly PatternItem[] {
    return this.#items;
  }

  get needsFill(): boolean {
    return this.#earlierTables.length > 0;
  }

  /** Begins to buffer, unless it already does. No entry above `stamp` may have been delivered. */
  begin(stamp: number): void {
    this.#after ??= stamp;
  }

  /** Begins at a stamp in the past, as if this node had just gained all its slots. */
  beginInPast(stamp: number): void {
    this.begin(stamp);
    this.#earlierTables = [null];
  }

  clear(): void {
    this.#after = null;
    this.#items = [];
    this.#earlierTables = [];
    this.#ofGained.clear();
    this.#resize(0);
  }

  add(item: PatternItem): void {
    if (this.#after === null || item.stamp <= this.#after) return;
    const isGained = this.needsFill && item.rank < RANKS.notStored && this.#isGained(item.rank);
    const items = isGained ? this.#ofGained.get(item.channel) : this.#items;
    // read a gained channel's history now, before new entries push out those of the previous owner
    if (items === undefined) return void this.#readHistory(this.#channels.store.channel(item.channel)!);
    items.push(item);
    this.#addBytes(bytesOfItem(item));
  }

  /** The reader's node has merged all items up to this stamp. */
  trim(upTo: number): void {
    if (this.#after === null || upTo <= this.#after) return;
    this.#after = upTo;
    this.#keep(({ stamp }) => stamp > upTo);
  }

  /** Drops the stored entries of slots that have moved away. The new owners send those, because only they learn of later deletions. */
  onTable(previous: Table): void {
    if (this.#after === null) return;
    this.#earlierTables.push(previous);
    this.#keep((item) => this.#channels.owns(slotOfPlace(item)) || (item.rank >= RANKS.notStored && !item.gap));
  }

  /** Adds the history of the gained slots. Call it once all channels are readable. It is safe to abandon it and start again. */
  *fill(selection: Selection): Generator<number, void> {
    const gained: Channel[] = [];
    yield* visitChannels(this.#channels.store, selection, this.#after!, (channel) => {
      if (this.#isGained(channel.slot.number)) gained.push(channel);
    });
    for (const channel of gained) {
      if (!this.needsFill) return;
      // the store may have replaced an empty channel since it was visited
      yield COST.check + this.#readHistory(this.#channels.store.channel(channel.name) ?? channel) * COST.item;
    }
    this.#items = this.#items.concat([...this.#ofGained.values()].flat());
    this.#ofGained.clear();
    this.#earlierTables = [];
  }

  #isGained(slot: Slot): boolean {
    return this.#earlierTables.some((table) => table?.ownerOf(slot) !== this.#channels.copies.self.id);
  }

  /**
   * Replaces the channel's buffered items with its history, but keeps those that retention has removed since. Returns
   * the new number of items.
   */
  #readHistory(channel: Channel): number {
    const { store } = this.#channels;
    const { name, removedStamp } = channel;
    const [after, rank] = [this.#after!, channel.slot.number];
    const earlier = this.#ofGained.get(name) ?? [];
    const items = earlier.filter(({ stamp }) => stamp <= removedStamp);
    if (removedStamp > after && !items.some(({ stamp }) => stamp === removedStamp))
      items.push(gapItem(removedStamp, rank + RANKS.notStored, name, channel.removalReason));
    this.#ofGained.set(name, items);
    this.#addBytes(bytesOf(items) - bytesOf(earlier));
    for (let i = store.entries.indexOfStamp(channel, after + 1); i < channel.length && this.#after !== null; i++) {
      const address = channel.at(i)!;
      const { stamp, isDuplicate } = store.entries.at(address);
      if (isDuplicate || !store.entries.isDelivered(channel, address)) continue;
      const item = storedItem(store, channel, address, { stamp, rank });
      if (item === null) continue;
      items.push(item);
      this.#addBytes(bytesOfItem(item));
    }
    return items.length;
  }

  #addBytes(bytes: number): void {
    this.#resize(this.#bytes + bytes);
    if (this.#memory.isTooLarge(this.#bytes)) this.clear();
  }

  #resize(bytes: number): void {
    this.#memory.onResized(this.#bytes, bytes);
    this.#bytes = bytes;
  }

  #keep(isKept: (item: PatternItem) => boolean): void {
    this.#items = this.#items.filter(isKept);
    let bytes = bytesOf(this.#items);
    for (const [name, items] of this.#ofGained) {
      const kept = items.filter(isKept);
      if (kept.length === 0) this.#ofGained.delete(name);
      else this.#ofGained.set(name, kept);
      bytes += bytesOf(kept);
    }
    this.#resize(bytes);
  }
}
