/**
 * The keys of one channel. A keyed message is an entry like any other, and the one with the highest version is the key's value, so
 * nodes agree in whatever order entries reach them. Data `null` removes the key. docs/design/keys.md has the whole design.
 */
import type { Slot } from '../../wire/ids.js';
import { SortedList } from '../memory/sorted-list.js';

/** Heap bytes of a key without its name, and of a channel that has keys, with their places in the maps. */
const KEY_BYTES = 500;
const CHANNEL_BYTES = 600;

/** Up to this many kept entries are searched one by one for an id. */
const UNINDEXED_MAX = 1_000;
/** Up to this many keys are sorted whenever they are read. */
const UNSORTED_MAX = 200;

/** The newest entry of a key, which may still be in its channel or only be kept. */
export interface Newest {
  readonly key: string;
  readonly version: string;
  readonly stamp: number;
  /** The length of the entry; 0 if it removes the key. */
  readonly length: number;
}

/** The newest of a key's entries that retention has removed from the channel. */
export interface Kept {
  readonly version: string;
  readonly id: string;
  readonly bytes: Buffer;
  /** Counts the entries that this node has kept, so that a peer is sent only those after the last one that it got. */
  readonly number: number;
}

const NO_REMOVALS: ReadonlySet<Newest> = new Set();
const NONE_BOUND: ReadonlyMap<string, string> = new Map();

/** Memory that a new key takes besides its entry. `keys`: of its channel. */
export function bytesOfNewKey(key: string, keys: Keys | undefined): number {
  return KEY_BYTES + key.length + (keys?.isEmpty === false ? 0 : CHANNEL_BYTES);
}

export class Keys {
  readonly channel: string;
  readonly slot: Slot;
  /** How many keys may have a value. */
  readonly limit: number;
  readonly #kept = new Map<string, Kept>();
  /** The keys of kept entries, by their id. Different users may use the same id. Null until the channel has many. */
  #keptById: Map<string, string | Set<string>> | null = null;
  readonly #newest = new Map<string, Newest>();
  /** Null until the channel has many keys. */
  #sorted: SortedList<Newest> | null = null;
  /** Null until they are needed, because there may be very many channels with one key. */
  #removed: Set<Newest> | null = null;
  #bound: Map<string, string> | null = null;
  #heapBytes = 0;
  #keptBytes = 0;
  #valueBytes = 0;

  constructor(channel: string, slot: Slot, limit: number) {
    this.channel = channel;
    this.slot = slot;
    this.limit = limit;
  }

  /** Number of keys that have a value. */
  get count(): number {
    return this.#newest.size - this.removed.size;
  }

  get isEmpty(): boolean {
    return this.#newest.size === 0;
  }

  /** Memory that the keys take besides the entries in the channel. */
  get bytes(): number {
    return this.#heapBytes + this.#keptBytes;
  }

  /** The same once all their values are kept. */
  get reservedBytes(): number {
    return this.#heapBytes + this.#valueBytes;
  }

  /** Keys without a value, in the order in which they lost it. */
  get removed(): ReadonlySet<Newest> {
    return this.#removed ?? NO_REMOVALS;
  }

  /** For each value that lasts only while its user is there: that user. */
  get bound(): ReadonlyMap<string, string> {
    return this.#bound ?? NONE_BOUND;
  }

  get kept(): ReadonlyMap<string, Kept> {
    return this.#kept;
  }

  /** The key must have no kept entry. */
  keep(key: string, kept: Kept): void {
    this.#kept.set(key, kept);
    this.#keptBytes += kept.bytes.length;
    if (this.#keptById !== null) this.#index(key, kept);
    else if (this.#kept.size > UNINDEXED_MAX) for (const [other, ofOther] of this.#kept) this.#index(other, ofOther);
  }

  #index(key: string, { id }: Kept): void {
    this.#keptById ??= new Map();
    const known = this.#keptById.get(id);
    this.#keptById.set(id, known === undefined ? key : (typeof known === 'string' ? new Set([known]) : known).add(key));
  }

  unkeep(key: string): void {
    const { id, bytes } = this.#kept.get(key)!;
    this.#kept.delete(key);
    this.#keptBytes -= bytes.length;
    const known = this.#keptById?.get(id);
    if (typeof known === 'object' && known.size > 1) known.delete(key);
    else this.#keptById?.delete(id);
  }

  /** The keys whose kept entry has this id. */
  keptWithId(id: string): readonly string[] {
    if (this.#keptById === null) return [...this.#kept].filter(([, kept]) => kept.id === id).map(([key]) => key);
    const known = this.#keptById.get(id) ?? [];
    return typeof known === 'string' ? [known] : [...known];
  }

  newestOf(key: string): Newest | undefined {
    return this.#newest.get(key);
  }

  /** Returns false if the key has a newer entry. `boundTo`: see `bound`. */
  record(entry: Newest, boundTo: string | undefined): boolean {
    const { key, version, length } = entry;
    const old = this.#newest.get(key);
    if (old !== undefined) {
      // the same entry comes again without its data if it was deleted
      if (old.version > version || (old.version === version && (length > 0 || old.length === 0))) return false;
      this.#release(old);
    } else this.#heapBytes += bytesOfNewKey(key, this);
    this.#newest.set(key, entry);
    if (this.#sorted !== null) this.#sorted.add(entry);
    else if (this.#newest.size > UNSORTED_MAX) this.#sorted = new SortedList(byVersion, this.#newest.values());
    this.#valueBytes += length;
    if (length === 0) this.#removed = (this.#removed ?? new Set<Newest>()).add(entry);
    else if (boundTo !== undefined) this.#bound = (this.#bound ?? new Map<string, string>()).set(key, boundTo);
    return true;
  }

  forget(entry: Newest): void {
    this.#newest.delete(entry.key);
    this.#heapBytes -= bytesOfNewKey(entry.key, this);
    this.#release(entry);
  }

  #release(entry: Newest): void {
    this.#sorted?.delete(entry);
    this.#removed?.delete(entry);
    if (this.#bound?.delete(entry.key) && this.#bound.size === 0) this.#bound = null;
    this.#valueBytes -= entry.length;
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
  return a.key === b.key ? 0 : a.key < b.key ? -1 : 1;
}
