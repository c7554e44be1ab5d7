/**
 * The keys of all channels on this node. When retention removes a keyed entry from its channel, a copy of it is kept here. Kept
 * entries go to peers, the journal and backups before the logs of their slot, so a node that holds a log has all its values.
 */
import { type Entry, messageIdOf } from '../../wire/entry.js';
import { EntryReader } from '../../wire/entry-bytes.js';
import { markKept, viewOf } from '../../wire/entry-head.js';
import type { Slot } from '../../wire/ids.js';
import { matches } from '../pattern.js';
import { type Kept, Keys, type Newest } from './keys.js';
import type { ChannelsOptions } from './options.js';

/** Values may take this share of the memory for history. They are never evicted, so the rest must be left for messages. */
const MEMORY_SHARE = 1 / 2;

/**
 * A keyed message or an edit was stored twice, by two owners. Readers get only one of the two entries, so they may disagree on
 * whether it is older or newer than another message. `value`: the right one, if the channel cannot tell.
 */
export interface Dispute extends Pick<Entry, 'channel' | 'user' | 'key' | 'replaces'> {
  readonly since: number;
  readonly value: Entry | undefined;
}

interface Clearing {
  readonly before: number;
  readonly unchecked: Iterator<Kept, undefined>;
  left: number;
}

interface SlotKeys {
  readonly channels: Set<Keys>;
  /** By rising number. */
  readonly kept: Set<Kept>;
}

export class KeyStore {
  /** By channel and key, or by channel and edited message. */
  readonly disputes = new Map<string, Dispute>();
  readonly #options: ChannelsOptions;
  readonly #channels = new Map<string, Keys>();
  /** The slots that have keys. */
  readonly #slots = new Map<Slot, SlotKeys>();
  readonly #withBound = new Set<Keys>();
  /** By channel. */
  readonly #clearings = new Map<string, Clearing>();
  readonly #reader = new EntryReader();
  #lastNumber = 0;
  #bytes = 0;
  /** Memory that the keys take once all their values are kept. */
  #reservedBytes = 0;
  #count = 0;
  #erased = 0;
  #wasUsed = false;

  constructor(options: ChannelsOptions) {
    this.#options = options;
  }

  /** Memory that is taken besides the entries in channels. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Number of keys that have a value. */
  get count(): number {
    return this.#count;
  }

  /** Number of kept entries that deletions have erased. */
  get erased(): number {
    return this.#erased;
  }

  get all(): Iterable<Keys> {
    return this.#channels.values();
  }

  /** The slots that have keys. */
  get slots(): Iterable<Slot> {
    return this.#slots.keys();
  }

  /** Channels with values that last only while their user is there. */
  get withBound(): ReadonlySet<Keys> {
    return this.#withBound;
  }

  /** This node has stored a key or an edit, which nodes of wire version 1 and readers of format 2 do not understand. */
  get wasUsed(): boolean {
    return this.#wasUsed;
  }

  of(channel: string): Keys | undefined {
    return this.#channels.get(channel);
  }

  keepsIn(slot: Slot): boolean {
    return (this.#slots.get(slot)?.kept.size ?? 0) > 0;
  }

  limitOf(channel: string): number {
    return this.of(channel)?.limit ?? this.#options.keyLimits.find(({ pattern }) => matches(pattern, channel))!.keys;
  }

  hasRoomFor(bytes: number): boolean {
    return this.#reservedBytes + bytes <= this.#options.historyBytesPerNode * MEMORY_SHARE;
  }

  // what happens to the entries of channels

  /** An entry with tagged fields was added to its channel. `isDisputed`: see `Dispute`. */
  onAdded(entry: EntryReader, isDisputed: boolean, now: number): void {
    this.#wasUsed = true;
    if (isDisputed) this.#dispute(entry, now);
    else if (this.disputes.size > 0 && this.#dropsDispute(entry)) this.disputes.delete(subjectOf(entry));
    const key = this.#keyOf(entry);
    if (key !== undefined) this.#record(key, entry);
  }

  #dropsDispute(entry: EntryReader): boolean {
    return !entry.isDuplicate && this.disputes.get(subjectOf(entry))?.value !== undefined;
  }

  onErased(entry: EntryReader): void {
    const key = this.#keyOf(entry);
    if (key !== undefined) this.#record(key, entry);
  }

  onRemoved(entry: EntryReader): void {
    const key = this.#keyOf(entry);
    if (key !== undefined) this.#keep(key, entry);
  }

  /** An entry that another node has kept, or that is older than all in its channel. Returns whether it became the key's value. */
  onOlder(entry: EntryReader, isDeleted: boolean, now: number): boolean {
    const key = entry.tagged?.key;
    if (key === undefined) return false;
    this.#wasUsed = true;
    const kept = this.of(entry.channel)?.kept.get(key);
    if (kept !== undefined && kept.version > entry.version && entry.seq > 0) {
      // the value is an earlier message of the same publisher, which has a higher version only because it was stored again
      const { seq, user, publisher } = this.read(kept);
      const isValue = this.of(entry.channel)!.newestOf(key)!.version === kept.version;
      const value = this.disputes.get(subjectOf(entry))?.value;
      if (isValue && entry.isFrom(user, publisher) && entry.seq > (value?.seq ?? seq)) this.#dispute(entry, now, true);
    }
    return this.#keep(key, entry, isDeleted || entry.isErased);
  }

  /** Erases the kept entries that a deletion applies to. If it clears the channel, that only begins: call `clearNext` until it ends. */
  onDeletion(channel: string, id: string | null, stamp: number): void {
    const keys = this.of(channel);
    if (keys === undefined) return;
    if (id !== null) for (const key of keys.keptWithId(id)) this.#eraseIfOlder(keys.kept.get(key)!, stamp);
    else {
      const before = Math.max(stamp, this.clearingBefore(channel));
      this.#clearings.set(channel, { before, unchecked: keys.kept.values(), left: keys.kept.size });
    }
  }

  /** While the channel is being cleared, kept values before this stamp are deleted, but may not be erased yet. Otherwise 0. */
  clearingBefore(channel: string): number {
    return this.#clearings.get(channel)?.before ?? 0;
  }

  /** Erases one more value of a channel that is being cleared. Returns false if there is none. */
  clearNext(channel: string): boolean {
    const clearing = this.#clearings.get(channel);
    // entries that are kept meanwhile come last, so the count ends it
    const kept = clearing !== undefined && clearing.left-- > 0 ? clearing.unchecked.next().value : undefined;
    if (kept === undefined) this.#clearings.delete(channel);
    else this.#eraseIfOlder(kept, clearing!.before);
    return kept !== undefined;
  }

  /** The same for any channel. Returns false if none is being cleared. */
  clearNextOfAny(): boolean {
    for (const channel of this.#clearings.keys()) if (this.clearNext(channel)) return true;
    return false;
  }

  /** Call it before a kept entry is shown or copied, and use the one that it returns. */
  eraseIfCleared(kept: Kept): Kept {
    if (this.#clearings.size === 0) return kept;
    return this.#eraseIfOlder(kept, this.clearingBefore(this.read(kept).channel));
  }

  #eraseIfOlder(kept: Kept, stamp: number): Kept {
    const entry = this.read(kept);
    if (entry.isErased || entry.stamp >= stamp) return kept;
    const [channel, key] = [entry.channel, entry.tagged!.key!];
    this.#keep(key, entry, true);
    this.#erased++;
    return this.of(channel)!.kept.get(key)!;
  }

  /** A duplicate does not count, unless it became the value before it was recognised. */
  #keyOf(entry: EntryReader): string | undefined {
    const key = entry.tagged?.key;
    if (key === undefined || !entry.isDuplicate) return key;
    return this.of(entry.channel)?.newestOf(key)?.version === entry.version ? key : undefined;
  }

  #dispute(entry: EntryReader, since: number, isRight = false): void {
    const { channel, user } = entry;
    const value = isRight ? entry.toEntry(entry.log, channel, '') : undefined;
    this.disputes.set(subjectOf(entry), { channel, user, ...entry.tagged, since, value });
  }

  /** Makes the entry the key's value, unless that has a newer one. Returns whether it did. */
  #record(key: string, entry: EntryReader): boolean {
    const { channel, version, stamp } = entry;
    const keys = this.of(channel) ?? this.#addChannel(channel, entry.slot);
    // the maps hold the first string for the key anyway
    const newest = { key: keys.newestOf(key)?.key ?? key, version, stamp, length: entry.isNull ? 0 : entry.length };
    return this.#change(keys, () => keys.record(newest, entry.tagged!.while === undefined ? undefined : entry.user));
  }

  #addChannel(channel: string, slot: Slot): Keys {
    const keys = new Keys(channel, slot, this.limitOf(channel));
    this.#channels.set(channel, keys);
    if (!this.#slots.has(slot)) this.#slots.set(slot, { channels: new Set(), kept: new Set() });
    this.#slots.get(slot)!.channels.add(keys);
    return keys;
  }

  /** Keeps a copy of an entry that its channel does not hold. Returns whether it became the key's value only now. */
  #keep(key: string, entry: EntryReader, isErased = entry.isErased): boolean {
    const { channel, version } = entry;
    const old = this.of(channel)?.kept.get(key);
    if (old !== undefined && (old.version > version || (old.version === version && !this.#erases(old, isErased))))
      return false;
    // memory of its own, because a small part of a shared buffer would hold all of that buffer
    const bytes = Buffer.allocUnsafeSlow(entry.length);
    viewOf(entry).copy(bytes);
    markKept(bytes, 0);
    const copy = this.#reader.read(bytes, 0);
    if (isErased) copy.erase();
    const isNew = this.#record(key, copy);
    const keys = this.of(channel)!;
    this.#unkeep(keys, key);
    const kept = { version, id: messageIdOf(copy), bytes, number: ++this.#lastNumber };
    this.#change(keys, () => keys.keep(keys.newestOf(key)!.key, kept));
    this.#slots.get(keys.slot)!.kept.add(kept);
    return isNew;
  }

  #erases(old: Kept, isErased: boolean): boolean {
    return isErased && !this.read(old).isErased;
  }

  /** Valid until the next call. */
  read({ bytes }: Kept): EntryReader {
    return this.#reader.read(bytes, 0);
  }

  toEntry(kept: Kept): Entry {
    const entry = this.read(this.eraseIfCleared(kept));
    return entry.toEntry(entry.log, entry.channel, '');
  }

  /** Forgets the key with its kept entry. */
  forget(keys: Keys, newest: Newest): void {
    this.#unkeep(keys, newest.key);
    this.#change(keys, () => keys.forget(newest));
    if (keys.isEmpty) this.#removeChannel(keys);
  }

  /** Forgets all keys of the slot, in a time that depends only on its number of channels. */
  forgetSlot(slot: Slot): void {
    for (const keys of this.#slots.get(slot)?.channels ?? []) this.#removeChannel(keys);
  }

  #removeChannel(keys: Keys): void {
    this.#bytes -= keys.bytes;
    this.#reservedBytes -= keys.reservedBytes;
    this.#count -= keys.count;
    this.#channels.delete(keys.channel);
    this.#withBound.delete(keys);
    this.#clearings.delete(keys.channel);
    const { channels } = this.#slots.get(keys.slot)!;
    channels.delete(keys);
    if (channels.size === 0) this.#slots.delete(keys.slot);
  }

  #unkeep(keys: Keys, key: string): void {
    const kept = keys.kept.get(key);
    if (kept === undefined) return;
    this.#change(keys, () => keys.unkeep(key));
    this.#slots.get(keys.slot)!.kept.delete(kept);
  }

  /** Runs the change, and updates the totals over all channels. */
  #change<T>(keys: Keys, change: () => T): T {
    const { bytes, reservedBytes, count } = keys;
    const result = change();
    this.#bytes += keys.bytes - bytes;
    this.#reservedBytes += keys.reservedBytes - reservedBytes;
    this.#count += keys.count - count;
    if (keys.bound.size > 0) this.#withBound.add(keys);
    else this.#withBound.delete(keys);
    return result;
  }

  /** The kept entries of the slot, by rising number. */
  keptIn(slot: Slot): Iterable<Kept> {
    return this.#slots.get(slot)?.kept ?? [];
  }
}

function subjectOf({ channel, user, tagged }: EntryReader): string {
  // no name has a line break
  return tagged!.key === undefined ? `${channel}\n${user}\n${tagged!.replaces}` : `${channel}\n${tagged!.key}`;
}
