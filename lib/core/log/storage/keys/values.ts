/** Finds the entry that holds the value of a key. It is in the key's channel, or is kept (key-store.ts) if retention has removed it. */
import type { Entry } from '../../../../wire/entry/entry.js';
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import { InvariantBroken } from '../../../runtime/errors.js';
import type { Channel } from '../channel.js';
import type { Entries } from '../entries.js';
import type { KeyStore } from './key-store.js';
import { type Keys, type Newest, nameOfOverridden } from './keys.js';
import { type RankedWrite, writeOf } from './settlements.js';

/** The parts of a `ChannelStore` that hold values. */
export interface ValueStore {
  readonly entries: Entries;
  readonly keys: KeyStore;
  channel(name: string): Channel | undefined;
}

/** The address of a key's newest entry; undefined if that entry is kept. */
export function addressOfValue(store: ValueStore, keys: Keys, { key, version, stamp }: Newest): number | undefined {
  if (keys.kept.get(key)?.version === version) return undefined;
  for (const address of store.entries.between(store.channel(keys.channel)!, stamp, stamp))
    if (store.entries.at(address).version === version) return address;
  throw new InvariantBroken(`the value of a key in ${keys.channel} is neither held nor kept`);
}

/** A key's newest entry; valid until the next entry is read. */
export function entryOfValue(store: ValueStore, keys: Keys, newest: Newest): EntryReader {
  const address = addressOfValue(store, keys, newest);
  return address === undefined ? store.keys.read(keys.kept.get(newest.key)!) : store.entries.at(address);
}

/** A write whose entry can be read until the store changes. */
export interface StoredWrite extends RankedWrite {
  read(): EntryReader;
}

export function heldWrite({ entries }: ValueStore, address: number): StoredWrite {
  return { ...writeOf(entries.at(address)), read: () => entries.at(address) };
}

/** All entries of the key that are not duplicates. It scans the whole channel, so it is for rare cases. */
export function writesOfKey(store: ValueStore, name: string, key: string): StoredWrite[] {
  const writes: StoredWrite[] = [];
  const channel = store.channel(name);
  for (let i = 0; channel !== undefined && i < channel.length; i++) {
    const address = channel.at(i)!;
    const entry = store.entries.at(address);
    if (entry.tagged?.key === key && !entry.isDuplicate && !channel.isCleared(entry))
      writes.push(heldWrite(store, address));
  }
  for (const keptName of [key, nameOfOverridden(key)]) {
    const kept = store.keys.of(name)?.kept.get(keptName);
    if (kept !== undefined) writes.push({ ...writeOf(store.keys.read(kept)), read: () => store.keys.read(kept) });
  }
  return writes;
}

/**
 * The newest entry of each of these keys, leaving out duplicates and the entries in the channel that fail the test `includes`.
 * It scans the whole channel, so it is for rare cases.
 */
export function findValues(
  store: ValueStore,
  name: string,
  keys: ReadonlySet<string>,
  includes: (address: number) => boolean = () => true,
): Entry[] {
  const channel = store.channel(name);
  const newest = new Map<string, { readonly version: string; readonly address: number }>();
  for (let i = 0; channel !== undefined && i < channel.length; i++) {
    const address = channel.at(i)!;
    const entry = store.entries.at(address);
    const key = entry.tagged?.key;
    if (key === undefined || !keys.has(key)) continue;
    if (entry.isDuplicate || channel.isCleared(entry)) continue;
    const { version } = entry;
    if (version > (newest.get(key)?.version ?? '') && includes(address)) newest.set(key, { version, address });
  }
  return [...keys].flatMap((key) => {
    const kept = store.keys.of(name)?.kept.get(key);
    const held = newest.get(key);
    if (kept !== undefined && kept.version > (held?.version ?? '')) return store.keys.toEntry(kept);
    if (held === undefined) return [];
    const entry = store.entries.at(held.address);
    return entry.toEntry(entry.log, name, '');
  });
}
