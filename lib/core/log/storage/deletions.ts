/**
 * Erases the data of deleted messages. A deletion is an entry too. It names one message, or all earlier ones, and is then
 * called a clearing. docs/design/channels.md explains why a deleted message cannot come back.
 */
import { type DeletionTarget, idOfTarget, isTarget, targetOf, targetsOf } from '../../../wire/entry/deletion.js';
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import { COST, type Slices, type Work } from '../../runtime/slices.js';
import { ALL_MESSAGES, type Channel } from './channel.js';
import type { Deduplicator } from './deduplicator.js';
import { type Entries, editOf, hasSameNumber } from './entries.js';
import { EarlyErasures } from './keys/early-erasures.js';
import type { KeyStore } from './keys/key-store.js';

/** A clearing has shown an entry that was hidden as a duplicate. */
type OnShown = (channel: Channel, address: number, now: number) => void;

export class Deletions {
  /** Channels that may begin with cleared entries, which a full node removes first. Invariant: none of them is empty. */
  readonly cleared = new Set<Channel>();
  readonly earlyErasures = new EarlyErasures();
  readonly #entries: Entries;
  readonly #deduplicator: Deduplicator;
  readonly #keys: KeyStore;
  readonly #slices: Slices;
  readonly #onShown: OnShown;
  /** The targets that `eraseDuplicates` has to check, each with the time at which its wait began, or null. */
  readonly #uncheckedIds = new Map<Channel, Map<DeletionTarget, number | null>>();
  /** Invariant: it never falls, because compaction compares it with an earlier value. */
  #staleMarks = 0;
  /** Invariant: the sum of `deletedIds` over all channels. */
  #count = 0;
  /** Invariant: for each channel that holds entries from before its `clearedStamp`, the sum of their lengths. */
  readonly #clearedBytesOf = new Map<Channel, number>();
  /** Invariant: the sum of `#clearedBytesOf`. */
  #clearedBytes = 0;

  constructor(entries: Entries, deduplicator: Deduplicator, keys: KeyStore, slices: Slices, onShown: OnShown) {
    this.#onShown = onShown;
    this.#keys = keys;
    this.#slices = slices;
    this.#deduplicator = deduplicator;
    this.#entries = entries;
  }

  /** Counts the calls of `markJournalStale`. */
  get staleMarks(): number {
    return this.#staleMarks;
  }

  get count(): number {
    return this.#count;
  }

  /** The memory that a full node can free by evicting cleared entries, before it evicts any message. */
  get clearedBytes(): number {
    return this.#clearedBytes;
  }

  #addClearedBytes(channel: Channel, bytes: number): void {
    this.#setClearedBytes(channel, (this.#clearedBytesOf.get(channel) ?? 0) + bytes);
  }

  #setClearedBytes(channel: Channel, bytes: number): void {
    this.#clearedBytes += bytes - (this.#clearedBytesOf.get(channel) ?? 0);
    if (bytes === 0) this.#clearedBytesOf.delete(channel);
    else this.#clearedBytesOf.set(channel, bytes);
  }

  /** Visits only the entries from this stamp on, which are few unless the stamp is old. */
  #bytesBefore(channel: Channel, stamp: number): number {
    let { bytes } = channel;
    for (let i = this.#entries.indexOfStamp(channel, stamp); i < channel.length; i++)
      bytes -= this.#entries.at(channel.at(i)!).length;
    return bytes;
  }

  /** The journal may now hold the text of a deleted message, so compaction must rewrite its files. */
  markJournalStale(): void {
    this.#staleMarks++;
  }

  /** Handles a new entry, which may be a deletion, or a message whose deletion arrived before it. */
  onEntry(channel: Channel, address: number, askedAt: number, now: number): void {
    const entry = this.#entries.at(address);
    if (entry.stamp < channel.clearedStamp) {
      this.cleared.add(channel);
      this.#addClearedBytes(channel, entry.length);
    }
    if (!entry.isDeletion) {
      if (channel.hasDuplicates)
        for (const target of targetsOf(entry.deletedAs, entry.user)) this.#checkLater(channel, target);
      return this.#eraseIfDeleted(channel, address);
    }
    const { stamp } = entry;
    const target = targetOf(entry);
    if (target === undefined) return;
    this.markJournalStale();
    this.#count -= channel.deletedIds;
    channel.addDeletion({ stamp, target, askedAt });
    this.#count += channel.deletedIds;
    if (target === ALL_MESSAGES) return this.#clear(channel, stamp, now);
    this.earlyErasures.onDeletion(channel.name, target, stamp);
    this.#keys.onDeletion(channel.name, target, stamp);
    this.eraseNamed(channel, target);
    if (channel.hasDuplicates) this.#checkLater(channel, target);
  }

  #checkLater(channel: Channel, target: DeletionTarget): void {
    if (channel.deletionNaming(target) === undefined) return;
    this.#uncheckedIds.set(channel, (this.#uncheckedIds.get(channel) ?? new Map()).set(target, null));
  }

  get hasUncheckedIds(): boolean {
    return this.#uncheckedIds.size > 0;
  }

  /**
   * Erases the duplicates that another owner stored after their message was deleted. This has to wait while entries may
   * be missing, because a clearing among them would turn such a duplicate into a new message. `confirmComplete` asks the
   * peers for what they held at the given time, and returns whether all of it has arrived.
   */
  *eraseDuplicates(
    isLinkedToAll: () => boolean,
    confirmComplete: (channel: Channel, at: number) => boolean,
  ): Generator<number, void> {
    for (const [channel, targets] of this.#uncheckedIds) {
      for (const [target, since] of targets) {
        const { now } = this.#slices;
        const stamp = channel.deletionNaming(target)?.stamp ?? 0;
        if (stamp <= channel.clearedStamp) targets.delete(target);
        else if (!isLinkedToAll()) targets.set(target, null);
        else {
          const candidates = [...this.#candidates(channel, target)];
          const duplicates = candidates.filter((address) => this.#repeatsDeleted(channel, address, target, stamp));
          const mayErase = duplicates.length === 0 || confirmComplete(channel, since ?? now);
          if (since === null) targets.set(target, now);
          else if (mayErase) {
            targets.delete(target);
            for (const address of duplicates) this.#erase(channel, address);
          }
        }
        yield COST.update;
      }
      if (targets.size === 0) this.#uncheckedIds.delete(channel);
    }
  }

  /** Whether the entry still has the data of a message to which the held deletion with this target and stamp applies. */
  #repeatsDeleted(channel: Channel, address: number, target: DeletionTarget, stamp: number): boolean {
    const entry = this.#entries.at(address);
    if (!entry.isDuplicate || entry.isErased || entry.isDeletion || !isEntryOf(target, entry)) return false;
    // an original that retention has removed is older than any held deletion
    if (this.#deduplicator.isOriginalRemoved(channel, address)) return true;
    const others = channel.otherEntriesOf(address);
    return others.some((other) => this.#entries.stampOf(other) < stamp && isEntryOf(target, this.#entries.at(other)));
  }

  /** Erases the entries in the channel to which a deletion with this target applies. */
  eraseNamed(channel: Channel, target: DeletionTarget): void {
    for (const other of this.#candidates(channel, target)) this.#eraseIfDeleted(channel, other);
  }

  /** The addresses of entries that may be the target or its edits, the newest first. */
  #candidates(channel: Channel, target: DeletionTarget): Iterable<number> {
    const id = idOfTarget(target);
    return this.#entries.candidates(channel, [id, editOf(id)]);
  }

  /** A later clearing or deletion applies to the entry's data. The deletion is in the channel, or is kept as a tombstone. */
  isDeleted(channel: Channel, entry: EntryReader): boolean {
    const deletedStamp = Math.max(channel.clearedStamp, channel.deletionOf(entry.deletedAs, entry.user)?.stamp ?? 0);
    return entry.dataStamp < deletedStamp || this.#keys.isDeleted(entry);
  }

  /** The channel was cleared at this stamp, by an entry that another node has removed. 0 if it never was. */
  onRemovedClearing(channel: Channel, stamp: number, now: number): void {
    channel.onRemovedClearing(stamp);
    this.#clear(channel, stamp, now);
  }

  #clear(channel: Channel, stamp: number, now: number): void {
    const before = channel.clearedStamp;
    if (stamp <= before) return;
    this.markJournalStale();
    channel.onCleared(stamp);
    this.#setClearedBytes(channel, this.#bytesBefore(channel, stamp));
    this.#keys.onClearing(channel.name, stamp, now);
    for (const address of this.#deduplicator.freeIds(channel, before, now)) {
      const entry = this.#entries.at(address);
      if (entry.isEnd) channel.onEnd(entry);
      if (entry.hasTags) this.#keys.onAdded(entry, /* isDisputed */ false, now);
      this.#onShown(channel, address, now);
    }
    if (channel.length > 0) this.cleared.add(channel);
    this.#slices.start(this.#eraseAll(channel, before));
  }

  *#eraseAll(channel: Channel, firstStamp: number): Work {
    // goes beyond the clearing, because a later entry may republish a value from before it
    for (const address of this.#entries.between(channel, firstStamp, channel.lastStamp)) {
      this.#eraseIfDeleted(channel, address);
      yield COST.update;
    }
  }

  /** Clearing a long channel takes several turns. Call this before an entry is read or copied, so that no reader gets it meanwhile. */
  eraseIfCleared(channel: Channel, address: number): void {
    if (channel.clearedStamp > 0 && this.#entries.at(address).dataStamp < channel.clearedStamp)
      this.#eraseIfDeleted(channel, address);
  }

  /**
   * Whether the entry at this index is a deletion that a reader would apply to later messages which it already has. After a late
   * clearing the reader may also have skipped messages whose ids are now free.
   */
  isLate(channel: Channel, index: number, readerHas: (address: number) => boolean): boolean {
    const entries = this.#entries;
    const entry = entries.at(channel.at(index)!);
    if (channel.parts.length === 1 || !entry.isDeletion) return false;
    const { stamp } = entry;
    const target = targetOf(entry);
    if (typeof target !== 'string')
      return channel.parts.some(({ log }) => {
        const next = entries.firstOf(channel, log, index + 1);
        return next !== undefined && readerHas(next);
      });
    for (const other of this.#candidates(channel, target)) {
      if (entries.stampOf(other) <= stamp) break;
      const later = entries.at(other);
      if (!later.isEdit && isEntryOf(target, later) && readerHas(other)) return true;
    }
    return false;
  }

  onRemoving(channel: Channel, address: number): void {
    this.eraseIfCleared(channel, address);
    const entry = this.#entries.at(address);
    if (channel.length === 1 || entry.stamp >= channel.clearedStamp) this.cleared.delete(channel);
    if (entry.stamp < channel.clearedStamp) this.#addClearedBytes(channel, -entry.length);
    const target = entry.isDeletion ? targetOf(entry) : undefined;
    if (target === undefined) return;
    this.#count -= channel.deletedIds;
    channel.removeDeletion(target, entry.stamp);
    this.#count += channel.deletedIds;
  }

  #eraseIfDeleted(channel: Channel, address: number): void {
    const entry = this.#entries.at(address);
    if (entry.isErased || entry.isDeletion) return;
    const isDeleted = this.isDeleted(channel, entry);
    const retries = this.#retriesOf(channel, address);
    if (!isDeleted && !retries.some((other) => this.#entries.at(other).isErased)) return;
    this.#erase(channel, address);
    for (const other of retries) this.#eraseIfDeleted(channel, other);
  }

  #erase(channel: Channel, address: number): void {
    const isCleared = channel.isCleared(this.#entries.at(address));
    channel.onErasing(this.#entries.at(address));
    this.#entries.at(address).erase();
    if (!isCleared) this.#keys.onErased(this.#entries.at(address));
    this.markJournalStale();
  }

  /**
   * The other entries of a message that its publisher sent again to other owners; deleting one deletes all. An entry that only has
   * the same id is left to `eraseDuplicates`, because a clearing that is still on its way may have freed the id for it.
   */
  #retriesOf(channel: Channel, address: number): readonly number[] {
    const others = channel.otherEntriesOf(address);
    if (others.length === 0) return others;
    const { user, publisher, seq } = this.#entries.at(address);
    return others.filter((other) => hasSameNumber(this.#entries.at(other), { user, publisher, seq }));
  }
}

function isEntryOf(target: DeletionTarget, entry: EntryReader): boolean {
  return isTarget(target, entry.deletedAs, entry.user);
}
