/**
 * On the owner: records when the entries of a failed or damaged node have enough copies again. The fault is then
 * *repaired*, so the next failure does not count as a double fault, although the failed node stays a member for a long
 * time. A repaired member whose address a new node has taken is *retired*.
 */

import type { NodeId } from '../../../wire/ids.js';
import type { Member } from '../../cluster/membership/types.js';
import { DAMAGED, lostUpTo, openDamage, REFILLED } from '../../log/journal/damage.js';
import type { RepairFacts } from '../../log/ports.js';
import type { SlotLog } from '../../log/storage/log.js';
import type { NoteParts, PatternNotes } from './notes.js';
import type { ZoneOutages } from './zone-outages.js';

/** `away <absence>`: an owner has decided whether this absence needs a gap (absences.ts). Its repair begins then. */
export const AWAY = 'away';
/** `rejoined <node>`: all owners know the node's process that found its journal damaged. Its repair begins then. */
const REJOINED = 'rejoined';
/**
 * `copied <node>`: this owner has recovered from all faults up to this stamp, so `acks` nodes again hold everything it
 * has committed.
 */
const COPIED = 'copied';
/** `repaired <absence>`: every owner has written a `copied` note that covers this absence. */
const REPAIRED = 'repaired';
/** `outlived <absence>`: the absence was repaired while every slot still had a live holder. */
const OUTLIVED = 'outlived';
/** `replaced <absence>`: a new node has taken the member's address. That node may be down too by now. */
const REPLACED = 'replaced';

/** The name of a note about the member's present absence. */
export const absenceNote = (kind: string, { id, record }: Member): string =>
  `${kind} ${id} ${record.generation} ${record.incarnation}`;

export class Repairs implements RepairFacts {
  readonly #parts: NoteParts;
  readonly #notes: PatternNotes;
  readonly #zoneOutages: ZoneOutages;

  constructor(parts: NoteParts, notes: PatternNotes, zoneOutages: ZoneOutages) {
    this.#parts = parts;
    this.#notes = notes;
    this.#zoneOutages = zoneOutages;
  }

  get absent(): Member[] {
    return this.#parts.channels.copies.failedMembers.flatMap((id) => this.#parts.membership.get(id) ?? []);
  }

  isRepaired(id: NodeId): boolean {
    return this.#stampOf(REPAIRED, id) > 0;
  }

  wasRepairedWith(id: NodeId, owner: NodeId): boolean {
    return this.isRepaired(id) && this.#copiedBy(owner) >= this.#stampOf(REPAIRED, id);
  }

  isRetired(id: NodeId): boolean {
    return this.isRepaired(id) && this.#stampOf(REPLACED, id) > 0;
  }

  isOutlived(id: NodeId): boolean {
    return this.#stampOf(OUTLIVED, id) > 0;
  }

  tryToExcuseDamage(damaged: ReadonlyMap<NodeId, number>, lacking: ReadonlySet<NodeId>): boolean {
    return this.#zoneOutages.tryToExcuseDamage(damaged, lacking);
  }

  #stampOf(kind: string, id: NodeId): number {
    const member = this.#parts.membership.get(id);
    return member?.state === 'failed' ? this.#notes.stampOf(absenceNote(kind, member)) : 0;
  }

  #copiedBy(owner: NodeId): number {
    return this.#notes.stampOf(`${COPIED} ${owner}`);
  }

  /**
   * Writes the `replaced` notes. Repairs are tracked only once some note exists, so this also starts the tracking in a
   * cluster without pattern readers.
   */
  onTable(): void {
    for (const member of this.absent)
      if (this.#stampOf(REPLACED, member.id) === 0 && this.#parts.membership.isReplaced(member.id))
        this.#notes.raise(absenceNote(REPLACED, member), this.#notes.takeStamp());
  }

  /**
   * A node that joins empty shares no entry with a failed one, so it counts as having taken part in the finished
   * repairs. Damage to its journal during the join is then a single fault.
   */
  onNotes(): void {
    const { self, channels } = this.#parts;
    const { store, copies } = channels;
    if (copies.isMember || store.slots.some(({ logs }) => logs.length > 0)) return;
    // a damaged journal may be empty because it has lost such entries
    if (this.#notes.stampOf(DAMAGED + self) > 0) return;
    for (const [, at] of this.#notes.ofKind(REPAIRED)) this.#notes.raise(`${COPIED} ${self}`, at);
  }

  /** Call it while all channels are readable. Returns whether this node still waits for copies of its slots. */
  check(owners: readonly NodeId[], now: number): boolean {
    const { self, channels } = this.#parts;
    const { acks, copies } = channels.store.options;
    if (owners.length < acks) return false;
    const notes = this.#notes;
    const absences = this.absent.map((member) => ({ member, at: notes.stampOf(absenceNote(AWAY, member)) }));
    const rejoined = this.#rejoinedAfterDamage(now);
    const lastFaultAt = Math.max(0, ...[...absences, ...rejoined].map(({ at }) => at));
    if (this.#copiedBy(self) < lastFaultAt) {
      if (!this.#hasEnoughCopies()) return true;
      notes.raise(`${COPIED} ${self}`, lastFaultAt);
    }
    const copiedUpTo = Math.min(...owners.map((id) => this.#copiedBy(id)));
    const hasHolders = acks > 1 && absences.filter(({ member }) => !this.isOutlived(member.id)).length < copies;
    for (const { member, at } of absences) {
      if (at === 0 || at > copiedUpTo || this.isRepaired(member.id)) continue;
      notes.raise(absenceNote(REPAIRED, member), at);
      if (hasHolders) notes.raise(absenceNote(OUTLIVED, member), at);
    }
    for (const { id, at } of rejoined) if (at <= copiedUpTo && acks > 1) notes.raise(REFILLED + id, at);
    return false;
  }

  /**
   * Call it on a joining node once all owners have answered it. Begins the repair of its journal, if that is damaged and
   * the owners can repair it without this node. Returns whether such a repair is under way, or waits for the rest of
   * this node's zone.
   */
  repairBeforeJoin(now: number): boolean {
    const { self, channels, placement } = this.#parts;
    const { store } = channels;
    const damagedAt = openDamage(store, now).get(self);
    if (damagedAt === undefined || damagedAt <= lostUpTo(store)) return false;
    const unrepaired = this.absent.filter(({ id }) => !this.wasRepairedWith(id, self));
    if (this.#zoneOutages.awaits(unrepaired, damagedAt)) return true;
    const owners = placement.table.members.filter(({ live }) => live);
    if (store.options.acks === 1 || owners.length < store.options.acks) return false;
    this.#noteRejoined(damagedAt);
    return true;
  }

  #noteRejoined(damagedAt: number): void {
    const notes = this.#notes;
    const name = `${REJOINED} ${this.#parts.self}`;
    if (notes.stampOf(name) < damagedAt)
      notes.raise(name, Math.max(damagedAt, notes.takeStamp(), ...notes.ofKind(COPIED).map(([, at]) => at + 1)));
  }

  /**
   * The damaged nodes that have fetched their slots or taken them over. A repair cannot begin earlier, because other
   * owners may still be counting the copies that the node's previous process held.
   */
  #rejoinedAfterDamage(now: number): { readonly id: NodeId; readonly at: number }[] {
    const notes = this.#notes;
    return [...openDamage(this.#parts.channels.store, now)].flatMap(([id, damagedAt]) => {
      const name = `${REJOINED} ${id}`;
      if (id === this.#parts.self) this.#noteRejoined(damagedAt);
      return notes.stampOf(name) < damagedAt ? [] : { id, at: notes.stampOf(name) };
    });
  }

  #hasEnoughCopies(): boolean {
    const { slots, options } = this.#parts.channels.store;
    const isCopied = (log: SlotLog): boolean => log.committed === 0 || log.copiesOf(log.committed) >= options.acks;
    return slots.every((slot) => !slot.isServed || slot.logs.every(isCopied));
  }
}
