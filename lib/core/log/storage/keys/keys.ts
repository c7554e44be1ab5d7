/**
 * The keys of one channel. A keyed message is an entry like any other, and the one with the highest version is the key's value, so
 * nodes agree in whatever order entries reach them. Data `null` removes the key. docs/design/keys.md has the whole design.
 */

import { type DeletionTarget, targetOf } from '../../../../wire/entry/deletion.js';
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import type { Slot } from '../../../../wire/ids.js';
import { assert } from '../../../runtime/errors.js';
import { SortedList } from '../../../runtime/memory/sorted-list.js';
import type { KeyLimits } from '../../options.js';

/** Heap bytes of a key without its name, and of a channel that has keys, with their places in the maps. */
export const KEY_BYTES = 500;
export const KEYED_CHANNEL_BYTES = 600;

/** Up to this many kept entries are searched one by one for an id. */
const UNINDEXED_MAX = 1_000;
/** Up to this many keys are sorted whenever they are read. */
const UNSORTED_MAX = 200;

/** The newest entry of a key, which may still be in its channel or exist only as a `Kept` copy. */
export interface Newest {
  readonly key: string;
  readonly version: string;
  readonly stamp: number;
  /** The sender of the entry; '' for the app. */
  readonly user: string;
  /** The length of the entry; 0 if it removes the key. */
  readonly length: number;
  /** The user, if the value lasts only while that user is present. */
  readonly boundTo: string | undefined;
  /** Readers see the key as removed, because presence has lost track of the user to whom it is bound. */
  readonly isHidden: boolean;
  /** The entry's field of this name, if it settles a dispute (settlements.ts). */
  readonly settles: string | undefined;
}

/** The newest of a key's entries that retention has removed from the channel. */
export interface Kept {
  readonly keys: Keys;
  readonly key: string;
  readonly version: string;
  /** The id by which the value is deleted. */
  readonly id: string;
  readonly bytes: Buffer;
  /** Counts the entries that this node has kept, so that a peer is sent only those after the last one that it got. */
  readonly number: number;
  /** The hash that stands for the key in a slot summary (slot-summary.ts). */
  readonly summaryName: number;
}

const NONE_BOUND: ReadonlySet<Newest> = new Set();

/**
 * The name under which an entry is kept when retention removes it: its key. The deletion of a message is kept too, like a removed
 * key, because the message may be a value that only other nodes have. Undefined for all other entries.
 */
export function keptNameOf(entry: EntryReader): string | undefined {
  const target = entry.isDeletion ? targetOf(entry) : undefined;
  return typeof target === 'string' ? nameOfDeletion(target) : entry.tagged?.key;
}

export function nameOfDeletion(target: DeletionTarget): string {
  // no key has a line break
  return `\n${target}`;
}

/** The name under which a value is kept while a kept settlement wrongly overrides it (settlements.ts). */
export function nameOfOverridden(key: string): string {
  // no target begins with a line break
  return `\n\n${key}`;
}

/** Whether the name is that of a kept deletion or of an overridden value. Readers see neither. */
export function isInternalName(name: string): boolean {
  return name.startsWith(nameOfDeletion(''));
}

/** Readers see a value for the key. */
export function isShown(newest: Newest | undefined): boolean {
  return newest !== undefined && newest.length > 0 && !newest.isHidden;
}

/** The most memory that a kept entry takes: that is if its channel has no other key. */
export function bytesOfKept({ key, bytes }: Kept): number {
  return KEYED_CHANNEL_BYTES + KEY_BYTES + key.length + bytes.length;
}

/** By how much `reservedBytes` grows if the key gets a value of this length. `keys`: of its channel. */
export function growthOf(keys: Keys | undefined, key: string, length: number): number {
  const ofChannel = (keys?.reservedBytes ?? 0) > 0 ? 0 : KEYED_CHANNEL_BYTES;
  return ofChannel + bytesOfValue({ key, length }) - bytesOfValue(keys?.newestOf(key));
}

export function bytesOfValue(newest: Pick<Newest, 'key' | 'length'> | undefined): number {
  return newest === undefined || newest.length === 0 ? 0 : KEY_BYTES + newest.key.length + newest.length;
}

export class Keys {
  readonly channel: string;
  readonly slot: Slot;
  readonly limits: KeyLimits;
  /** Invariant: each of these keys is in `#newest` too, with the same version or a higher one. */
  readonly #kept = new Map<string, Kept>();
  /** The keys of kept entries, by their id. Different users may use the same id. Null until the channel has many. */
  #keptById: Map<string, string | Set<string>> | null = null;
  readonly #newest = new Map<string, Newest>();
  /** Null until the channel has many keys. */
  #sorted: SortedList<Newest> | null = null;
  /** Null until it is needed, because there may be very many channels with one key. */
  #bound: Set<Newest> | null = null;
  /** Invariant: the number of entries in `#newest` for which `isShown` is true. */
  #count = 0;
  #bytes = 0;
  #valueBytes = 0;
  #oldestVersion: string | null = null;

  constructor(channel: string, slot: Slot, limits: KeyLimits) {
    this.channel = channel;
    this.slot = slot;
    this.limits = limits;
  }

  /** Number of keys that have a value. */
  get count(): number {
    return this.#count;
  }

  get isEmpty(): boolean {
    return this.#newest.size === 0;
  }

  /** Memory that the keys take besides the entries in the channel. */
  get bytes(): number {
    return this.isEmpty ? 0 : KEYED_CHANNEL_BYTES + this.#bytes;
  }

  /** Memory that the values take once all of them are kept. Removed keys do not count, because they can be forgotten. */
  get reservedBytes(): number {
    return this.#valueBytes === 0 ? 0 : KEYED_CHANNEL_BYTES + this.#valueBytes;
  }

  /** The values that last only while their user is present. */
  get bound(): ReadonlySet<Newest> {
    return this.#bound ?? NONE_BOUND;
  }

  /** No value has a lower version; null if there is none. Only `forgetOldestVersion` lets it rise. */
  get oldestVersion(): string | null {
    return this.#oldestVersion;
  }

  /** The caller must then pass the version of the oldest value to `lowerOldestVersion`. */
  forgetOldestVersion(): void {
    this.#oldestVersion = null;
  }

  lowerOldestVersion(version: string): void {
    if (this.#oldestVersion === null || version < this.#oldestVersion) this.#oldestVersion = version;
  }

  get kept(): ReadonlyMap<string, Kept> {
    return this.#kept;
  }

  keep(kept: Kept): void {
    assert(!this.#kept.has(kept.key), 'a key has at most one kept entry');
    this.#kept.set(kept.key, kept);
    this.#bytes += kept.bytes.length;
    if (this.#keptById !== null) this.#index(kept);
    else if (this.#kept.size > UNINDEXED_MAX) for (const other of this.#kept.values()) this.#index(other);
  }

  #index({ id, key }: Kept): void {
    this.#keptById ??= new Map();
    const known = this.#keptById.get(id);
    if (known === undefined) this.#keptById.set(id, key);
    else if (typeof known === 'string') this.#keptById.set(id, new Set([known]).add(key));
    else known.add(key);
  }

  unkeep({ key, id, bytes }: Kept): void {
    this.#kept.delete(key);
    this.#bytes -= bytes.length;
    const known = this.#keptById?.get(id);
    if (typeof known === 'object' && known.size > 1) known.delete(key);
    else this.#keptById?.delete(id);
  }

  keptWithId(id: string): readonly Kept[] {
    if (this.#keptById === null) return [...this.#kept.values()].filter((kept) => kept.id === id);
    const known = this.#keptById.get(id) ?? [];
    return (typeof known === 'string' ? [known] : [...known]).map((key) => this.#kept.get(key)!);
  }

  newestOf(key: string): Newest | undefined {
    return this.#newest.get(key);
  }

  /**
   * Memory that is freed when this entry leaves its channel, besides the entry itself: the older value that is still kept, and the
   * key itself if the entry removes it.
   */
  evictableBytesOf({ key, version, length }: Newest): number {
    const kept = this.#kept.get(key);
    if (kept?.version === version) return 0;
    return (kept?.bytes.length ?? 0) + (length === 0 ? KEY_BYTES + key.length : 0);
  }

  allNewest(): Iterable<Newest> {
    return this.#newest.values();
  }

  /** Returns false if the key has a newer entry. */
  record(entry: Newest): boolean {
    const { key, version, length } = entry;
    const old = this.#newest.get(key);
    if (old !== undefined) {
      // the same entry comes again without its data if it was deleted
      const erasesOld = old.version === version && length === 0 && old.length > 0;
      if (old.version >= version && !erasesOld) return false;
      this.#release(old);
    } else this.#bytes += KEY_BYTES + key.length;
    this.#newest.set(key, entry);
    if (this.#sorted !== null) this.#sorted.add(entry);
    else if (this.#newest.size > UNSORTED_MAX) this.#sorted = new SortedList(byVersion, this.#newest.values());
    this.#valueBytes += bytesOfValue(entry);
    if (isShown(entry)) this.#count++;
    if (length > 0) this.lowerOldestVersion(version);
    if (length > 0 && entry.boundTo !== undefined) this.#bound = (this.#bound ?? new Set<Newest>()).add(entry);
    return true;
  }

  forget(entry: Newest): void {
    this.#newest.delete(entry.key);
    this.#bytes -= KEY_BYTES + entry.key.length;
    this.#release(entry);
  }

  #release(entry: Newest): void {
    this.#sorted?.delete(entry);
    this.#bound?.delete(entry);
    if (this.#bound?.size === 0) this.#bound = null;
    this.#valueBytes -= bytesOfValue(entry);
    if (isShown(entry)) this.#count--;
    assert(this.#count >= 0 && this.#valueBytes >= 0, 'the value of a key is released only once');
  }

  /** The newest entries of the keys that have a higher version than `after`, by rising version. */
  newerThan(after: string): Iterable<Newest> {
    const isNewer = ({ version }: Newest): boolean => version > after;
    return this.#sorted?.from(isNewer) ?? [...this.#newest.values()].filter(isNewer).sort(byVersion);
  }
}

/** Only a faulty peer or backup gives two keys the same version. */
function byVersion(a: Newest, b: Newest): number {
  if (a.version !== b.version) return a.version < b.version ? -1 : 1;
  if (a.key !== b.key) return a.key < b.key ? -1 : 1;
  return 0;
}
