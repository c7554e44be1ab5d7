/**
 * On the owner: decides whether readers may have missed entries because nodes failed or returned. If so, they get a gap
 * for all channels. See "Absent nodes" in docs/design/patterns.md.
 *
 * The nodes that close stamps while another node is down are its *witnesses*. A single failure needs no gap: the copies
 * have all acknowledged entries, and the witnesses recognise any other entries as late when the node returns
 * (late-entries.ts).
 */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId, Slot } from '../../../wire/ids.js';
import { hashText } from '../../cluster/membership/hash.js';
import type { Member } from '../../cluster/membership/types.js';
import type { FaultNote } from '../../log/faults/notes.js';
import type { Repairs } from '../../log/faults/repairs.js';
import type { SharedNotes } from '../../log/faults/shared-notes.js';
import type { NoteParts } from './parts.js';

const hashOf = (names: readonly string[]): number => hashText(names.join(), 0);

export class Absences {
  readonly #parts: NoteParts;
  readonly #notes: SharedNotes;
  readonly #repairs: Repairs;
  /** Members whose return causes a gap: while they were cut off, they may have stored messages, or have had all copies of a slot. */
  readonly #partitioned = new Set<NodeId>();
  /** The members that were down while too few nodes were up to store messages, each with the stamp at which that was noticed. */
  readonly #downInOutage = new Map<NodeId, number>();
  /**
   * The only absent member, if this node has seen that the member could not store messages. In a cluster of two, the
   * evidence is that the member refused connections. `wasReadOnReturn` is true if a pattern was read after the member
   * had reconnected, but before it owned slots again.
   */
  #stopped: { readonly id: NodeId; readonly generation: number; wasReadOnReturn: boolean } | null = null;
  /**
   * The process of the peer that has fallen silent last, if all earlier failures are repaired. Only that process knows
   * whether it has served apart or has merely stalled, so it decides on the gap if it returns.
   */
  #silentPeer: string | null = null;
  /** This process has served on one side of a possible partition up to this stamp; infinity while it still does. */
  #apartUpTo = 0;
  /** The nodes for which the next read needs a `passed` note. */
  #unpassed: readonly Member[] = [];
  /** The failed members. One that a deploy forgets before the next read needs that note too, because it may only be cut off. */
  readonly #failed = new Set<NodeId>();
  /**
   * The stamp of this node's `back` note as read from the journal. A `failed` note with a higher stamp is about this
   * node's previous process.
   */
  #backBeforeRestart = 0;
  /** The latest `failed` notes in the journal. They name the owners before the restart. */
  #failuresBeforeRestart: readonly FaultNote<'failed'>[] = [];

  constructor(parts: NoteParts) {
    this.#parts = parts;
    this.#notes = parts.notes;
    this.#repairs = parts.repairs;
  }

  /** Call it after the journal has been read. */
  onRestored(): void {
    this.#backBeforeRestart = this.#notes.stampOf({ kind: 'back', node: this.#parts.self });
    const latest = this.#notes.latest('failed');
    this.#failuresBeforeRestart = this.#notes.ofKind('failed').filter(({ stamp }) => stamp === latest);
    for (const { node, stamp } of this.#notes.ofKind('apart'))
      if (stamp > this.#notes.stampOf({ kind: 'back', node })) this.#partitioned.add(node);
  }

  onTable(): void {
    const { channels, membership } = this.#parts;
    for (const id of this.#failed)
      if (membership.get(id) !== undefined || this.#failed.size > LIMITS.membersMax) this.#failed.delete(id);
    for (const id of channels.copies.failedMembers) this.#failed.add(id);
  }

  /** This node is about to close a stamp for a reader. */
  onRead(): void {
    const { copies, store, health } = this.#parts.channels;
    for (const node of this.#failed)
      if (this.#parts.membership.get(node) === undefined && this.#failed.delete(node))
        this.#notes.raise({ kind: 'passed', node });
    for (const { id } of this.#unpassed) this.#notes.raise({ kind: 'passed', node: id });
    this.#unpassed = [];
    const absent = copies.failedMembers;
    if (absent.length === 0) return;
    for (const member of this.#repairs.absent) this.#repairs.noteAway(member);
    this.#rememberStopped();
    if (absent.length < copies.requiredHolders) return;
    // retired members (log/faults/repairs.ts) do not count towards a partition, but cause a gap if they return after all
    let partitioned = absent.filter((id) => this.#repairs.isRetired(id));
    const { awaitedMembers } = health;
    const stopped = this.#stopped;
    const isReturning = (id: NodeId): boolean => id === stopped?.id && !this.#parts.network.isUnreachable(id);
    if (awaitedMembers.length >= store.options.copies) partitioned = absent;
    else if (health.mayBeSplit) {
      if (stopped !== null && awaitedMembers.every(isReturning)) stopped.wasReadOnReturn = true;
      else partitioned = absent;
    }
    this.#rememberSilentPeer();
    for (const node of partitioned) {
      this.#partitioned.add(node);
      this.#notes.raise({ kind: 'apart', node }, this.#notes.stampOf({ kind: 'passed', node }));
    }
    for (const id of this.#partitioned) if (this.#partitioned.size > LIMITS.membersMax) this.#partitioned.delete(id);
  }

  #rememberSilentPeer(): void {
    const { channels, membership } = this.#parts;
    const { acks, copies } = channels.store.options;
    const failedAt = (id: NodeId): number => membership.get(id)?.stateSince ?? 0;
    const [peer, ...earlier] = channels.health.awaitedMembers.toSorted((a, b) => failedAt(b) - failedAt(a));
    const isSingleFault = earlier.every((id) => this.#repairs.isRepaired(id));
    const mayHaveAllCopies = earlier.length + 1 >= Math.max(2, copies);
    if (!isSingleFault || mayHaveAllCopies || acks === 1) this.#silentPeer = null;
    else if (peer !== undefined && !this.#partitioned.has(peer)) this.#silentPeer = this.#processOf(peer);
  }

  #rememberStopped(): void {
    const [member, other] = this.#repairs.absent.filter(({ id }) => !this.#repairs.isRetired(id));
    if (member === undefined || other !== undefined || this.#parts.channels.health.mayBeSplit) return;
    if (this.#stopped?.id === member.id) return;
    this.#settleStopped();
    this.#stopped = { id: member.id, generation: member.record.generation, wasReadOnReturn: false };
  }

  /**
   * If the member returns with the same generation, it never stopped, and a firewall refused the connections. It may
   * then have stored messages, so it counts as partitioned.
   */
  #settleStopped(): void {
    const stopped = this.#stopped;
    this.#stopped = null;
    if (stopped?.wasReadOnReturn && this.#parts.membership.get(stopped.id)?.record.generation === stopped.generation)
      this.#partitioned.add(stopped.id);
  }

  /** Too few nodes are up to store messages. Readers wait, so they need no gap if the others return with their data. */
  onOutage(): void {
    for (const member of this.#repairs.absent)
      if (!this.#repairs.isRepaired(member.id) && !this.#downInOutage.has(member.id))
        this.#downInOutage.set(member.id, this.#notes.takeStamp());
  }

  /** This node has closed its first stamp under a table with these owners. */
  onNewOwners(owners: readonly NodeId[], stamp: number): void {
    const notes = this.#notes;
    const { copies, health, store } = this.#parts.channels;
    const lacksSide = health.awaitedMembers.length >= Math.max(2, store.options.acks);
    if (owners.length > 1 && !lacksSide) this.#apartUpTo = Math.min(this.#apartUpTo, stamp);
    else if (copies.failedMembers.length > 0 && !copies.refusesPublishes) this.#apartUpTo = Number.POSITIVE_INFINITY;
    if (this.#stopped !== null && owners.includes(this.#stopped.id)) this.#settleStopped();
    this.#rememberStopped();
    // the peer needs the `passed` note to decide, and notes expire during a long absence
    const decidesItself = (id: NodeId): boolean =>
      this.#processOf(id) === this.#silentPeer &&
      notes.stampOf({ kind: 'passed', node: id }) > 0 &&
      this.#parts.network.hasHadLink(id);
    const returned = owners.filter((id) => this.#partitioned.delete(id) && !decidesItself(id));
    const isGone = ([id, since]: [NodeId, number]): boolean =>
      this.#parts.membership.get(id) === undefined || notes.stampOf({ kind: 'forgot', node: id }) > since;
    const gone = [...this.#downInOutage].filter(isGone);
    this.#downInOutage.clear();
    notes.addGapIfNeeded({ type: 'new-owners', endsPartition: returned.length > 0, hasLostMember: gone.length > 0 });
    this.#noteAbsencesWithoutReader();
    const failed = this.#repairs.absent.filter(({ state }) => state === 'failed');
    this.#unpassed = [...failed, ...this.#partitionedJoiners()];
    for (const { id } of this.#unpassed)
      for (const names of [owners, owners.map((owner) => this.#processOf(owner))])
        notes.raise({ kind: 'failed', node: id, witnesses: hashOf(names) }, stamp);
  }

  /** Joining nodes are in no table, but if enough of them are unreachable together, they may have begun to serve on their own. */
  #partitionedJoiners(): Member[] {
    const { channels, membership } = this.#parts;
    const silent = membership
      .members()
      .filter(({ state, record }) => record.state === 'joining' && (state === 'suspect' || state === 'failed'));
    return silent.length < Math.max(2, channels.store.options.acks) ? [] : silent;
  }

  /** While no pattern is read, a gap can wait, because the nodes may return before any reader has passed their entries. */
  #noteAbsencesWithoutReader(): void {
    const repairs = this.#repairs;
    const { copies } = this.#parts.channels.store.options;
    for (const member of repairs.absent) {
      const mayLackHolders = repairs.failedWith(member).filter(({ id }) => !repairs.isOutlived(id)).length >= copies;
      if (mayLackHolders || !repairs.mayHaveOnlyCopies(member)) repairs.noteAway(member);
    }
  }

  // will the late entries of a returning node be recognised?

  /**
   * If readers advanced while this node was absent, the witnesses have to recognise its late entries. Adds a gap if
   * they might not, because a witness is gone, has lost its closed stamps, or may no longer hold the slots.
   */
  checkOwnReturn(owners: readonly NodeId[]): void {
    const { self } = this.#parts;
    const notes = this.#notes;
    const failedAt = this.#lastFailureOf(self);
    const passedAt = Math.max(
      notes.stampOf({ kind: 'passed', node: self }),
      Math.min(failedAt, notes.stampOf({ kind: 'read' })),
    );
    const checkedUpTo = notes.stampOf({ kind: 'back', node: self });
    notes.raise({ kind: 'back', node: self }, Math.max(failedAt, passedAt));
    if (passedAt <= checkedUpTo) return;
    // If a witness is returning too, both sides of a partition had readers.
    const isReturningToo = (node: NodeId): boolean =>
      notes.stampOf({ kind: 'passed', node }) > notes.stampOf({ kind: 'back', node });
    // Nodes that were absent together return one by one, so a table in between may list one as a witness of another.
    // The witnesses of their common absence must then pass the check too.
    const companions = this.#witnessesAt(failedAt, owners).filter(isReturningToo);
    const togetherAt = this.#lastFailureWith(companions, checkedUpTo) ?? failedAt;
    const failures = [failedAt, togetherAt];
    notes.addGapIfNeeded({
      type: 'own-return',
      hasServedApart:
        this.#apartUpTo > Math.min(togetherAt, passedAt) || this.#witnessesAt(togetherAt, owners).some(isReturningToo),
      hasWitnesses: failures.every((at) => this.#hasWitnessesOf(at, owners)),
      returning: Math.max(...failures.map((at) => owners.length - this.#witnessesAt(at, owners).length)),
    });
  }

  /**
   * The owners that did not fail along with this node. Owners with different tables may close the same stamp, so the
   * hashes must match too.
   */
  #witnessesAt(failedAt: number, owners: readonly NodeId[]): NodeId[] {
    const notes = this.#notes.ofKind('failed').filter(({ stamp }) => stamp === failedAt);
    const hashes = notes.flatMap(({ node, witnesses }) => (node === this.#parts.self ? witnesses : []));
    const failed = notes.flatMap(({ node, witnesses }) => (hashes.includes(witnesses) ? node : []));
    return owners.filter((id) => !failed.includes(id));
  }

  /** Whether the owners that closed this stamp without this node are still the other owners, and know what they have closed. */
  #hasWitnessesOf(failedAt: number, owners: readonly NodeId[]): boolean {
    const notes = this.#notes;
    const witnesses = this.#witnessesAt(failedAt, owners);
    const isNamedBy = (names: readonly string[]): boolean =>
      notes.stampOf({ kind: 'failed', node: this.#parts.self, witnesses: hashOf(names) }) === failedAt;
    const haveJournals =
      isNamedBy(witnesses) && witnesses.every((id) => notes.stampOf({ kind: 'forgot', node: id }) < failedAt);
    return haveJournals || isNamedBy(witnesses.map((id) => this.#processOf(id)));
  }

  /** The stamp of the last `failed` notes that are about this node and all the others, and that none of them has checked. */
  #lastFailureWith(others: readonly NodeId[], checkedUpTo: number): number | undefined {
    const notes = this.#notes;
    const after = Math.max(checkedUpTo, ...others.map((node) => notes.stampOf({ kind: 'back', node })));
    return notes
      .ofKind('failed')
      .flatMap(({ node, stamp }) => (node === this.#parts.self && stamp > after ? stamp : []))
      .sort((a, b) => b - a)
      .find((at) => this.#witnessesAt(at, others).length === 0);
  }

  /** The nodes that were down when the latest `failed` notes were written, and have not returned. */
  get lastFailed(): NodeId[] {
    const at = this.#notes.latest('failed');
    return this.#failedAt(at).filter((id) => at > this.#notes.stampOf({ kind: 'back', node: id }));
  }

  /**
   * The slots that this node's previous process took over from the `failed` nodes. Empty if the members have changed
   * since, or if that process was declared failed too.
   */
  slotsInheritedFrom(failed: readonly NodeId[]): Slot[] {
    const { self, placement } = this.#parts;
    if (this.#lastFailureOf(self) > this.#backBeforeRestart) return [];
    const { table } = placement;
    const hash = hashOf(table.members.map(({ id }) => id).filter((id) => !failed.includes(id)));
    if (!failed.some((id) => this.#notes.stampOf({ kind: 'failed', node: id, witnesses: hash }) > 0)) return [];
    // That note may be about a table that the previous process never had. Old entries that this node has just copied would
    // then count as late. That risk is worth taking only if a failed node is back, and may have brought real late entries.
    const hasSameMembers = this.#failuresBeforeRestart.some(
      ({ node, witnesses }) => failed.includes(node) && witnesses === hash,
    );
    const { failedMembers } = this.#parts.channels.copies;
    if (!hasSameMembers && failed.every((id) => failedMembers.includes(id))) return [];
    const isInherited = (order: readonly NodeId[]): boolean =>
      order[0] !== self && order.find((id) => !failed.includes(id)) === self;
    return [...table.owners.keys()].filter((slot) => isInherited(table.orderOf(slot)));
  }

  #lastFailureOf(id: NodeId): number {
    return Math.max(0, ...this.#notes.ofKind('failed').map(({ node, stamp }) => (node === id ? stamp : 0)));
  }

  #failedAt(at: number): NodeId[] {
    return this.#notes.ofKind('failed').flatMap(({ node, stamp }) => (stamp === at ? node : []));
  }

  /** Identifies a node's current process. Other nodes hash the same text for their `failed` notes. */
  #processOf(id: NodeId): string {
    return `${id} ${this.#parts.membership.get(id)?.record.generation}`;
  }
}
