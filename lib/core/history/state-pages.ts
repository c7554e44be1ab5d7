/**
 * Reads the state of a channel that this node serves, in pages by rising version. A key that is set meanwhile moves to the last
 * page, so a reader that merges pages and live messages by version misses nothing. Like history, pages show only what is committed.
 */
import { lengthOf } from '../../wire/entry-head.js';
import type { LogId } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import type { Channel } from '../channel/channel.js';
import type { Keys, Newest } from '../channel/keys.js';
import type { ChannelStore } from '../channel/store.js';
import type { Entry } from '../types.js';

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
  const clearingBefore = store.keys.clearingBefore(name);
  let bytes = 0;
  for (const newest of keys.newerThan(after)) {
    // a removal only matters to a reader that may still get an older value from the channel
    const isRemoval = newest.length === 0 || newest.stamp < clearingBefore;
    if (isRemoval && newest.stamp <= (channel?.removedStamp ?? Infinity)) continue;
    if (entries.length >= LIMITS.statePageKeys || bytes >= LIMITS.statePageBytes) return { entries, complete: false };
    const entry = committedEntry(store, keys, channel, newest);
    if (entry === null) uncommitted.add(newest.key);
    else if (uncommitted.size > 0) return entries.length > 0 ? { entries, complete: false } : null;
    else {
      entries.push(entry);
      bytes += newest.length;
    }
  }
  // these are older than the rest of the page, so they cannot be on a page that another one follows
  const earlier = store.valuesOf(name, uncommitted, (address) => store.entries.isDelivered(channel!, address));
  const fits = earlier.reduce((sum, entry) => sum + lengthOf(entry), 0) <= LIMITS.statePageBytes;
  if (fits) return { entries: [...earlier, ...entries], complete: true };
  return entries.length > 0 ? { entries, complete: false } : null;
}

function committedEntry(store: ChannelStore, keys: Keys, channel: Channel | undefined, newest: Newest): Entry | null {
  const kept = keys.kept.get(newest.key);
  if (kept?.version === newest.version) return store.keys.toEntry(kept);
  for (const address of store.entries.between(channel!, newest.stamp, newest.stamp)) {
    const entry = store.entryAt(channel!, address);
    const log: LogId = entry.log;
    if (!newest.version.endsWith(log)) continue;
    const value = entry.toEntry(log, keys.channel, '');
    return store.entries.isDelivered(channel!, address) ? value : null;
  }
  return null;
}
