/** Erases the data of deleted messages. A deletion is an entry too. docs/design/channels.md explains why a deleted message cannot come back. */
import { idToDelete, messageIdOf } from '../../wire/entry.js';
import type { Slices, Work } from '../slices.js';
import type { Channel } from './channel.js';
import type { Deduplicator } from './deduplicator.js';
import { type Entries, editOf } from './entries.js';
import type { KeyStore } from './key-store.js';

/** Costs (../slices.ts) of erasing an entry in its channel, and one that is kept as the value of a key. */
const ERASE_COST = 3;
const ERASE_KEPT_COST = 10;

export class Deletions {
  readonly #entries: Entries;
  readonly #deduplicator: Deduplicator;
  readonly #keys: KeyStore;
  readonly #slices: Slices;
  #erased = 0;
  #count = 0;

  constructor(entries: Entries, deduplicator: Deduplicator, keys: KeyStore, slices: Slices) {
    this.#keys = keys;
    this.#slices = slices;
    this.#deduplicator = deduplicator;
    this.#entries = entries;
  }

  /** Number of entries whose data this process has erased. */
  get erased(): number {
    return this.#erased + this.#keys.erased;
  }

  /** Number of deletions that are held. */
  get count(): number {
    return this.#count;
  }

  /** Handles a new entry, which may be a deletion, or a message whose deletion arrived before it. */
  onEntry(channel: Channel, address: number, askedAt: number, now: number): void {
    const entry = this.#entries.at(address);
    if (!entry.isDeletion) return this.#eraseIfDeleted(channel, address);
    const { stamp } = entry;
    const id = idToDelete(entry);
    if (id === undefined) return;
    this.#count++;
    const clearedBefore = channel.deletionNaming(null)?.stamp ?? 0;
    channel.addDeletion({ stamp, id, askedAt });
    if (id === null) this.freeIds(channel, stamp, now);
    this.#keys.onDeletion(channel.name, id, stamp);
    if (id === null) return this.#slices.start(this.#clear(channel, clearedBefore, stamp));
    for (const other of this.#entries.candidates(channel, [id, editOf(id)])) this.#eraseIfDeleted(channel, other);
  }

  /** The channel was cleared at this stamp, or may have been. */
  freeIds(channel: Channel, stamp: number, now: number): void {
    for (const address of this.#deduplicator.freeIds(channel, stamp)) {
      const entry = this.#entries.at(address);
      if (entry.hasTags) this.#keys.onAdded(entry, false, now);
    }
  }

  /** The values of a slot are gone from memory, and must leave the journal as deleted messages do. */
  onGivenUp(): void {
    this.#erased++;
  }

  *#clear(channel: Channel, firstStamp: number, lastStamp: number): Work {
    for (const address of this.#entries.between(channel, firstStamp, lastStamp)) {
      this.#eraseIfDeleted(channel, address);
      yield ERASE_COST;
    }
    while (this.#keys.clearNext(channel.name)) yield ERASE_KEPT_COST;
  }

  /** Clearing a long channel takes several turns. Call this before an entry is read or copied, so that no reader gets it meanwhile. */
  eraseIfCleared(channel: Channel, address: number): void {
    const clearing = channel.deletionNaming(null);
    if (clearing !== undefined && this.#entries.stampOf(address) < clearing.stamp)
      this.#eraseIfDeleted(channel, address);
  }

  /** Retention is about to remove the entry. */
  onRemoving(channel: Channel, address: number): void {
    this.eraseIfCleared(channel, address);
    const entry = this.#entries.at(address);
    const id = entry.isDeletion ? idToDelete(entry) : undefined;
    if (id === undefined) return;
    this.#count--;
    channel.removeDeletion(id, entry.stamp);
  }

  #eraseIfDeleted(channel: Channel, address: number): void {
    const entry = this.#entries.at(address);
    if (entry.isErased || entry.isDeletion) return;
    // an edit is deleted only with its message, because readers could not go back to the earlier data
    const id = entry.tagged?.replaces ?? messageIdOf(entry);
    const isDeleted = entry.stamp < (channel.deletionOf(id)?.stamp ?? 0);
    // a message that its publisher sent again to other owners is stored in several logs; deleting one entry deletes all
    const others = channel.otherEntriesOf(address);
    if (!isDeleted && !others.some((other) => this.#entries.at(other).isErased)) return;
    // `entry` is no longer valid, because `at` always returns the same object
    channel.onErasing(this.#entries.at(address));
    this.#entries.at(address).erase();
    this.#keys.onErased(this.#entries.at(address));
    this.#erased++;
    for (const other of others) this.#eraseIfDeleted(channel, other);
  }
}
