/**
 * The ledger of a group that was created in a node's lone period (log/storage/lone-period.ts). If the node merges with a
 * cluster that has the group too, that cluster's ledger continues, and this one says which messages it must skip.
 */
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import { comparePlaces, type PatternPlace } from '../../../wire/position/pattern-position.js';
import { isLoneLog } from '../../log/storage/lone-period.js';
import { readRecords } from './open-records.js';
import type { SavedLedger } from './saved-ledger.js';

export interface LoneLedger {
  readonly ledger: SavedLedger;
  /** The place at which the group began. */
  readonly after: PatternPlace;
  /** `LonePeriod.logSeed`. */
  readonly logSeed: string;
}

export type IsFinished = (entry: EntryReader, channel: string) => boolean;

/** Recognises the messages that the lone node stored, and that its workers have finished. */
export function finishedIn({ ledger, after, logSeed }: LoneLedger): IsFinished {
  const { upTo, open } = ledger.ahead ?? ledger;
  const cursors = new Map(ledger.ahead?.skipped);
  const unfinished = new Set([...readRecords(open)].map(({ stamp, rank }) => `${stamp} ${rank}`));
  return (entry, channel) => {
    const { stamp, slot: rank } = entry;
    if (stamp <= after.stamp || comparePlaces({ stamp, rank }, cursors.get(channel) ?? upTo) > 0) return false;
    return isLoneLog(entry.log, rank, logSeed) && !unfinished.has(`${stamp} ${rank}`);
  };
}
