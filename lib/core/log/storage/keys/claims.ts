/**
 * A claim is a publish with `ifAbsent`. An owner that is cut off or dies may append a claim that it cannot commit, and the next
 * owner then gives the key to another publisher. If the first claim turns up later, it is beaten.
 */
import type { Entry } from '../../../../wire/entry/entry.js';
import type { Channel } from '../channel.js';
import type { Entries } from '../entries.js';
import type { KeyStore } from './key-store.js';
import { isShown } from './keys.js';
import { entryOfValue, type ValueStore } from './values.js';

/** Whether the entry at `address` is a claim that did not get its key. */
export function isBeatenClaim(entries: Entries, keys: KeyStore, channel: Channel, address: number): boolean {
  if (channel.parts.length === 1 || !entries.at(address).tagged?.ifAbsent) return false;
  const { stamp, version, tagged } = entries.at(address);
  const { log } = entries.partAt(channel, address);
  const hasLaterOwner = channel.parts.some((part) => part.log !== log && part.log.lastStamp >= stamp);
  if (!hasLaterOwner || keys.of(channel.name)?.newestOf(tagged!.key!)?.version === version) return false;
  for (const other of entries.between(channel, stamp, Number.POSITIVE_INFINITY)) {
    const next = entries.at(other);
    if (next.tagged?.key !== tagged!.key || next.isDuplicate || next.version <= version) continue;
    // the claim's own owner may have gone on to replace the value, which has not freed the key
    const isReplacement = next.isOfLog(log.id) && !next.tagged!.ifAbsent && !next.tagged!.hidden && !next.isNull;
    if (isReplacement) continue;
    // if the key's next entry is a claim too, its owner saw no value, and so did not know this one
    return next.tagged!.ifAbsent === true && !next.isOfLog(log.id);
  }
  return false;
}

/**
 * The key's current value, if a claim set it. A later claim stored by another owner replaces it even if it is a duplicate:
 * the later publisher was acknowledged, while the earlier one may have been refused.
 */
export function claimedValueOf(store: ValueStore, channel: string, key: string): Entry | undefined {
  const keys = store.keys.of(channel);
  const newest = keys?.newestOf(key);
  const value = isShown(newest) ? entryOfValue(store, keys!, newest!) : undefined;
  return value?.tagged?.ifAbsent ? value.toEntry(value.log, channel, '') : undefined;
}
