/**
 * On the owner: records when the entries of a failed or damaged node have enough copies again, so that the next fault
 * counts as a single one. Replication does the copying. A repair has three steps, each with a note (notes.ts):
 *
 *                                          absence     damage
 *     1. The repair begins at a stamp.     away        rejoined
 *     2. Each owner has enough copies.     copied      copied
 *     3. All owners have said so.          repaired    refilled
 */

import type { NodeId } from '../../../wire/ids.js';
import type { AbsentMembers } from '../../cluster/absent-members.js';
import type { Member } from '../../cluster/membership/types.js';
import type { Timer } from '../../runtime/timer-queue.js';
import type { RepairFacts } from '../ports.js';
import type { SlotLog } from '../storage/log.js';
import { openDamage } from './damage.js';
import type { FaultNote } from './notes.js';
import type { FaultParts, SharedNotes } from './shared-notes.js';

/** After a restart of all nodes, the first ones wait this long for the others. */
export const RETURN_WAIT_MS = 5_000;
/** Failures within this time count as simultaneous. If they are further apart, the first counts as repaired even without a note. */
export const TOGETHER_MS = 60_000;
const RECHECK_MS_MIN = 50;

type AbsenceKind = 'away' | 'repaired' | 'outlived' | 'replaced';

interface RepairParts extends FaultParts {
  readonly absentMembers: Pick<AbsentMembers, 'mayBeOtherHalf'>;
}

interface OpenRepair {
  readonly beganAt: number;
  /** The notes that say that it has ended. */
  readonly results: readonly FaultNote[];
}

export class Repairs implements RepairFacts {
  readonly #parts: RepairParts;
  readonly #notes: SharedNotes;
  readonly #recheck: Timer;
  #needsCheck = false;
  /** See `#awaitsRestart`. It is null from a restart until the first check. */
  #waitsUntil: number | null = 0;

  constructor(parts: RepairParts, notes: SharedNotes) {
    this.#parts = parts;
    this.#notes = notes;
    this.#recheck = parts.timers.create(() => this.checkSoon());
  }

  // what is known about absent members

  get absent(): Member[] {
    return this.#parts.channels.copies.failedMembers.flatMap((id) => this.#parts.membership.get(id) ?? []);
  }

  /** The absent members that failed at about the same time as this one, which is included. */
  failedWith(member: Member): Member[] {
    return this.absent.filter(({ stateSince }) => Math.abs(stateSince - member.stateSince) < TOGETHER_MS);
  }

  /** Whether an acknowledged entry may exist only on this member and those that failed with it. */
  mayHaveOnlyCopies(member: Member): boolean {
    return this.#countUnrepairedWith(member) >= this.#parts.channels.store.options.acks;
  }

  isRepaired(id: NodeId): boolean {
    return this.#stampOf('repaired', id) > 0;
  }

  wasRepairedWith(id: NodeId, owner: NodeId): boolean {
    return this.isRepaired(id) && this.#copiedBy(owner) >= this.#stampOf('repaired', id);
  }

  isRetired(id: NodeId): boolean {
    return this.isRepaired(id) && this.#isReplaced(id);
  }

  isOutlived(id: NodeId): boolean {
    return this.#stampOf('outlived', id) > 0;
  }

  #isReplaced(id: NodeId): boolean {
    return this.#stampOf('replaced', id) > 0;
  }

  #countUnrepairedWith(member: Member): number {
    return this.failedWith(member).filter(({ id }) => !this.isRepaired(id)).length;
  }

  #stampOf(kind: AbsenceKind, id: NodeId): number {
    const member = this.#parts.membership.get(id);
    return member?.state === 'failed' ? this.#notes.stampOf(absenceNote(kind, member)) : 0;
  }

  #copiedBy(owner: NodeId): number {
    return this.#notes.stampOf({ kind: 'copied', node: owner });
  }

  // inputs

  /** Call it if an earlier process of this node had peers. */
  onRestart(): void {
    this.#waitsUntil = null;
  }

  onTable(): void {
    for (const member of this.absent)
      if (!this.#isReplaced(member.id) && this.#parts.membership.isReplaced(member.id))
        this.#notes.raise(absenceNote('replaced', member));
    this.checkSoon();
  }

  /** Call it when notes have arrived. */
  checkSoon(): void {
    this.#needsCheck = true;
  }

  /** Takes the steps that are due. Call it after the channels have flushed. */
  flush(now: number): void {
    const { self, channels, placement } = this.#parts;
    if (!this.#needsCheck || !channels.areAllReadable(now)) return;
    this.#needsCheck = false;
    const owners = placement.owners();
    if (!owners.includes(self) || owners.length < channels.store.options.acks) return;
    if (this.#awaitsRestart(owners, now)) return this.#checkLater(now);

    const repairs = [...this.#beginForAbsences(), ...this.#beginForDamage(now)];

    const lastBeganAt = Math.max(0, ...repairs.map(({ beganAt }) => beganAt));
    if (this.#copiedBy(self) < lastBeganAt && !this.#hasEnoughCopies()) return this.#checkLater(now);
    this.#notes.raise({ kind: 'copied', node: self }, lastBeganAt);

    for (const { beganAt, results } of repairs) {
      if (results.length === 0 || owners.some((id) => this.#copiedBy(id) < beganAt)) continue;
      for (const note of results) this.#notes.raise(note, beganAt);
      // a member that failed with this one may now count as a single failure
      this.#checkLater(now);
    }
  }

  /** A repair that takes long is checked less and less often. */
  #checkLater(now: number): void {
    this.#recheck.setAt(now + Math.max(RECHECK_MS_MIN, (now - this.#parts.channels.copies.changedAt) / 100));
  }

  /** Members that have restarted with this node may be about to report damage, which is then part of the same fault. */
  #awaitsRestart(owners: readonly NodeId[], now: number): boolean {
    const { membership, channels } = this.#parts;
    this.#waitsUntil ??= now + RETURN_WAIT_MS;
    if (now >= this.#waitsUntil) return false;
    const back = new Set([...owners, ...openDamage(channels.store, now).keys()]);
    const isAwaited = ({ id, state }: Member): boolean =>
      state !== 'left' && !back.has(id) && !this.isRepaired(id) && !membership.isReplaced(id);
    if (!membership.members().some(isAwaited)) this.#waitsUntil = now;
    return now < this.#waitsUntil;
  }

  #hasEnoughCopies(): boolean {
    const { slots, options } = this.#parts.channels.store;
    const isCopied = (log: SlotLog): boolean => log.committed === 0 || log.copiesOf(log.committed) >= options.acks;
    return slots.every((slot) => !slot.isServed || slot.logs.every(isCopied));
  }

  // how repairs begin

  /** Finished repairs are included, without results, so that a new owner takes part in them too (`wasRepairedWith`). */
  #beginForAbsences(): OpenRepair[] {
    const { acks, copies } = this.#parts.channels.store.options;
    const { absent } = this;
    const hasHolders = acks > 1 && absent.filter(({ id }) => !this.isOutlived(id)).length < copies;
    const kinds: AbsenceKind[] = hasHolders ? ['repaired', 'outlived'] : ['repaired'];
    return absent.flatMap((member) => {
      if (member.state !== 'failed') return [];
      if (this.isRepaired(member.id)) return { beganAt: this.noteAway(member), results: [] };
      // the owners cannot copy what only absent members have, so they wait for as long as those may return
      const mayHaveMore = this.mayHaveOnlyCopies(member) || this.#parts.absentMembers.mayBeOtherHalf(member.id);
      if (mayHaveMore && !this.#isReplaced(member.id)) return [];
      return { beganAt: this.noteAway(member), results: kinds.map((kind) => absenceNote(kind, member)) };
    });
  }

  /** Decides, once for each absence, whether the readers of patterns need a gap. Returns the stamp of that decision. */
  noteAway(member: Member): number {
    const note = absenceNote('away', member);
    if (this.#notes.stampOf(note) === 0) {
      this.#notes.addGapIfNeeded({ type: 'absence', unrepaired: this.#countUnrepairedWith(member) });
      this.#notes.raise(note, this.#stampForNewRepair());
    }
    return this.#notes.stampOf(note);
  }

  /**
   * Only the damaged node begins its repair, once it has fetched its slots or taken them over. Until then, other owners
   * may still be counting the copies that its previous process held.
   */
  #beginForDamage(now: number): OpenRepair[] {
    const { store } = this.#parts.channels;
    return [...openDamage(store, now)].flatMap(([node, damagedAt]) => {
      if (node === this.#parts.self) this.#noteRejoined(damagedAt);
      const beganAt = this.#notes.stampOf({ kind: 'rejoined', node });
      return beganAt < damagedAt || store.options.acks === 1 ? [] : { beganAt, results: [{ kind: 'refilled', node }] };
    });
  }

  /**
   * Call it on a joining node once all owners have answered it. Begins the repair of its journal, if that is damaged and
   * the owners can repair it without this node. Returns whether such a repair is under way.
   */
  repairBeforeJoin(now: number): boolean {
    const { self, channels, placement } = this.#parts;
    const { store } = channels;
    const damagedAt = openDamage(store, now).get(self);
    if (damagedAt === undefined || damagedAt <= store.faults.lostUpTo) return false;
    if (store.options.acks === 1 || placement.owners().length < store.options.acks) return false;
    this.#noteRejoined(damagedAt);
    return true;
  }

  #noteRejoined(damagedAt: number): void {
    const note: FaultNote = { kind: 'rejoined', node: this.#parts.self };
    if (this.#notes.stampOf(note) < damagedAt) this.#notes.raise(note, Math.max(damagedAt, this.#stampForNewRepair()));
  }

  /** No earlier `copied` note may cover the new repair, even if its stamp came from a clock that is ahead. */
  #stampForNewRepair(): number {
    return Math.max(this.#notes.takeStamp(), this.#notes.latest('copied') + 1);
  }
}

/** A note about the member's present absence. */
function absenceNote(kind: AbsenceKind, { id, record }: Member): FaultNote {
  return { kind, node: id, generation: record.generation, incarnation: record.incarnation };
}
