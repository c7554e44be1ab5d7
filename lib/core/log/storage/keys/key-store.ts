/**
 * The keys of all channels on this node. When retention removes a keyed entry from its channel, a copy of it is kept here. Kept
 * entries go to peers, the journal and backups before the logs of their slot, so a node that holds a log has all its values.
 */

import { GROUP_PREFIX } from '../../../../wire/client/groups.js';
import { type DeletionTarget, idOfTarget, isTarget, targetOf, targetsOf } from '../../../../wire/entry/deletion.js';
import type { Entry } from '../../../../wire/entry/entry.js';
import { keptCopyOf, laterVersion, stampOf, versionOf, viewOf } from '../../../../wire/entry/entry-head.js';
import { EntryReader } from '../../../../wire/entry/entry-reader.js';
import type { Slot } from '../../../../wire/ids.js';
import type { UserBytes } from '../../../runtime/memory/user-bytes.js';
import { COST, type Slices, type Work } from '../../../runtime/slices.js';
import { type ChannelsOptions, type KeyLimits, keyLimitsOf } from '../../options.js';
import type { Channel } from '../channel.js';
import { isInternalName, type Kept, Keys, keptNameOf, type Newest, nameOfDeletion, nameOfOverridden } from './keys.js';
import { isWronglyOverridden, missesClearing, outranks, writeOf } from './settlements.js';
import { summaryName } from './slot-summary.js';
import { Tombstones } from './tombstones.js';
import { ValueBudget } from './value-budget.js';

/** Values may take this share of the memory for history. They are never evicted, so the rest must be left for messages. */
const VALUES_SHARE = 1 / 2;
/** Tombstones (kept removals of keys, and kept deletions) may take this share. Beyond it, some are forgotten early. */
const TOMBSTONES_SHARE = 1 / 8;
/** The operator is warned when the values take this share of their memory, which is a little before a user can be refused. */
const WARNED_MEMORY_SHARE = 0.7;
/** The operator is also warned when a channel has this share of the keys that it may have. */
const WARNED_KEYS_SHARE = 3 / 4;
/** A limit below this many keys is probably meant to be reached, and causes no warning. */
const WARNED_KEYS_MIN = 100;

/**
 * A keyed message or an edit was stored twice, by two owners. Readers get only one of the two entries, so they may disagree on
 * whether it is older or newer than another message. `value` is the correct value, if the channel no longer holds it.
 */
export interface Dispute extends Pick<Entry, 'channel' | 'user' | 'key' | 'replaces'> {
  readonly since: number;
  /** The highest version that a reader may have got for the message. */
  readonly version: string;
  readonly value: Entry | undefined;
  /** No new duplicate is known. The owner only has to check whether a settlement has missed something (settlements.ts). */
  readonly isReview: boolean;
}

interface SlotKeys {
  readonly channels: Set<Keys>;
  /** By rising number. Entries of a channel that was cleared stay here for a few turns. */
  readonly kept: Set<Kept>;
}

export interface KeyStorePorts {
  readonly slices: Pick<Slices, 'start'>;
  /** Each user is charged here with the memory of keys that evicting the user's messages would free. */
  readonly userBytes: Pick<UserBytes, 'add'>;
  /** This node no longer remembers that a key of the channel was removed. */
  /** Whether the jobs that must not be dropped need the memory that keys have not taken yet. */
  isNeededForWork(): boolean;
  onPurged(channel: string): void;
  channel(name: string): Channel | undefined;
}

export class KeyStore {
  /** By channel and key, or by channel and edited message. */
  readonly disputes = new Map<string, Dispute>();
  readonly budget: ValueBudget;
  readonly #options: ChannelsOptions;
  readonly #ports: KeyStorePorts;
  readonly #channels = new Map<string, Keys>();
  readonly #slots = new Map<Slot, SlotKeys>();
  readonly #withBound = new Set<Keys>();
  readonly #ofGroups = new Set<Keys>();
  readonly #withExpiringKeys = new Set<Keys>();
  readonly #nearlyFull = new Set<Keys>();
  readonly #withSettledEdits = new WeakSet<Channel>();
  readonly #tombstones: Tombstones;
  readonly #reader = new EntryReader();
  /** For use while an entry of `#reader` is still needed. */
  readonly #otherReader = new EntryReader();
  #lastKeptNumber = 0;
  /** Invariant: these two are the sums of `bytes` and `count` over `#channels`. */
  #bytes = 0;
  #count = 0;
  #wasUsed = false;
  #hasEvictedTombstones = false;

  constructor(options: ChannelsOptions, ports: KeyStorePorts) {
    this.#options = options;
    this.#ports = ports;
    this.#tombstones = new Tombstones(options.historyBytesPerNode * TOMBSTONES_SHARE);
    this.budget = new ValueBudget(options.historyBytesPerNode * VALUES_SHARE, ports.isNeededForWork);
  }

  /** Memory that is taken besides the entries in channels. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Memory that the values take once all of them are kept. */
  get reservedBytes(): number {
    return this.budget.bytes;
  }

  get reservedBytesMax(): number {
    return this.budget.bytesMax;
  }

  get isNearlyFull(): boolean {
    return this.reservedBytes >= this.reservedBytesMax * WARNED_MEMORY_SHARE;
  }

  /** The channels in which 1.0.0 has stored its groups of workers. */
  get ofGroups(): ReadonlySet<Keys> {
    return this.#ofGroups;
  }

  /** Channels that will soon have as many keys as they may. */
  get nearlyFull(): ReadonlySet<Keys> {
    return this.#nearlyFull;
  }

  /** Number of keys that have a value. */
  get count(): number {
    return this.#count;
  }

  /** Channels with values that last only while their user is present. */
  get withBound(): ReadonlySet<Keys> {
    return this.#withBound;
  }

  get withExpiringKeys(): ReadonlySet<Keys> {
    return this.#withExpiringKeys;
  }

  /** This node has stored a key or an edit at some time. */
  get wasUsed(): boolean {
    return this.#wasUsed;
  }

  of(channel: string): Keys | undefined {
    return this.#channels.get(channel);
  }

  inSlot(slot: Slot): Iterable<Keys> {
    return this.#slots.get(slot)?.channels ?? [];
  }

  keepsIn(slot: Slot): boolean {
    return (this.#slots.get(slot)?.kept.size ?? 0) > 0;
  }

  /** The kept entries of the slot, by rising number. */
  *keptIn(slot: Slot): Iterable<Kept> {
    for (const kept of this.#slots.get(slot)?.kept ?? []) if (this.#isCurrent(kept)) yield kept;
  }

  /** False if the keys of its channel were dropped, and `#releaseAll` has not reached it yet. */
  #isCurrent({ keys }: Kept): boolean {
    return this.of(keys.channel) === keys;
  }

  limitsOf(channel: string): KeyLimits {
    return this.of(channel)?.limits ?? keyLimitsOf(this.#options, channel);
  }

  /** Valid until the next call. */
  read({ bytes }: Kept): EntryReader {
    return this.#reader.read(bytes, 0);
  }

  toEntry(kept: Kept): Entry {
    const entry = this.read(kept);
    return entry.toEntry(entry.log, entry.channel, '');
  }

  // events of a channel's entries; callers leave out the entries that a clearing has deleted

  /**
   * An entry with tagged fields was added to its channel. `isDisputed`: another owner has stored its message too. `isRival`: it sets
   * its key even if it is a duplicate (claims.ts).
   */
  onAdded(entry: EntryReader, isDisputed: boolean, now: number, isRival = false): void {
    this.#wasUsed = true;
    if (isDisputed) this.#dispute(entry, now);
    else if (this.disputes.size > 0 && this.#replacesDisputedValue(entry)) this.disputes.delete(subjectOf(entry));
    const key = isRival ? entry.tagged!.key : this.#keyOf(entry);
    if (key !== undefined) {
      this.#record(key, entry);
      this.#reviewKey(entry.channel, key, now);
    } else if (entry.isEdit) this.#reviewEdit(entry, now);
  }

  /** Call it when an entry of the key has arrived. If the key's value is a settlement, the two may be in the wrong order. */
  #reviewKey(channel: string, key: string, since: number): void {
    const newest = this.of(channel)?.newestOf(key);
    if (newest?.settles === undefined) return;
    this.#review(subjectOfKey(channel, key), { channel, user: newest.user, key, since, version: newest.version });
  }

  #reviewEdit(edit: EntryReader, since: number): void {
    const { channel, user, version } = edit;
    const { replaces, settles } = edit.tagged!;
    const stored = this.#ports.channel(channel)!;
    if (settles !== undefined) this.#withSettledEdits.add(stored);
    const mayPrecedeSettlement = edit.stamp < stored.lastStamp && this.#withSettledEdits.has(stored);
    if (settles !== undefined || mayPrecedeSettlement)
      this.#review(subjectOf(edit), { channel, user, replaces, since, version });
  }

  #review(subject: string, dispute: Omit<Dispute, 'value' | 'isReview'>): void {
    if (this.disputes.get(subject)?.isReview === false) return;
    this.disputes.set(subject, { ...dispute, value: undefined, isReview: true });
  }

  #replacesDisputedValue(entry: EntryReader): boolean {
    return !entry.isDuplicate && this.disputes.get(subjectOf(entry))?.value !== undefined;
  }

  onErased(entry: EntryReader): void {
    const key = this.#keyOf(entry);
    if (key !== undefined) this.#record(key, entry);
  }

  onRemoved(entry: EntryReader): void {
    const key = entry.isDeletion ? keptNameOf(entry) : this.#keyOf(entry);
    if (key !== undefined) this.#keep(key, entry, entry.isErased || (!entry.isDeletion && this.isDeleted(entry)));
  }

  /** Handles an entry that another node has kept, or that is older than all in its channel. Returns whether it is its key's new value. */
  addKeptEntry(entry: EntryReader, isDeleted: boolean, now: number): boolean {
    const key = keptNameOf(entry)!;
    if (entry.isDeletion) {
      this.onDeletion(entry.channel, targetOf(entry)!, entry.stamp);
      this.#keep(key, entry);
      return false;
    }
    this.#wasUsed = true;
    const kept = this.of(entry.channel)?.kept.get(key);
    if (kept !== undefined && !isDeleted && this.#isOvertakenBy(kept, entry))
      this.#dispute(entry, now, { isCorrectValue: true });
    const { channel } = entry;
    const isNewValue = this.#keep(key, entry, isDeleted || entry.isErased);
    this.#reviewKey(channel, key, now);
    return isNewValue;
  }

  /**
   * Whether a retry has overtaken the entry. For example, a publisher sets a key in its messages 1 and 2, and another
   * owner later stores a retry of 1. The retry (`kept`) then has the higher version, although 2 (`entry`) is the
   * correct value.
   */
  #isOvertakenBy(kept: Kept, entry: EntryReader): boolean {
    const isValue = kept.keys.newestOf(kept.key)!.version === kept.version;
    if (!isValue || kept.version <= entry.version || entry.seq === 0) return false;
    const { seq, user, publisher } = this.read(kept);
    const disputed = this.disputes.get(subjectOf(entry))?.value;
    return entry.isFrom(user, publisher) && entry.seq > (disputed?.seq ?? seq);
  }

  /** A deletion that retention has removed applies to the entry. */
  isDeleted(entry: EntryReader): boolean {
    const keys = this.of(entry.channel);
    if (keys === undefined) return false;
    const { deletedAs, user, dataStamp } = entry;
    return targetsOf(deletedAs, user).some((target) => dataStamp < (keys.newestOf(nameOfDeletion(target))?.stamp ?? 0));
  }

  /** Erases the kept entries of the target from before this stamp. */
  onDeletion(channel: string, target: DeletionTarget, stamp: number): void {
    for (const kept of this.of(channel)?.keptWithId(idOfTarget(target)) ?? []) {
      const entry = this.read(kept);
      const applies = !entry.isDeletion && entry.dataStamp < stamp && isTarget(target, kept.id, entry.user);
      if (applies && this.#isCurrent(kept)) this.#keep(kept.key, entry, /* isErased */ true);
    }
    this.#dropDisputedValues(channel, stamp, target);
  }

  /** Drops the keys from before this stamp, in a time that does not depend on their number. They need no tombstones. */
  onClearing(channel: string, stamp: number, now: number): void {
    this.#dropDisputedValues(channel, stamp);
    const old = this.of(channel);
    if (old === undefined) return;
    const clearing = versionOf(stamp, /* log */ '');
    this.#dropChannel(old);
    for (const newest of old.newerThan(clearing)) {
      this.#recordIn(channel, old.slot, newest);
      const kept = old.kept.get(newest.key);
      if (kept !== undefined && kept.version > clearing) {
        const entry = this.read(kept);
        this.#keep(newest.key, entry, entry.isErased || entry.dataStamp < stamp);
      }
      if (missesClearing(newest, stamp)) this.#reviewKey(channel, newest.key, now);
    }
  }

  /** A dispute must not publish a deleted value again. Without `target`, all values before `stamp` are deleted. */
  #dropDisputedValues(channel: string, stamp: number, target?: DeletionTarget): void {
    for (const [subject, { value }] of this.disputes) {
      if (value?.channel !== channel || stampOf(value) >= stamp) continue;
      if (target === undefined || isTarget(target, value.id, value.user)) this.disputes.delete(subject);
    }
  }

  /** The key that the entry sets. A duplicate sets none, unless it became the value before it was recognised. */
  #keyOf(entry: EntryReader): string | undefined {
    const key = entry.tagged?.key;
    if (key === undefined || !entry.isDuplicate) return key;
    return this.of(entry.channel)?.newestOf(key)?.version === entry.version ? key : undefined;
  }

  #dispute(entry: EntryReader, since: number, { isCorrectValue = false } = {}): void {
    const { channel, user } = entry;
    // the entry is copied, because the buffer of a journal record is reused
    const value = isCorrectValue
      ? this.#otherReader.read(Buffer.from(viewOf(entry)), 0).toEntry(entry.log, channel, '')
      : undefined;
    const version = laterVersion(entry.version, this.disputes.get(subjectOf(entry))?.version);
    this.disputes.set(subjectOf(entry), { channel, user, ...entry.tagged, since, version, value, isReview: false });
  }

  /** Makes the entry the key's value, unless the key has a newer one. Returns whether it did. */
  #record(key: string, entry: EntryReader): boolean {
    const { channel, version, stamp, user, tagged } = entry;
    const isKey = !isInternalName(key);
    return this.#recordIn(channel, entry.slot, {
      // reuse the string that the maps already hold, so that the key takes memory once
      key: this.of(channel)?.newestOf(key)?.key ?? key,
      version,
      stamp,
      user,
      length: isKey && !entry.isNull ? entry.length : 0,
      boundTo: tagged?.while === undefined ? undefined : user,
      isHidden: tagged?.hidden === true,
      settles: isKey ? tagged?.settles : undefined,
    });
  }

  #recordIn(channel: string, slot: Slot, newest: Newest): boolean {
    const keys = this.of(channel) ?? this.#addChannel(channel, slot);
    return this.#change(keys, newest.key, () => keys.record(newest));
  }

  #addChannel(channel: string, slot: Slot): Keys {
    const keys = new Keys(channel, slot, this.limitsOf(channel));
    this.#channels.set(channel, keys);
    if (keys.limits.keyAge !== undefined) this.#withExpiringKeys.add(keys);
    if (channel.startsWith(GROUP_PREFIX)) this.#ofGroups.add(keys);
    if (!this.#slots.has(slot)) this.#slots.set(slot, { channels: new Set(), kept: new Set() });
    this.#slots.get(slot)!.channels.add(keys);
    return keys;
  }

  /** Keeps a copy of an entry that its channel does not hold. Returns whether it became the key's value only now. */
  #keep(key: string, entry: EntryReader, isErased = entry.isErased): boolean {
    const { channel, version } = entry;
    const old = this.of(channel)?.kept.get(key);
    if (old !== undefined && old.version > version) {
      this.#keepIfOverridden(key, entry, old, isErased);
      return false;
    }
    // the same version is kept again only to erase it
    if (old?.version === version && (!isErased || this.#otherReader.read(old.bytes, 0).isErased)) return false;
    const bytes = keptCopyOf(entry, isErased ? entry.lengthWithoutData : undefined);
    const copy = this.#reader.read(bytes, 0);
    const isNew = this.#record(key, copy);
    const keys = this.of(channel)!;
    if (old !== undefined) this.#unkeep(old);
    const kept = {
      keys,
      key: keys.newestOf(key)!.key,
      version,
      id: copy.deletedAs,
      bytes,
      number: ++this.#lastKeptNumber,
      summaryName: summaryName(channel, key),
    };
    this.#change(keys, key, () => keys.keep(kept));
    this.#slots.get(keys.slot)!.kept.add(kept);
    const { user } = copy;
    const isTombstone = copy.isDeletion || (copy.isNull && !isInternalName(key));
    if (old !== undefined && old.version < version) this.#onKeptReplaced(old, kept);
    if (isTombstone) this.#addTombstone(kept, user);
    return isNew;
  }

  #onKeptReplaced(old: Kept, kept: Kept): void {
    const overridden = kept.keys.kept.get(nameOfOverridden(kept.key));
    if (overridden !== undefined && !this.#isWronglyOverridden(this.read(overridden), kept)) this.#discard(overridden);
    this.#keepIfOverridden(kept.key, this.read(old), kept);
  }

  /**
   * Keeps the entry besides the key's kept one if that is a settlement which should have lost to it. This node may be
   * the only one that has the entry, and so has to pass it on to the owner.
   */
  #keepIfOverridden(key: string, entry: EntryReader, kept: Kept, isErased = entry.isErased): void {
    if (!this.#isWronglyOverridden(entry, kept)) return;
    const name = nameOfOverridden(key);
    const rival = kept.keys.kept.get(name);
    if (rival !== undefined && rival.version !== entry.version) {
      if (!outranks(writeOf(entry), writeOf(this.#otherReader.read(rival.bytes, 0)))) return;
      this.#discard(rival);
    }
    this.#keep(name, entry, isErased);
  }

  #isWronglyOverridden(entry: EntryReader, kept: Kept): boolean {
    const later = this.#otherReader.read(kept.bytes, 0);
    if (later.tagged?.settles === undefined) return false;
    const clearedStamp = this.#ports.channel(kept.keys.channel)?.clearedStamp ?? 0;
    return isWronglyOverridden(writeOf(entry), writeOf(later), clearedStamp);
  }

  #addTombstone(kept: Kept, user: string): void {
    this.#tombstones.add(kept, user);
    for (let surplus = this.#tombstones.surplus; surplus !== undefined; surplus = this.#tombstones.surplus) {
      this.#hasEvictedTombstones = true;
      this.forget(surplus);
    }
  }

  // forgetting

  /** Whether tombstones were forgotten for lack of memory since the last call. */
  takeTombstonesEvicted(): boolean {
    const hasEvictedTombstones = this.#hasEvictedTombstones;
    this.#hasEvictedTombstones = false;
    return hasEvictedTombstones;
  }

  get oldestTombstone(): Kept | undefined {
    return this.#tombstones.oldest;
  }

  /** Forgets the kept entry, and its key too unless the key has a newer entry. */
  forget(kept: Kept): void {
    if (!this.#isCurrent(kept)) return this.#release(kept);
    const { keys, key } = kept;
    // an overridden value may have been forgotten with its settlement already
    if (keys.kept.get(key) !== kept) return;
    const overridden = keys.kept.get(nameOfOverridden(key));
    if (overridden !== undefined) this.#discard(overridden);
    this.#discard(kept);
    if (keys.isEmpty) this.#dropChannel(keys);
    this.#ports.onPurged(keys.channel);
  }

  #discard(kept: Kept): void {
    const { keys, key, version } = kept;
    this.#unkeep(kept);
    const newest = keys.newestOf(key)!;
    if (newest.version === version) this.#change(keys, key, () => keys.forget(newest));
  }

  /** Returns the channels that have lost kept entries. */
  forgetWhere(slot: Slot, isGone: (value: EntryReader) => boolean): ReadonlySet<string> {
    const gone = [...this.keptIn(slot)].filter((kept) => isGone(this.read(kept)));
    for (const kept of gone) this.forget(kept);
    return new Set(gone.map(({ keys }) => keys.channel));
  }

  /** Forgets all keys of the slot, in a time that depends only on its number of channels. */
  forgetSlot(slot: Slot): void {
    for (const keys of this.#slots.get(slot)?.channels ?? []) this.#dropChannel(keys);
  }

  #dropChannel(keys: Keys): void {
    this.#bytes -= keys.bytes;
    this.budget.dropChannel(keys.reservedBytes);
    this.#count -= keys.count;
    this.#channels.delete(keys.channel);
    this.#withBound.delete(keys);
    this.#ofGroups.delete(keys);
    this.#withExpiringKeys.delete(keys);
    this.#nearlyFull.delete(keys);
    const { channels } = this.#slots.get(keys.slot)!;
    channels.delete(keys);
    if (channels.size === 0) this.#slots.delete(keys.slot);
    if (!keys.isEmpty) this.#ports.slices.start(this.#releaseAll(keys));
  }

  *#releaseAll(keys: Keys): Work {
    for (const newest of keys.allNewest()) {
      this.budget.release(newest);
      this.#chargeEvictable(keys, newest, -1);
      const kept = keys.kept.get(newest.key);
      if (kept !== undefined) this.#release(kept);
      yield COST.check;
    }
  }

  #unkeep(kept: Kept): void {
    this.#change(kept.keys, kept.key, () => kept.keys.unkeep(kept));
    this.#release(kept);
  }

  #release(kept: Kept): void {
    this.#slots.get(kept.keys.slot)?.kept.delete(kept);
    this.#tombstones.delete(kept);
  }

  #chargeEvictable(keys: Keys, newest: Newest | undefined, sign: 1 | -1): void {
    if (newest === undefined || newest.user === '') return;
    const bytes = keys.evictableBytesOf(newest);
    if (bytes > 0) this.#ports.userBytes.add(newest.user, sign * bytes);
  }

  /** Runs a change of one key, and updates the totals over all channels. */
  #change<T>(keys: Keys, key: string, change: () => T): T {
    const { bytes, reservedBytes, count } = keys;
    const before = keys.newestOf(key);
    this.#chargeEvictable(keys, before, -1);
    const result = change();
    const after = keys.newestOf(key);
    this.#chargeEvictable(keys, after, 1);
    if (after !== before) this.budget.replace(before, after, keys.reservedBytes - reservedBytes);
    this.#bytes += keys.bytes - bytes;
    this.#count += keys.count - count;
    if (keys.bound.size > 0) this.#withBound.add(keys);
    else this.#withBound.delete(keys);
    const limit = keys.limits.keys;
    if (limit >= WARNED_KEYS_MIN && keys.count >= limit * WARNED_KEYS_SHARE) this.#nearlyFull.add(keys);
    else this.#nearlyFull.delete(keys);
    return result;
  }
}

/** What a dispute is about: a key, or an edited message. No name has a line break. */
function subjectOf({ channel, user, tagged }: EntryReader): string {
  return tagged!.key === undefined ? `${channel}\n${user}\n${tagged!.replaces}` : subjectOfKey(channel, tagged!.key);
}

function subjectOfKey(channel: string, key: string): string {
  return `${channel}\n${key}`;
}
