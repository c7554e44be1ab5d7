/**
 * Reads a group as 1.0.0 and its candidates have stored it: as keys of the channel `#source:group:NAME`, with JSON as
 * their values. Its *ledger* has the group's position in the order of a pattern, and the open jobs before that.
 */

import { ByteReader } from '../../../wire/bytes.js';
import type { LogId, Slot } from '../../../wire/ids.js';
import type { Inheritance } from '../../../wire/peer/holds.js';
import { comparePlaces, type PatternPlace } from '../../../wire/position/pattern-position.js';
import type { StampedNote } from '../../log/faults/notes.js';
import { RANKS, slotOfPlace } from '../patterns/items.js';

export interface OldLedger {
  /** All messages up to this place are acknowledged, except those in `open`. */
  readonly upTo: PatternPlace;
  /** Base64 of the numbers (bytes.ts) `(stampDelta rank tries lease)*`. `lease` is an index into `leases`, counted from 1. */
  readonly open: string;
  /** The same for `latest beforeLatest*`: when the open messages that have failed and have no lease are due, in seconds. */
  readonly due?: string;
  readonly leases: readonly (readonly [receipt: string, expiresAt: number, renewal?: { readonly ms: number }])[];
  /** The number of dead letters. */
  readonly setAside: number;
  /** The group is owed nothing up to this stamp. */
  readonly began?: number;
  /** What each `OldRecheck` still has to read, by its key. */
  readonly rechecks?: Readonly<Record<string, { readonly after: PatternPlace; readonly upTo: PatternPlace }>>;
  /** The real ledger, if it has read some channels only up to an earlier place. */
  readonly ahead?: OldLedger & { readonly skipped: readonly (readonly [channel: string, after: PatternPlace])[] };
}

/** A request to hand out the jobs of some logs, although the group has passed them. */
export interface OldRecheck {
  readonly logs: readonly (readonly [slot: Slot, log: LogId, from: number])[];
}

export interface OldGroup {
  readonly ledger: OldLedger;
  /** By key. */
  readonly rechecks: ReadonlyMap<string, OldRecheck>;
  readonly leaseMs: number;
  /** The later places of late entries. */
  readonly placed: readonly StampedNote<'placed'>[];
}

interface OpenRecord extends PatternPlace {
  readonly tries: number;
  readonly dueAt: number;
}

class NumbersReader extends ByteReader {
  all(): number[] {
    const numbers: number[] = [];
    while (!this.atEnd) numbers.push(this.uint());
    return numbers;
  }
}

/** Where the ledger cannot tell which entry of a slot is open, the group is owed all of them. `time` is the cluster's. */
export function inheritanceOf(group: OldGroup, time: number, slotOf: (channel: string) => Slot): Inheritance {
  const { upTo, began = 0, rechecks = {} } = group.ledger.ahead ?? group.ledger;
  const records = openRecordsOf(group, time);
  const jobs = records.flatMap(({ rank, ...job }) => (rank < RANKS.notStored ? [{ slot: rank, ...job }] : []));
  const slots = new Map<Slot, number>();
  const oweSlot = (slot: Slot, from: number): unknown =>
    slots.set(slot, Math.min(Math.max(from, began + 1), slots.get(slot) ?? Number.POSITIVE_INFINITY));
  const unplaced = new Set(records.filter(({ rank }) => rank >= RANKS.late && rank < RANKS.ofAll));
  for (const { slot, ownStamp, laterStamp } of group.placed) {
    const record = records.find((one) => one.stamp === laterStamp && slotOfPlace(one) === slot);
    if (record !== undefined) unplaced.delete(record);
    if (ownStamp > began && (record !== undefined || laterStamp > upTo.stamp))
      jobs.push({ slot, stamp: ownStamp, tries: record?.tries ?? 0, dueAt: record?.dueAt ?? 0 });
  }
  for (const record of unplaced) oweSlot(slotOfPlace(record), 0);
  for (const [key, { logs }] of group.rechecks) {
    const left = rechecks[key];
    const isFinished = left !== undefined && comparePlaces(left.after, left.upTo) >= 0;
    for (const [slot, , from] of isFinished ? [] : logs) oweSlot(slot, Math.max(from, left?.after.stamp ?? 0));
  }
  const channels = (group.ledger.ahead?.skipped ?? []).map(([name, { stamp, rank }]) => {
    return { name, from: slotOf(name) > rank ? stamp : stamp + 1 };
  });
  return {
    stamp: upTo.stamp,
    rank: upTo.rank,
    slots: [...slots].map(([slot, from]) => ({ slot, from })),
    channels,
    jobs,
  };
}

/** Whether a gap was handed out, and not acknowledged. */
export function hasOpenGap(group: OldGroup): boolean {
  return openRecordsOf(group, 0).some(
    ({ rank }) => rank >= RANKS.ofAll || (rank >= RANKS.notStored && rank < RANKS.late),
  );
}

/** A leased job is due when its lease would end, because its worker may still be running it. */
function openRecordsOf({ ledger, leaseMs }: OldGroup, time: number): OpenRecord[] {
  const { open, due = '', leases } = ledger.ahead ?? ledger;
  const [numbers, [latest = 0, ...beforeLatest]] = [numbersOf(open), numbersOf(due)];
  const records: OpenRecord[] = [];
  for (let at = 0, stamp = 0, failed = 0; at < numbers.length; at += 4) {
    const [delta, rank, tries, leaseIndex] = numbers.slice(at, at + 4) as [number, number, number, number];
    const lease = leases[leaseIndex - 1];
    stamp += delta;
    let dueAt = 0;
    if (lease !== undefined) dueAt = Math.ceil(Math.min(lease[1], time + (lease[2]?.ms ?? leaseMs)));
    else if (tries > 0) dueAt = 1_000 * (latest - (beforeLatest[failed++] ?? latest));
    records.push({ stamp, rank, tries, dueAt });
  }
  return records;
}

function numbersOf(base64: string): number[] {
  return new NumbersReader(Buffer.from(base64, 'base64')).all();
}
