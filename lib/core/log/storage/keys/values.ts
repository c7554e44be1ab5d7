/** Finds the entry that holds the value of a key. It is in the key's channel, or is kept (key-store.ts) if retention has removed it. */
import type { Entry } from '../../../../wire/entry/entry.js';
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import { InvariantBroken } from '../../../runtime/errors.js';
import type { Channel } from '../channel.js';
import type { Entries } from '../entries.js';
import type { KeyStore } from './key-store.js';
import type { Keys, Newest } from './keys.js';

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
