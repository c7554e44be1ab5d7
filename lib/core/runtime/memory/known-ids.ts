/**
 * Remembers ids of messages, to recognise a message that is published or delivered twice. It stores 53-bit hashes in plain
 * arrays: an id takes 12 to 24 bytes, where a map of strings takes a hundred. With ten million ids, a new one is mistaken
 * for a known one with a probability of 1 in 900 million.
 */

import { LIMITS } from '../../../base/limits.js';
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import type { Slot } from '../../../wire/ids.js';
import { hash32, hash32OfBytes } from '../../../wire/slot.js';
import { assert } from '../errors.js';
import { QueueShares } from './fair-shares.js';

const SIZE_INITIAL = 64;

/**
 * After the table has grown, each `add` migrates this many old buckets. It must divide `SIZE_INITIAL`.
 * Until all have migrated, a search probes both tables.
 */
const MOVED_PER_ADD = 16;

/** A tombstone for a hash that was deleted from the previous table, because a search must not stop there. */
const DELETED = -1;

/** Stands in for the previous table when no migration is in progress. */
const NOTHING_TO_MOVE = new Float64Array(1);

/** A set of numbers above 0, as a hash table with linear probing. 0 marks a free bucket. */
class HashSet {
  #buckets = new Float64Array(SIZE_INITIAL);
  /** The table before it grew. Its hashes move a few at a time, because moving millions at once would block the event loop. */
  #previous = NOTHING_TO_MOVE;
  /** The number of buckets of the previous table that have been migrated. */
  #moved = 0;
  /** Invariant: at most two thirds of the buckets, so every search ends at a free one. */
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(hash: number): boolean {
    return contains(this.#buckets, hash) || (this.#previous !== NOTHING_TO_MOVE && contains(this.#previous, hash));
  }

  /** Returns whether the hash is new. */
  add(hash: number): boolean {
    if (this.#previous !== NOTHING_TO_MOVE) {
      this.#moveSome();
      if (contains(this.#previous, hash)) return false;
    }
    const bucket = bucketOf(hash, this.#buckets);
    if (this.#buckets[bucket] !== 0) return false;
    this.#buckets[bucket] = hash;
    this.#size++;
    if (this.#size * 3 > this.#buckets.length * 2) {
      assert(this.#previous === NOTHING_TO_MOVE, 'all ids have migrated before their table grows again');
      this.#previous = this.#buckets;
      this.#buckets = new Float64Array(this.#previous.length * 2);
      this.#moved = 0;
    }
    return true;
  }

  /** Returns whether the hash was there. */
  delete(hash: number): boolean {
    const wasInPrevious = this.#previous !== NOTHING_TO_MOVE && contains(this.#previous, hash);
    if (wasInPrevious) this.#previous[bucketOf(hash, this.#previous)] = DELETED;
    const buckets = this.#buckets;
    const mask = buckets.length - 1;
    let free = bucketOf(hash, buckets);
    if (wasInPrevious || buckets[free] !== 0) this.#size--;
    if (buckets[free] === 0) return wasInPrevious;
    // move later hashes into the free bucket, so that a search can still stop at the first free one
    for (let at = (free + 1) & mask; buckets[at] !== 0; at = (at + 1) & mask) {
      const ideal = buckets[at]! & mask;
      const wouldPrecedeIdeal = ((at - ideal) & mask) < ((at - free) & mask);
      if (wouldPrecedeIdeal) continue;
      buckets[free] = buckets[at]!;
      free = at;
    }
    buckets[free] = 0;
    return true;
  }

  /** The hashes also stay in the previous table, so that searches there still work. */
  #moveSome(): void {
    const previous = this.#previous;
    for (let i = 0; i < MOVED_PER_ADD; i++) {
      const hash = previous[this.#moved++]!;
      if (hash > 0) this.#buckets[bucketOf(hash, this.#buckets)] = hash;
    }
    if (this.#moved === previous.length) this.#previous = NOTHING_TO_MOVE;
  }
}

function contains(buckets: Float64Array, hash: number): boolean {
  return buckets[bucketOf(hash, buckets)] !== 0;
}

/** The bucket that holds the hash, or the free bucket where it would go. */
function bucketOf(hash: number, buckets: Float64Array): number {
  const mask = buckets.length - 1;
  let at = hash & mask;
  while (buckets[at] !== 0 && buckets[at] !== hash) at = (at + 1) & mask;
  return at;
}

/** Remembers at least the `max` most recently added hashes, unless `forgetEarlier` is called. */
export class RecentIds {
  readonly #max: number;
  /** Hashes that were added since the last call of `forgetEarlier`, and those between the last two calls. */
  #latest = new HashSet();
  #earlier = new HashSet();

  constructor(max: number) {
    this.#max = max;
  }

  get latestCount(): number {
    return this.#latest.size;
  }

  has(hash: number): boolean {
    return this.#latest.has(hash) || this.#earlier.has(hash);
  }

  add(hash: number): void {
    this.#latest.add(hash);
    if (this.#latest.size >= this.#max) this.forgetEarlier();
  }

  /** Forgets the hashes that were added before the previous call. */
  forgetEarlier(): void {
    this.#earlier = this.#latest;
    this.#latest = new HashSet();
  }
}

/** The ids that apps chose for the messages in history, and for those that were removed recently. */
export class KnownIds {
  readonly #held: readonly HashSet[];
  #heldCount = 0;
  /** For the few ids that several entries share: the number of those entries, minus one. */
  readonly #duplicates = new Map<number, number>();
  /** Ids of messages that retention removed, kept for at least one period, unless there are too many. */
  readonly #removed = new RecentIds(LIMITS.removedIdsMax);
  readonly #shares = new QueueShares(LIMITS.removedIdsMax);
  /** Removed ids of users who exceed their fair share, and would push out those of all others. Null until there is such a user. */
  #removedOfHeavy: RecentIds | null = null;

  /** The ids of held messages are spread over this many tables, by slot. */
  constructor(tables = 1) {
    this.#held = Array.from({ length: tables }, () => new HashSet());
  }

  #tableOf(slot: Slot): HashSet {
    return this.#held[slot % this.#held.length]!;
  }

  get heldCount(): number {
    return this.#heldCount;
  }

  /** `slot` is that of the message's channel, here and below. */
  has(hash: number, slot: Slot): boolean {
    return this.#tableOf(slot).has(hash) || this.hasRemoved(hash);
  }

  hasRemoved(hash: number): boolean {
    return this.#removed.has(hash) || this.#removedOfHeavy?.has(hash) === true;
  }

  /** Call it for each entry with the id, which stays taken until `delete` was called as often. Returns whether another held entry has the id. */
  add(hash: number, slot: Slot): boolean {
    if (this.#tableOf(slot).add(hash)) {
      this.#heldCount++;
      return false;
    }
    this.#duplicates.set(hash, (this.#duplicates.get(hash) ?? 0) + 1);
    return true;
  }

  delete(hash: number, slot: Slot): void {
    const duplicates = this.#duplicates.size === 0 ? undefined : this.#duplicates.get(hash);
    if (duplicates === undefined) {
      const wasHeld = this.#tableOf(slot).delete(hash);
      if (wasHeld) this.#heldCount--;
    } else if (duplicates === 1) this.#duplicates.delete(hash);
    else this.#duplicates.set(hash, duplicates - 1);
  }

  markRemoved(hash: number, message: { readonly user: string; readonly slot: Slot }): void {
    this.delete(hash, message.slot);
    if (this.#shares.tryAdd(message, this.#removed.latestCount)) return this.#removed.add(hash);
    this.#removedOfHeavy ??= new RecentIds(LIMITS.removedIdsMax);
    this.#removedOfHeavy.add(hash);
  }

  /** Like `markRemoved`, for a message that was removed elsewhere, or has a second hash. */
  addRemoved(hash: number): void {
    this.#removed.add(hash);
  }

  /** Forgets the ids of messages that were removed before the previous call. */
  forgetEarlier(): void {
    this.#removed.forgetEarlier();
    this.#removedOfHeavy?.forgetEarlier();
  }
}

/**
 * Never 0. The same `id` has a different hash for each user, channel and seed, so a new seed makes all ids new. Nodes
 * exchange and store these hashes, so the function must not change.
 */
export function hashOfId(channel: string, user: string, id: string, seed = 1): number {
  const low = hash32(id, hash32(user, hash32(channel, seed)));
  const high = hash32(id, low) & 0x1f_ffff;
  return high * 2 ** 32 + low + 1;
}

/** `hashOfId` for the explicit id of an entry. It creates no strings, which halves its time. */
export function hashOfEntryId(entry: EntryReader, seed: number): number {
  const { buffer, channelAt, userAt, idAt } = entry;
  // each name is stored as one byte of length, followed by its bytes
  const ofChannel = hash32OfBytes(buffer, channelAt + 1, buffer[channelAt]!, seed);
  const ofUser = hash32OfBytes(buffer, userAt + 1, entry.hasUser ? buffer[userAt]! : 0, ofChannel);
  const low = hash32OfBytes(buffer, idAt + 1, buffer[idAt]!, ofUser);
  const high = hash32OfBytes(buffer, idAt + 1, buffer[idAt]!, low) & 0x1f_ffff;
  return high * 2 ** 32 + low + 1;
}
