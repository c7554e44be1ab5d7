/**
 * A settlement is the entry with which an owner ends a dispute. Its version must exceed that of every duplicate, so it
 * can also exceed that of a newer write which only absent nodes have. Its field `settles` lets nodes recognise such a
 * write when it arrives, and the owner then settles again. See docs/design/keys.md.
 *
 * The field consists of words that are separated by spaces, with numbers in base 36:
 *
 * 1. The rank, which is the version that the winner would have if there had been no dispute.
 * 2. A stamp. The owner had seen all entries up to it, in the logs that are not listed.
 * 3. For each listed log, its name followed by the number of the last entry that the owner had seen.
 */
import { stampOfVersion } from '../../../../wire/entry/entry-head.js';
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import type { LogId } from '../../../../wire/ids.js';
import type { SlotState } from '../slot.js';

const LOG_CHARS = 8;
/** With the rank and the stamp, this many logs always fit into the 255 bytes of a tagged field. */
const LISTED_LOGS_MAX = 13;

/** An entry that sets a key or edits a message. */
export interface RankedWrite extends Pick<EntryReader, 'version' | 'log' | 's' | 'stamp'> {
  readonly settles: string | undefined;
}

export function writeOf({ version, log, s, stamp, tagged }: EntryReader): RankedWrite {
  return { version, log, s, stamp, settles: tagged?.settles };
}

export function rankOf({ version, settles }: Pick<RankedWrite, 'version' | 'settles'>): string {
  return settles?.split(' ', 1)[0] ?? version;
}

export function withRank(settles: string, rank: string): string {
  return [rank, ...settles.split(' ').slice(1)].join(' ');
}

/** The field `settles` for a winner of this rank, which was chosen from `writes`. */
export function formatSettles(rank: string, slot: SlotState, writes: readonly RankedWrite[]): string {
  const seen = new Map<LogId, { readonly end: number; readonly stamp: number }>(slot.forgottenLogs);
  // a log of which this node has never held an entry has no stamps
  for (const { id, end, lastStamp } of slot.logs)
    if (end > 0) seen.set(id, { end, stamp: lastStamp || slot.lastStamp });
  // a kept value arrives before its log
  for (const { log, s, stamp } of writes) if (s > (seen.get(log)?.end ?? 0)) seen.set(log, { end: s, stamp });
  const newestFirst = [...seen].sort(([, a], [, b]) => b.stamp - a.stamp);
  const unlistedUpTo = Math.max(slot.unlistedUpTo, newestFirst[LISTED_LOGS_MAX]?.[1].stamp ?? 0);
  // entries from before the winner lose anyway, so their logs are listed only to exempt them from `unlistedUpTo`
  const listedFrom = unlistedUpTo < stampOfVersion(rank) ? stampOfVersion(rank) : 0;
  const listed = newestFirst.slice(0, LISTED_LOGS_MAX).filter(([, { stamp }]) => stamp >= listedFrom);
  return [rank, unlistedUpTo.toString(36), ...listed.map(([log, { end }]) => log + end.toString(36))].join(' ');
}

/** Whether it is a settlement whose owner missed a clearing. That deleted the winner, and may have freed a duplicate's id. */
export function missesClearing({ settles }: Pick<RankedWrite, 'settles'>, clearedStamp: number): boolean {
  return settles !== undefined && stampOfVersion(settles) < clearedStamp;
}

/** Whether `later` is a settlement whose owner knew the write, and found that it was older or a duplicate. */
function hasRejected(later: RankedWrite, write: RankedWrite, clearedStamp: number): boolean {
  if (later.settles === undefined || later.version <= write.version || missesClearing(later, clearedStamp))
    return false;
  const [, unlistedUpTo = '', ...logs] = later.settles.split(' ');
  const end = logs.find((word) => word.startsWith(write.log))?.slice(LOG_CHARS);
  return end === undefined ? write.stamp <= Number.parseInt(unlistedUpTo, 36) : write.s <= Number.parseInt(end, 36);
}

/** Whether the write should win, although `later` has the higher version. */
export function isWronglyOverridden(write: RankedWrite, later: RankedWrite, clearedStamp: number): boolean {
  return rankOf(write) > rankOf(later) && !hasRejected(later, write, clearedStamp);
}

/** The write that should win. Unless there are settlements among them, it is the one with the highest version. */
export function winnerOf<T extends RankedWrite>(writes: readonly T[], clearedStamp: number): T | undefined {
  const settlements = writes.filter(({ settles }) => settles !== undefined);
  let winner: T | undefined;
  for (const write of writes) {
    if (missesClearing(write, clearedStamp) || (winner !== undefined && !outranks(write, winner))) continue;
    if (!settlements.some((later) => hasRejected(later, write, clearedStamp))) winner = write;
  }
  return winner;
}

export function outranks(a: RankedWrite, b: RankedWrite): boolean {
  return rankOf(a) === rankOf(b) ? a.version > b.version : rankOf(a) > rankOf(b);
}
