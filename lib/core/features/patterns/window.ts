/** On the reader's node: the items that a stream has merged recently, in order. The stream's readers take their pages from here. */

import { type DeletionTarget, targetOf, targetsOf } from '../../../wire/entry/deletion.js';
import type { GapReason } from '../../../wire/messages.js';
import { entryItem, gapItem, type PatternItem, unpooledCopiesOf } from '../../../wire/peer/pattern-items.js';
import { comparePlaces, type PatternPlace, placeAfter } from '../../../wire/position/pattern-position.js';
import { assert } from '../../runtime/errors.js';
import { Deque } from '../../runtime/memory/deque.js';
import { bytesOfItem, fieldsOf } from './items.js';

/** A page may have `perItem` bytes for each item of its limit, but at least `min`. */
const PAGE_BYTES = { min: 1024 * 1024, perItem: 1024 } as const;
/** The message id under which the clearing of a channel is recorded. */
const ALL_IDS = '';

export class ItemWindow {
  /** Invariant: `#items` has all items after `#from` and up to the stamp `#upTo`, sorted by stamp and rank. Both bounds only rise. */
  #from: PatternPlace;
  #upTo: number;
  readonly #items = new Deque<PatternItem>();
  #bytes = 0;
  /**
   * The deletions that may apply to items here, by channel and message id. A repeated one moves to the end. A late deletion
   * has a later place than its own `stamp`, and must not delete the messages in between.
   */
  readonly #deletions = new Map<string, { readonly stamp: number; readonly placeStamp: number }>();
  /** For each withdrawn channel, the stamp up to which readers get gaps instead of its items. */
  readonly #withdrawn = new Map<string, { readonly upTo: number; readonly reason: GapReason }>();

  constructor(after: number) {
    this.#from = placeAfter(after);
    this.#upTo = after;
  }

  get from(): PatternPlace {
    return this.#from;
  }

  get upTo(): number {
    return this.#upTo;
  }

  /** No item that follows the place has left the window. */
  reaches(place: PatternPlace): boolean {
    return comparePlaces(this.#from, place) <= 0;
  }

  get last(): PatternItem | undefined {
    return this.#items.at(this.#items.end - 1);
  }

  hasAfter(place: PatternPlace): boolean {
    const { last } = this;
    return last !== undefined && comparePlaces(last, place) > 0;
  }

  /** `items`: all items between the window's end and `upTo`, sorted. */
  append(items: readonly PatternItem[], upTo: number): void {
    assert(upTo > this.#upTo, 'the end of a window only rises');
    for (const item of unpooledCopiesOf(items)) {
      this.#items.push(item);
      this.#bytes += bytesOfItem(item);
    }
    this.#upTo = upTo;
  }

  /** Removes the oldest items until at most this many bytes are left, but none that follow `keptAfter`. */
  trim(bytesMax: number, keptAfter: PatternPlace): void {
    const end = this.#indexAfter(keptAfter);
    let last: PatternItem | undefined;
    while (this.#bytes > bytesMax && this.#items.first < end) {
      last = this.#items.shift()!;
      this.#bytes -= bytesOfItem(last);
    }
    if (last !== undefined) this.#from = { stamp: last.stamp, rank: last.rank };
    for (const [name, { upTo }] of this.#withdrawn) if (upTo < this.#from.stamp) this.#withdrawn.delete(name);
    for (const [name, { placeStamp }] of this.#deletions) {
      if (placeStamp > this.#from.stamp) break;
      this.#deletions.delete(name);
    }
  }

  /** Replaces the channel's items with gaps. Call it when entries of the channel were missed, because those may include deletions. */
  withdraw(channel: string, reason: GapReason): void {
    this.#withdrawn.set(channel, { upTo: this.#upTo, reason });
  }

  /** A gap counts as a clearing of its channel. */
  addDeletion(item: PatternItem): void {
    const entry = fieldsOf(item);
    const target = entry === undefined ? null : targetOf(entry);
    if (target === undefined) return;
    const name = `${item.channel}\n${target ?? ALL_IDS}`;
    const known = this.#deletions.get(name);
    const stamp = Math.max(entry?.stamp ?? item.stamp, known?.stamp ?? 0);
    const placeStamp = Math.max(item.stamp, known?.placeStamp ?? 0);
    if (stamp === known?.stamp && placeStamp === known.placeStamp) return;
    this.#deletions.delete(name);
    this.#deletions.set(name, { stamp, placeStamp });
  }

  /**
   * Returns up to `limit` items after the place, and the place at which they end. `present` adapts an item for the
   * reader, or returns null to skip it.
   */
  page(
    after: PatternPlace,
    limit: number,
    present: (item: PatternItem) => PatternItem | null,
  ): { readonly items: PatternItem[]; readonly end: PatternPlace } {
    const items: PatternItem[] = [];
    const bytesMax = Math.max(PAGE_BYTES.min, limit * PAGE_BYTES.perItem);
    const isUnchanged = this.#deletions.size + this.#withdrawn.size === 0;
    let bytes = 0;
    for (let i = this.#indexAfter(after); i < this.#items.end; i++) {
      if (items.length >= limit || bytes >= bytesMax) return { items, end: items.at(-1)! };
      const kept = isUnchanged ? this.#items.at(i)! : this.#withoutDeleted(this.#items.at(i)!);
      const item = kept && present(kept);
      if (item === null) continue;
      items.push(item);
      bytes += bytesOfItem(item);
    }
    return { items, end: after.stamp > this.#upTo ? after : placeAfter(this.#upTo) };
  }

  #indexAfter(place: PatternPlace): number {
    let low = this.#items.first;
    for (let high = this.#items.end; low < high;) {
      const middle = Math.floor((low + high) / 2);
      if (comparePlaces(this.#items.at(middle)!, place) <= 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Null if the item's message was deleted. A deleted value stays without its data, because it removes its key. */
  #withoutDeleted(item: PatternItem): PatternItem | null {
    const entry = fieldsOf(item);
    if (entry === undefined || entry.isDeletion) return item;
    const withdrawn = this.#withdrawn.get(item.channel);
    if (withdrawn !== undefined && item.stamp <= withdrawn.upTo)
      return { ...gapItem(item.stamp, item.rank, item.channel, withdrawn.reason), via: item.via };
    const isDeletedBy = (target: DeletionTarget): boolean =>
      entry.dataStamp < (this.#deletions.get(`${item.channel}\n${target}`)?.stamp ?? 0);
    if (!isDeletedBy(ALL_IDS) && !targetsOf(entry.deletedAs, entry.user).some(isDeletedBy)) return item;
    if (entry.tagged?.key === undefined) return null;
    const erased = { ...entryItem(item.stamp, item.rank, item.channel, entry), via: item.via };
    fieldsOf(erased)!.erase();
    return erased;
  }
}
