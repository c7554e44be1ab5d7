/**
 * Reads the state of a channel that this node serves, in pages by rising version. A key that is set meanwhile moves to the last
 * page, so a reader that merges pages and live messages by version misses nothing. Like history, pages show only what is committed.
 */

import { LIMITS } from '../../../base/limits.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { lengthOf } from '../../../wire/entry/entry-head.js';
import type { Channel } from '../../log/storage/channel.js';
import { isInternalName, isShown, type Keys, type Newest } from '../../log/storage/keys/keys.js';
import { addressOfValue, findValues } from '../../log/storage/keys/values.js';
import type { ChannelStore } from '../../log/storage/store.js';

/** Null if the reader has to ask again. `after`: the version of the last entry that it has; '' for the first page. */
export function statePage(
  store: ChannelStore,
  name: string,
  after: string,
): { readonly entries: readonly Entry[]; readonly complete: boolean } | null {
  const keys = store.keys.of(name);
  if (keys === undefined) return { entries: [], complete: true };
  const channel = store.channel(name);
  const entries: Entry[] = [];
  const uncommitted = new Set<string>();
  let bytes = 0;
  for (const newest of keys.newerThan(after)) {
    // a removal only matters to a reader that may still get an older value from the channel
    const isOutOfHistory = newest.stamp <= (channel?.removedStamp ?? Infinity);
    if (!isShown(newest) && (isOutOfHistory || isInternalName(newest.key))) continue;
    if (entries.length >= LIMITS.statePageKeys || bytes >= LIMITS.statePageBytes) return { entries, complete: false };
    const entry = committedEntry(store, keys, channel, newest);
    if (entry === null) uncommitted.add(newest.key);
    // the page ends before an uncommitted value, or the reader would continue after its version and miss it
    else if (uncommitted.size > 0) return entries.length > 0 ? { entries, complete: false } : null;
    else {
      entries.push(entry);
      bytes += newest.length;
    }
  }
  // keys with an uncommitted value show their previous value. That breaks the order of versions, so only the last page may do it
  const earlier = findValues(store, name, uncommitted, (address) => store.entries.isDelivered(channel!, address));
  const fits = earlier.reduce((sum, entry) => sum + lengthOf(entry), 0) <= LIMITS.statePageBytes;
  if (fits || earlier.length === 1) return { entries: [...earlier, ...entries], complete: true };
  return entries.length > 0 ? { entries, complete: false } : null;
}

function committedEntry(store: ChannelStore, keys: Keys, channel: Channel | undefined, newest: Newest): Entry | null {
  const address = addressOfValue(store, keys, newest);
  if (address === undefined) return store.keys.toEntry(keys.kept.get(newest.key)!);
  if (!store.entries.isDelivered(channel!, address)) return null;
  const entry = store.entries.at(address);
  return entry.toEntry(entry.log, keys.channel, '');
}
