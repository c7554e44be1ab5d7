/**
 * Decides whether damaged journals are explained by a power failure of one zone, which loses nothing. A committed entry is
 * either in another zone or on its owner's disk (other-zones.ts). So all entries have survived if the zone's nodes are back with
 * everything that they had synced, and the other nodes have kept running. Only each node itself knows whether that is true of
 * it, so a note asks it to object. See "A power failure of one zone" in docs/design/channels.md.
 */

import type { Generation, NodeId } from '../../../wire/ids.js';
import { isLive, type Member } from '../../cluster/membership/types.js';
import { LOST, openDamage } from '../../log/journal/damage.js';
import type { NoteParts, PatternNotes } from './notes.js';

/** `torn <node> <generation>`: the damage that this process found at the note's stamp is only in records that were not synced. */
const TORN = 'torn';
/** `trusted <node>`: the damage up to this stamp counts as no loss, unless this node objects. */
const TRUSTED = 'trusted';
/** How long the decision may wait for absent nodes. It must be made while the damage is open (damage.ts). */
const UNDECIDED_MS_MAX = 20_000;

/** A damaged node, and its process that found the damage. */
interface TornNode {
  readonly member: Member;
  readonly generation: Generation;
}

export class ZoneOutages {
  readonly #parts: NoteParts;
  readonly #notes: PatternNotes;
  /** The earliest process of each member to which this process had a link while it was a member itself. */
  readonly #firstGenerations = new Map<NodeId, Generation>();
  /** This process has read from its journal all entries that earlier ones committed without another zone. */
  #hasOneZoneCommits = false;
  #undecided = { damagedAt: 0, until: 0 };

  constructor(parts: NoteParts, notes: PatternNotes) {
    this.#parts = parts;
    this.#notes = notes;
  }

  /** Call it after the journal has been read. */
  onRestored(): void {
    const { self, channels, ports, slices } = this.#parts;
    // a node that knows of no other zone does not sync its commits
    const knewOtherZone = ports.savedMembership?.read()?.members.some(({ zone }) => zone !== this.#own.record.zone);
    this.#hasOneZoneCommits =
      channels.hasRestoredAllSynced && channels.store.options.acks > 1 && knewOtherZone === true;
    const damagedAt = openDamage(channels.store, slices.now).get(self);
    if (this.#hasOneZoneCommits && damagedAt !== undefined)
      this.#notes.raise(`${TORN} ${self} ${channels.copies.self.generation}`, damagedAt);
  }

  onTable(): void {
    const { channels, membership } = this.#parts;
    for (const id of this.#firstGenerations.keys())
      if (membership.get(id) === undefined) this.#firstGenerations.delete(id);
    if (!channels.copies.isMember) return;
    for (const { id, isUp, generation } of channels.copies.peers)
      if (isUp && !this.#firstGenerations.has(id)) this.#firstGenerations.set(id, generation);
  }

  /** Notes a loss if other nodes rely on entries that this one may lack. A joining node does so too. */
  objectIfIncomplete(): void {
    const { self, channels, slices } = this.#parts;
    const trustedUpTo = this.#notes.stampOf(`${TRUSTED} ${self}`);
    if (trustedUpTo === 0) return;
    for (const [id, damagedAt] of openDamage(channels.store, slices.now)) {
      const hasKeptRunning = (this.#firstGenerations.get(id) ?? Infinity) < (this.#finderOf(id, damagedAt) ?? 0);
      const isInZone = this.#zoneOf(id) === this.#own.record.zone;
      const isComplete = hasKeptRunning || (isInZone && this.#hasOneZoneCommits);
      if (damagedAt <= trustedUpTo && !isComplete) this.#notes.raise(LOST, trustedUpTo);
    }
  }

  /** Whether this node's own damage would count as a loss only because these absent members have not returned yet. */
  awaits(absent: readonly Member[], damagedAt: number): boolean {
    if (absent.length === 0 || this.#finderOf(this.#parts.self, damagedAt) === undefined) return false;
    return absent.every(({ record }) => record.zone === this.#own.record.zone);
  }

  /** See `RepairFacts.tryToExcuseDamage`. */
  tryToExcuseDamage(damaged: ReadonlyMap<NodeId, number>, lacking: ReadonlySet<NodeId>): boolean {
    const { membership } = this.#parts;
    const torn: TornNode[] = [];
    for (const [id, stamp] of damaged) {
      const [member, generation] = [membership.get(id), this.#finderOf(id, stamp)];
      if (member === undefined || generation === undefined) return false;
      torn.push({ member, generation });
    }
    const damagedAt = Math.max(...damaged.values());
    // a failed joiner is in no table, but its previous process may have been an owner
    const isFailedJoiner = ({ state, record }: Member): boolean => state === 'failed' && record.state === 'joining';
    const needed = membership.members().filter((m) => isLive(m) || lacking.has(m.id) || isFailedJoiner(m));
    const isExplained =
      this.#areOtherZonesIntact(torn[0]!.member.record.zone, needed, lacking) &&
      (needed.every(isLive) || this.#mayWait(torn, damagedAt));
    // other nodes may see the members differently, so they are sent the decision
    if (isExplained) for (const { id } of needed) this.#notes.raise(`${TRUSTED} ${id}`, damagedAt);
    else this.#notes.raise(LOST, damagedAt);
    this.objectIfIncomplete();
    return isExplained;
  }

  #areOtherZonesIntact(zone: string, members: readonly Member[], lacking: ReadonlySet<NodeId>): boolean {
    // another release may neither sync its commits nor object
    if (members.some(({ record }) => record.version !== this.#own.record.version)) return false;
    const others = members.filter(({ record }) => record.zone !== zone);
    return others.length > 0 && others.every((m) => isLive(m) && m.record.state !== 'joining' && !lacking.has(m.id));
  }

  /** Until a damaged node owns slots again, readers are in the same position as while it was down. */
  #mayWait(torn: readonly TornNode[], damagedAt: number): boolean {
    const { channels, slices, timers } = this.#parts;
    if (
      torn.some(({ member: { record }, generation }) => record.generation >= generation && record.state !== 'joining')
    )
      return false;
    if (this.#undecided.damagedAt !== damagedAt) {
      this.#undecided = { damagedAt, until: slices.now + UNDECIDED_MS_MAX };
      timers.after(UNDECIDED_MS_MAX, () => channels.writeNotes());
    }
    return slices.now < this.#undecided.until;
  }

  /** The process that found this damage; undefined if more than unsynced records may be lost. */
  #finderOf(id: NodeId, damagedAt: number): Generation | undefined {
    const note = this.#notes.ofKind(`${TORN} ${id}`).find(([, stamp]) => stamp === damagedAt);
    return note && Number(note[0]);
  }

  /** A node that is just starting may get a peer's notes before the records of the members. */
  #zoneOf(id: NodeId): string | undefined {
    const { membership, ports } = this.#parts;
    const record = membership.get(id)?.record ?? ports.savedMembership?.read()?.members.find((m) => m.id === id);
    return record?.zone;
  }

  get #own(): Member {
    return this.#parts.membership.get(this.#parts.self)!;
  }
}
