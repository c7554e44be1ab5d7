/** The ledger as it is stored, in JSON. */
import type { LogId, Slot } from '../../../wire/ids.js';
import { comparePlaces, type PatternPlace, placeAfter } from '../../../wire/position/pattern-position.js';
import { readRecords } from './open-records.js';

/** The extra fields of a renewable lease, which `GroupLease` describes. */
export interface SavedRenewal {
  readonly ms: number;
  readonly id?: string | undefined;
  readonly indexes?: readonly number[] | undefined;
}

export type SavedLease = readonly [receipt: string, expiresAt: number, renewal?: SavedRenewal];

export interface SavedLedger {
  /** All messages up to this place are acknowledged, except those in `open`. */
  readonly upTo: PatternPlace;
  /** See open-records.ts. */
  readonly open: string;
  /** When the open messages that have failed and have no lease are due, in their order. See open-records.ts. */
  readonly due?: string | undefined;
  readonly leases: readonly SavedLease[];
  /** The number of dead letters. */
  readonly setAside: number;
  /** The group is owed nothing up to this stamp. Old ledgers lack it. */
  readonly began?: number | undefined;
  /** What each `Recheck` still has to read, by its key. */
  readonly rechecks?: Readonly<Record<string, PlaceRange>> | undefined;
  /**
   * The real ledger, if it has skipped messages of deferred channels (deep-channels.ts). The fields above
   * then give a position before all open and skipped messages.
   */
  readonly ahead?: SavedLedger & { readonly skipped: readonly ChannelCursor[] };
}

/** A deferred channel, and the place up to which the ledger has read it. */
export type ChannelCursor = readonly [channel: string, after: PatternPlace];

/** A request to hand out the jobs of some logs, even if the group has passed them. Each log counts from its own stamp. */
export interface Recheck {
  readonly upTo: number;
  readonly logs: readonly (readonly [slot: Slot, log: LogId, from: number])[];
}

export interface PlaceRange {
  readonly after: PatternPlace;
  readonly upTo: PatternPlace;
}

export function emptyLedger(upTo: PatternPlace): SavedLedger {
  return { upTo, open: '', leases: [], setAside: 0, began: upTo.stamp };
}

/** What a recheck has to read of a group that has got to `upTo`. */
export function rangeOf(recheck: Recheck, { began = 0, upTo }: Pick<SavedLedger, 'began' | 'upTo'>): PlaceRange {
  const from = Math.min(...recheck.logs.map(([, , stamp]) => stamp));
  // a read after the stamp 0 would begin now
  return { after: placeAfter(Math.max(1, began, from - 1)), upTo: earlierPlace(placeAfter(recheck.upTo), upTo) };
}

export function isEmptyRange({ after, upTo }: PlaceRange): boolean {
  return comparePlaces(after, upTo) >= 0;
}

/** Returns only the place, without the other fields of a position or an item. */
export function earlierPlace(a: PatternPlace, b: PatternPlace): PatternPlace {
  const { stamp, rank } = comparePlaces(a, b) < 0 ? a : b;
  return { stamp, rank };
}

export function withSkipped(ledger: SavedLedger, skipped: readonly ChannelCursor[]): SavedLedger {
  if (skipped.length === 0) return ledger;
  const [upTo] = [acknowledgedUpTo(ledger), ...skipped.map(([, after]) => after)].sort(comparePlaces);
  return { upTo: upTo!, open: '', leases: [], setAside: ledger.setAside, ahead: { ...ledger, skipped } };
}

/** The group needs no message up to this place. */
export function acknowledgedUpTo({ upTo, open }: SavedLedger): PatternPlace {
  const [first] = readRecords(open);
  return first === undefined ? upTo : placeAfter(first.stamp - 1);
}
