/** The ledger as it is stored, in JSON. Nodes of 1.0.0-rc.3 read it too, and ignore what they do not know. */
import { type PatternPlace, placeAfter } from '../../../wire/position/pattern-position.js';
import { readRecords } from './open-records.js';

/** What only a renewable lease has. `GroupLease` describes the fields. */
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
  readonly leases: readonly SavedLease[];
  /** The number of dead letters. */
  readonly setAside: number;
}

/** The group needs no message up to this place. */
export function acknowledgedUpTo({ upTo, open }: SavedLedger): PatternPlace {
  const [first] = readRecords(open);
  return first === undefined ? upTo : placeAfter(first.stamp - 1);
}
