/**
 * Chooses the stamps of new entries. During a partition, a slot has two owners that cannot see each other's stamps.
 * Their entries must still merge in the order of time, and must not share a stamp, because a pattern's position could
 * not tell them apart. See "One order" in docs/design/channels.md.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import { hashText } from '../../cluster/membership/hash.js';
import type { Table } from '../../cluster/table/table.js';
import type { ChannelsPorts } from '../ports.js';
import type { ClosedStamps } from './closed-stamps.js';
import type { SlotState } from './slot.js';

/** Clocks of nodes differ by up to this much (cluster/clock.ts). A stamp that is further ahead comes from a wrong clock. */
export const CLOCKS_DIFFER_MS = 1_000;
/** Stamps in the future advance at this fraction of real time, so that the cluster's clock catches up with them. */
const SLOW_RATE = 1 / 8;

/** New stamps must exceed both the last stamp of their slot and the floor of the closed stamps. */
type StampBound = SlotState | ClosedStamps;

const timeOf = (stamp: number): number => Math.floor(stamp / STAMPS_PER_MS);
const fractionOf = (id: NodeId): number => (hashText(id, 0) >>> 0) / 2 ** 32;

export class StampClock {
  readonly #closed: ClosedStamps;
  readonly #ports: Pick<ChannelsPorts, 'timeAt'>;
  /** Each bound that has been in the future has a slow clock, which shows `origin + now * SLOW_RATE`. */
  readonly #origins = new Map<StampBound, number>();
  /** Where this node's stamps begin within a millisecond. */
  #offset = 0;
  #failed: readonly NodeId[] = [];
  /** A failed member has left the table, and may still be writing behind a partition. */
  #hasForgotten = false;
  /** This node's index among the members, and their number. */
  #turn = { index: 0, count: 1 };

  constructor(closed: ClosedStamps, ports: Pick<ChannelsPorts, 'timeAt'>) {
    this.#closed = closed;
    this.#ports = ports;
  }

  /**
   * A failed member may still be writing, and may have noticed nothing. The first share of a millisecond is left to such
   * members. Sides that have forgotten each other both use that share, each node at an offset that follows from its id.
   */
  onTable({ members }: Table, self: NodeId): void {
    const ids = new Set(members.map(({ id }) => id));
    this.#hasForgotten ||= this.#failed.some((id) => !ids.has(id));
    this.#failed = members.flatMap(({ id, live }) => (live ? [] : id));
    const index = members.findIndex(({ id }) => id === self);
    const ownPart = this.#hasForgotten ? fractionOf(self) / 2 : 0;
    const share = this.#failed.length === 0 ? ownPart : 1 + index;
    this.#offset = Math.floor((share * STAMPS_PER_MS) / (members.length + 1));
    if (index >= 0) this.#turn = { index, count: members.length };
  }

  /**
   * Takes the stamp of a late entry's later place. After a partition, both sides place entries of the same slot at the
   * same time, and often count on from the same closed stamp. Of n members, each therefore uses only every nth stamp.
   */
  takeLater(now: number): number {
    const { index, count } = this.#turn;
    const first = this.#closed.take(Math.floor(this.#ports.timeAt(now)) * STAMPS_PER_MS);
    const stamp = first + ((index + count - (first % count)) % count);
    this.#closed.raiseFloor(stamp);
    return stamp;
  }

  /** Call it soon after a bound has risen to this stamp, so that the slow clocks of all nodes agree. */
  onStamp(bound: StampBound, stamp: number, now: number): void {
    const time = timeOf(stamp);
    if (time > this.#ports.timeAt(now) + CLOCKS_DIFFER_MS && time > this.#slowTime(bound, now))
      this.#origins.set(bound, time - now * SLOW_RATE);
  }

  /** The first stamp of the current millisecond, which may be ahead of the cluster's clock. */
  present(now: number): number {
    const closedTime = Math.max(timeOf(this.#closed.floor), this.#slowTime(this.#closed, now));
    return Math.max(Math.floor(this.#ports.timeAt(now)), closedTime) * STAMPS_PER_MS;
  }

  next(slot: SlotState, now: number): number {
    const nextOfSlot = Math.max(this.#slowTime(slot, now) * STAMPS_PER_MS + this.#offset, slot.lastStamp + 1);
    return Math.max(nextOfSlot, this.present(now) + this.#offset, this.#closed.floor + 1);
  }

  #slowTime(bound: StampBound, now: number): number {
    const origin = this.#origins.size === 0 ? undefined : this.#origins.get(bound);
    return origin === undefined ? 0 : Math.floor(origin + now * SLOW_RATE);
  }
}
