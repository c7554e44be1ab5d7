/**
 * On a node that returns: asks the groups to recheck the jobs that it has brought along. While it was away, they may
 * have read past those jobs. See "After a partition" in docs/design/groups.md.
 */

import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId, Slot } from '../../../wire/ids.js';
import type { Hold } from '../../../wire/peer/holds.js';
import type { PublishRouter } from '../../delivery/routing/publish-router.js';
import type { StampedNote } from '../../log/faults/notes.js';
import { TOGETHER_MS } from '../../log/faults/repairs.js';
import type { SharedNotes } from '../../log/faults/shared-notes.js';
import type { SlotLog } from '../../log/storage/log.js';
import type { SlotState } from '../../log/storage/slot.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { COST, type Work } from '../../runtime/slices.js';
import type { RequestParts } from '../patterns/requests.js';
import { GROUP_PREFIX } from './names.js';
import type { Recheck } from './saved-ledger.js';
import { RECHECK_PREFIX, type StorageParts } from './storage.js';
import { UnnotedAbsence } from './unnoted-absence.js';

const TOGETHER = TOGETHER_MS * STAMPS_PER_MS;
const CHECK_MS = 250;
/** The other side's holds arrive shortly before its notes, so a snapshot is only used once it is this old. */
const SNAPSHOT_MS = 1_000;
/** After its return, the node waits at least `min` for the sides to merge, and at most `max` for a gap or a slow owner. */
const WAIT_MS = { min: 500, max: 10_000 } as const;
/** This keeps a request well below the size of an entry. */
const LOGS_PER_REQUEST = 1_000;
const RETRY_MS = 1_000;

interface RecheckParts extends StorageParts, Pick<RequestParts, 'membership' | 'placement'> {
  readonly notes: SharedNotes;
  readonly publishRouter: PublishRouter;
}

/** What this node knew before it met the other side. */
interface Snapshot {
  readonly takenAt: number;
  readonly wasOwner: boolean;
  readonly stamp: number;
  readonly holds: ReadonlyMap<string, Hold>;
  /** The last stamp that this node had closed. */
  readonly closed: number;
  /** The nodes without which it had closed stamps, and since when. */
  readonly failures: readonly StampedNote<'failed'>[];
  /** When each node was last an owner in this node's table. A node that a deploy forgets at once is not in `failures`. */
  readonly ownersAt: ReadonlyMap<NodeId, number>;
}

interface Return {
  readonly before: Snapshot;
  /** Readers have continued without this node since this stamp, or since a later one. */
  readonly awaySince: number;
  /** This process has owned slots on its side, so it may have begun logs there after the snapshot. */
  hasServed: boolean;
  ownerSince: number | null;
}

export class RecheckRequests {
  readonly #parts: RecheckParts;
  readonly #store: ChannelStore;
  #older: Snapshot = {
    takenAt: 0,
    wasOwner: false,
    stamp: 0,
    holds: new Map(),
    closed: 0,
    failures: [],
    ownersAt: new Map(),
  };
  #newer = this.#older;
  #nextSnapshotAt = 0;
  readonly #unnoted: UnnotedAbsence;
  /** The stamp of the latest `passed` note that has been handled: this node's own, or one that `#unnoted` has found. */
  #passedAt = 0;
  #return: Return | null = null;
  /** The requests that are not stored yet, plus one for each return whose requests are still being prepared. */
  #unstored = 0;

  constructor(parts: RecheckParts) {
    this.#parts = parts;
    this.#store = parts.channels.store;
    this.#unnoted = new UnnotedAbsence(parts);
    parts.timers.every(
      CHECK_MS,
      (now) => this.#check(now),
      () => this.#store.holds.hasGroups,
    );
  }

  /** Call it after the journal has been read. */
  onRestored(): void {
    const { notes, self } = this.#parts;
    const stampOf = (kind: 'passed' | 'back' | 'closed' | 'returned' | 'requested'): number =>
      notes.stampOf({ kind, node: self });
    this.#passedAt = Math.max(stampOf('passed'), stampOf('returned'));
    this.#newer = this.#takeSnapshot(Math.max(stampOf('closed'), this.#store.closed.highestStored));
    this.#older = this.#newer;
    const isInterrupted = stampOf('passed') > stampOf('back') || stampOf('returned') > stampOf('requested');
    if (!isInterrupted || !this.#store.holds.hasGroups) return;
    // the journal may already have the other side's holds, so they are left out, and the whole absence is rechecked
    const before = { ...this.#newer, holds: new Map(), closed: Math.max(0, this.#passedAt - TOGETHER) };
    this.#return = { before, awaySince: this.#passedAt, hasServed: false, ownerSince: null };
  }

  #takeSnapshot(stamp: number): Snapshot {
    const { notes, placement, self, slices } = this.#parts;
    const ownersAt = new Map(this.#newer.ownersAt);
    for (const id of placement.owners()) {
      ownersAt.delete(id);
      remember(ownersAt, id, stamp, LIMITS.membersMax);
    }
    return {
      ownersAt,
      takenAt: slices.now,
      wasOwner: placement.listsAsLive(self),
      stamp,
      holds: new Map(this.#store.holds.byGroup),
      closed: notes.stampOf({ kind: 'closed', node: self }),
      failures: notes.ofKind('failed').filter(({ node, stamp }) => stamp > notes.stampOf({ kind: 'back', node })),
    };
  }

  #check(now: number): void {
    const { notes, self } = this.#parts;
    const passedAt = notes.stampOf({ kind: 'passed', node: self });
    const unnotedAt = this.#unnoted.check();
    // a note that has expired here may come back from a peer's journal
    const handledUpTo = Math.max(this.#passedAt, notes.stampOf({ kind: 'requested', node: self }));
    const { hasGroups } = this.#store.holds;
    if (hasGroups && passedAt > handledUpTo) this.#onPassed(passedAt);
    else if (hasGroups && unnotedAt > handledUpTo && this.#return === null) {
      this.#onPassed(unnotedAt).hasServed = true;
      notes.raise({ kind: 'returned', node: self }, unnotedAt);
    }
    this.#passedAt = Math.max(this.#passedAt, passedAt);
    if (this.#return !== null) this.#requestIfDue(this.#return, now);
    if (now < this.#nextSnapshotAt) return;
    this.#nextSnapshotAt = now + SNAPSHOT_MS;
    [this.#older, this.#newer] = [this.#newer, this.#takeSnapshot(this.#store.stampAt(now))];
  }

  #onPassed(passedAt: number): Return {
    const before = this.#older;
    const awaySince = Math.min(passedAt, before.stamp);
    this.#passedAt = passedAt;
    this.#return ??= { before, awaySince, hasServed: before.wasOwner, ownerSince: null };
    const { ownerSince } = this.#return;
    // the node was cut off again before it had made its requests, which then cover both absences
    if (ownerSince !== null && passedAt > this.#store.stampAt(ownerSince))
      Object.assign(this.#return, { hasServed: true, ownerSince: null });
    return this.#return;
  }

  #requestIfDue(back: Return, now: number): void {
    const { channels, notes, placement, self, slices } = this.#parts;
    if (placement.listsAsLive(self)) back.ownerSince ??= now;
    const waitedMs = now - (back.ownerSince ?? now);
    if (waitedMs < WAIT_MS.min || !channels.areAllReadable(now)) return;
    // without a gap, the witnesses give readers all that this node has brought along
    const hasGap = notes.missedUpTo > back.awaySince;
    if (waitedMs < WAIT_MS.max && !(hasGap && this.#store.slots.every((slot) => this.#isWithOwner(slot)))) return;
    this.#return = null;
    if (hasGap) {
      this.#unstored++;
      slices.add(this.#request(back));
    } else this.#noteIfDone();
  }

  /** Until this note is raised, a restart makes the requests again. */
  #noteIfDone(): void {
    const { notes, self } = this.#parts;
    if (this.#unstored === 0 && this.#return === null) notes.raise({ kind: 'requested', node: self }, this.#passedAt);
  }

  #onStored(): void {
    this.#unstored--;
    this.#noteIfDone();
  }

  /** Whether the slot's owner has all that this node has written to it. */
  #isWithOwner({ number, isServed, logs }: SlotState): boolean {
    const { placement, self } = this.#parts;
    if (isServed) return true;
    const owner = new Set([placement.ownerOf(number) ?? self]);
    return logs.every((log) => log.writer?.node !== self || log.heldByOneOf(owner) === log.end);
  }

  *#request(back: Return): Work {
    const upTo = this.#parts.notes.takeStamp();
    const closed = this.#closedWithOtherSide(back.before);
    const byGroup = new Map<string, Map<SlotLog, number>>();
    for (const slot of [...this.#store.slots]) {
      const hadWitness = this.#hadWitness(slot.number, back, closed);
      const logs = slot.logs.filter((log) => this.#isBroughtAlong(log, back));
      for (const channel of logs.length === 0 ? [] : slot.activeChannels)
        for (const { hold } of this.#store.holds.of(channel)) {
          const from = neededFrom(back.before.holds.get(hold.group), closed, slot.number, hadWitness);
          const needed = logs.filter(({ lastStamp }) => Math.min(lastStamp, channel.lastStamp) >= from);
          if (needed.length > 0 && !byGroup.has(hold.group)) byGroup.set(hold.group, new Map());
          for (const log of needed) byGroup.get(hold.group)!.set(log, from);
        }
      yield COST.check * (1 + slot.activeChannels.length);
    }
    for (const [group, starts] of byGroup) {
      const logs = [...starts].map(([{ slot, id }, from]) => [slot.number, id, from] as const);
      while (logs.length > 0) {
        this.#unstored++;
        this.#publish(group, { upTo, logs: logs.splice(0, LOGS_PER_REQUEST) }, this.#parts.core.newId());
        yield COST.send;
      }
    }
    this.#onStored();
  }

  /** The other side has seen nothing of what this node has closed while they were apart, which began before either noticed. */
  #closedWithOtherSide({ closed, failures, ownersAt, stamp: takenAt }: Snapshot): number {
    const { placement, self } = this.#parts;
    const isBack = (node: NodeId): boolean => node !== self && placement.listsAsLive(node);
    // a node of the other side may have ended since, so a failure at about the time of this node's own counts too
    const isOfOtherSide = ({ node, stamp }: StampedNote<'failed'>): boolean =>
      isBack(node) || (node !== self && stamp > this.#passedAt - TOGETHER);
    const noticedAt = Math.min(
      this.#passedAt,
      ...failures.filter(isOfOtherSide).map(({ stamp }) => stamp),
      ...[...ownersAt].flatMap(([node, stamp]) => (stamp < takenAt && isBack(node) ? stamp : [])),
    );
    return closed < noticedAt ? closed : Math.max(0, noticedAt - TOGETHER);
  }

  /**
   * Whether a holder of the slot has stayed with the readers. It then had all that this node had committed, unless it has
   * only started after the stamp `closed`.
   */
  #hadWitness(slot: Slot, { awaySince }: Return, closed: number): boolean {
    const { membership, notes, placement } = this.#parts;
    const holders = placement.table.holdersOf(slot);
    const before = Math.max(0, awaySince - TOGETHER);
    const wasRunning = (node: NodeId): boolean =>
      (membership.get(node)?.record.generation ?? Number.POSITIVE_INFINITY) * STAMPS_PER_MS <= closed;
    return holders.some((node) => wasRunning(node) && notes.stampOf({ kind: 'passed', node }) <= before);
  }

  /** The logs of the other side and those begun after a rejoin are left out, or their finished jobs would be repeated. */
  #isBroughtAlong({ addedAt, isOwn, slot, writer }: SlotLog, { before, hasServed }: Return): boolean {
    if (addedAt > before.takenAt) return isOwn && hasServed;
    return slot.isServed || writer?.node === this.#parts.self;
  }

  /** It never gives up, because the group would skip the jobs. */
  #publish(group: string, recheck: Recheck, id: string): void {
    const { publishRouter, slices, timers } = this.#parts;
    const done = ({ ok }: { readonly ok: boolean }): void => {
      if (ok) this.#onStored();
      else timers.after(RETRY_MS, () => this.#publish(group, recheck, id));
    };
    const message = { channel: GROUP_PREFIX + group, user: '', publisher: '', seq: 0, explicitId: id };
    const value = { key: RECHECK_PREFIX + id, data: JSON.stringify(recheck) };
    publishRouter.publish({ ...message, ...value, firstTriedAt: slices.now, done }, slices.now);
  }
}

/** From this stamp on, the slot may have jobs that the group has neither finished nor seen. */
function neededFrom(hold: Hold | undefined, closed: number, slot: Slot, hadWitness: boolean): number {
  // the group itself knows where it begins
  if (hold === undefined || hold.mode === 'deleted') return closed + 1;
  const from = hold.earlier.find((earlier) => earlier.slot === slot)?.from ?? hold.from;
  return hadWitness ? Math.max(from, closed + 1) : from;
}
