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
import type { Table } from '../../cluster/table/table.js';
import type { NoteParts, PatternNotes } from './notes.js';
import { AWAY, absenceNote, type Repairs } from './repairs.js';
import { FORGOT } from './rollbacks.js';

/**
 * The note `failed <node> <hash of witnesses>` is written twice: with a hash of the witnesses' ids, and with one that
 * includes their generations.
 */
const FAILED = 'failed';
/**
 * `forgotten <node> <hash of the table and the witnesses' processes>`: a failed node is eventually removed from the list
 * of members, and then gets no more `failed` notes. Owners write this note for each new table instead, so that the node
 * can check on its return whether its witnesses are still there. If it never returns, they stop writing the note when
 * its last `failed` note is dropped.
 */
const FORGOTTEN = 'forgotten';
/** Each new table adds a note for each forgotten node, so only this many nodes get one: those that failed last. */
const FORGOTTEN_MAX = 4;
/** `passed <node>`: a reader has advanced while the node was absent. */
const PASSED = 'passed';
/** Earlier releases write this note instead of `passed`. It means that patterns may have been read up to its stamp. */
const READ = 'read';
/** `back <node>`: the node has checked its `failed` and `passed` notes up to this stamp. */
const BACK = 'back';
/** Failures within this time count as simultaneous. If they are further apart, the first counts as repaired even without a note. */
const TOGETHER_MS = 60_000;

const hashOf = (names: readonly string[]): number => hashText(names.join(), 0);

export class Absences {
  readonly #parts: NoteParts;
  readonly #notes: PatternNotes;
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
  /** The nodes for which the next read needs a `passed` note. */
  #unpassed: readonly Member[] = [];
  /**
   * The stamp of this node's `back` note as read from the journal. A `failed` note with a higher stamp is about this
   * node's previous process.
   */
  #backBeforeRestart = 0;
  /** The names of the latest `failed` notes in the journal, without that word. They name the owners before the restart. */
  #failuresBeforeRestart: readonly string[] = [];

  constructor(parts: NoteParts, notes: PatternNotes, repairs: Repairs) {
    this.#parts = parts;
    this.#notes = notes;
    this.#repairs = repairs;
  }

  /** Call it after the journal has been read. */
  onRestored(): void {
    this.#backBeforeRestart = this.#notes.stampOf(`${BACK} ${this.#parts.self}`);
    const failures = this.#notes.ofKind(FAILED);
    const latest = Math.max(0, ...failures.map(([, stamp]) => stamp));
    this.#failuresBeforeRestart = failures.flatMap(([name, stamp]) => (stamp === latest ? name : []));
  }

  /** This node is about to close a stamp for a reader. */
  onRead(): void {
    const { copies, store, health } = this.#parts.channels;
    for (const { id } of this.#unpassed) this.#notes.raise(`${PASSED} ${id}`, this.#notes.takeStamp());
    this.#unpassed = [];
    const absent = copies.failedMembers;
    if (absent.length === 0) return;
    this.#checkAbsences({ isRead: true });
    this.#rememberStopped();
    if (absent.length < store.options.copies && !health.mayBeSplitWithRetired) return;
    // retired members (repairs.ts) do not count towards a partition, but cause a gap if they return after all
    let partitioned = absent.filter((id) => this.#repairs.isRetired(id));
    const { awaitedMembers } = health;
    const stopped = this.#stopped;
    const isReturning = (id: NodeId): boolean => id === stopped?.id && !this.#parts.network.isUnreachable(id);
    if (awaitedMembers.length >= store.options.copies) partitioned = absent;
    else if (health.mayBeSplit) {
      if (stopped !== null && awaitedMembers.every(isReturning)) stopped.wasReadOnReturn = true;
      else partitioned = absent;
    }
    for (const id of partitioned) this.#partitioned.add(id);
    for (const id of this.#partitioned) if (this.#partitioned.size > LIMITS.membersMax) this.#partitioned.delete(id);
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
    if (this.#stopped !== null && owners.includes(this.#stopped.id)) this.#settleStopped();
    this.#rememberStopped();
    const returned = owners.filter((id) => this.#partitioned.delete(id));
    const isGone = ([id, since]: [NodeId, number]): boolean =>
      this.#parts.membership.get(id) === undefined || notes.stampOf(`${FORGOT} ${id}`) > since;
    const gone = [...this.#downInOutage].filter(isGone);
    this.#downInOutage.clear();
    if (returned.length > 0 || gone.length > 0) notes.addGap();
    this.#checkAbsences({ isRead: false });
    const failed = this.#repairs.absent.filter(({ state }) => state === 'failed');
    this.#unpassed = [...failed, ...this.#partitionedJoiners()];
    for (const { id } of this.#unpassed)
      for (const names of [owners, owners.map((owner) => notes.processOf(owner))])
        notes.raise(`${FAILED} ${id} ${hashOf(names)}`, stamp);
    for (const id of this.#forgottenNodes()) notes.raise(this.#forgottenNote(id, this.#parts.placement.table), stamp);
  }

  /** The latest failed nodes that are no longer members. One that is rejoining may already have sent its entries. */
  #forgottenNodes(): NodeId[] {
    const { membership } = this.#parts;
    const failures = this.#failures()
      .filter(({ id, stamp }) => membership.get(id) === undefined && stamp > this.#notes.stampOf(`${BACK} ${id}`))
      .sort((a, b) => b.stamp - a.stamp);
    return [...new Set(failures.map(({ id }) => id))].slice(0, FORGOTTEN_MAX);
  }

  #forgottenNote(node: NodeId, { iteration, members }: Table): string {
    const witnesses = members.filter(({ live }) => live).map(({ id }) => this.#notes.processOf(id));
    return `${FORGOTTEN} ${node} ${hashOf([iteration, ...witnesses])}`;
  }

  /** Joining nodes are in no table, but if enough of them are unreachable together, they may have begun to serve on their own. */
  #partitionedJoiners(): Member[] {
    const { channels, membership } = this.#parts;
    const silent = membership
      .members()
      .filter(({ state, record }) => record.state === 'joining' && (state === 'suspect' || state === 'failed'));
    return silent.length < Math.max(2, channels.store.options.acks) ? [] : silent;
  }

  // could the absent nodes hold the only copies of an entry?

  /** Each absence causes at most one gap. */
  #checkAbsences({ isRead }: { readonly isRead: boolean }): void {
    const { acks, copies } = this.#parts.channels.store.options;
    const absent = this.#repairs.absent;
    for (const member of absent) {
      const name = absenceNote(AWAY, member);
      if (this.#notes.stampOf(name) > 0) continue;
      const together = absent.filter(({ stateSince }) => Math.abs(stateSince - member.stateSince) < TOGETHER_MS);
      if (together.filter(({ id }) => !this.#repairs.isRepaired(id)).length >= acks) {
        // no gap is needed yet, because the nodes may return before any reader has passed their entries
        if (!isRead && together.filter(({ id }) => !this.#repairs.isOutlived(id)).length < copies) continue;
        this.#notes.addGap();
      }
      this.#notes.raise(name, this.#notes.takeStamp());
    }
  }

  // will the late entries of a returning node be recognised?

  /**
   * If readers advanced while this node was absent, the witnesses have to recognise its late entries. Adds a gap if
   * they might not, because a witness is gone, has lost its closed stamps, or may no longer hold the slots.
   */
  checkOwnReturn(owners: readonly NodeId[]): void {
    const { self, channels } = this.#parts;
    const notes = this.#notes;
    const failedAt = this.#lastFailureOf(self);
    const passedAt = Math.max(notes.stampOf(`${PASSED} ${self}`), Math.min(failedAt, notes.stampOf(READ)));
    const checkedUpTo = notes.stampOf(`${BACK} ${self}`);
    notes.raise(`${BACK} ${self}`, Math.max(failedAt, passedAt));
    if (passedAt <= checkedUpTo) return;
    const failedToo = this.#failedAt(failedAt);
    const witnesses = owners.filter((id) => !failedToo.includes(id));
    const isNamedBy = (names: readonly string[]): boolean =>
      notes.stampOf(`${FAILED} ${self} ${hashOf(names)}`) === failedAt;
    const haveJournals = isNamedBy(witnesses) && witnesses.every((id) => notes.stampOf(`${FORGOT} ${id}`) < failedAt);
    const remember = haveJournals || isNamedBy(witnesses.map((id) => notes.processOf(id)));
    // the returning nodes may push a witness out of the holders of a slot
    const areHolders = owners.length - witnesses.length < Math.max(2, channels.store.options.copies);
    if ((!remember || !areHolders) && !this.#hasWitnessesAsForgotten(failedAt)) notes.addGap();
  }

  /** Whether the last table without this node differs only by this node, and its owners will receive this node's entries. */
  #hasWitnessesAsForgotten(failedAt: number): boolean {
    const { self, placement, channels } = this.#parts;
    const ownNotes = this.#notes.ofKind(FORGOTTEN).filter(([name]) => name.startsWith(`${self} `));
    const latest = Math.max(0, ...ownNotes.map(([, stamp]) => stamp));
    if (latest <= failedAt) return false;
    const before = placement.tableWithoutSelf();
    if (this.#notes.stampOf(this.#forgottenNote(self, before)) !== latest) return false;
    // this return changes the layout, so a slot's last owner does not always become a copy
    return channels.store.slots.every(
      ({ number, logs }) => logs.length === 0 || placement.table.holdersOf(number).includes(before.ownerOf(number)!),
    );
  }

  /** The nodes that were down when the latest `failed` notes were written, and have not returned. */
  get lastFailed(): NodeId[] {
    const at = Math.max(0, ...this.#failures().map(({ stamp }) => stamp));
    return this.#failedAt(at).filter((id) => at > this.#notes.stampOf(`${BACK} ${id}`));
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
    if (!failed.some((id) => this.#notes.stampOf(`${FAILED} ${id} ${hash}`) > 0)) return [];
    // That note may be about a table that the previous process never had. Old entries that this node has just copied would
    // then count as late. That risk is worth taking only if a failed node is back, and may have brought real late entries.
    const hasSameMembers = failed.some((id) => this.#failuresBeforeRestart.includes(`${id} ${hash}`));
    const { failedMembers } = this.#parts.channels.copies;
    if (!hasSameMembers && failed.every((id) => failedMembers.includes(id))) return [];
    const isInherited = (order: readonly NodeId[]): boolean =>
      order[0] !== self && order.find((id) => !failed.includes(id)) === self;
    return [...table.owners.keys()].filter((slot) => isInherited(table.orderOf(slot)));
  }

  #failures(): { readonly id: NodeId; readonly stamp: number }[] {
    return this.#notes.ofKind(FAILED).map(([name, stamp]) => ({ id: name.split(' ')[0] as NodeId, stamp }));
  }

  #lastFailureOf(node: NodeId): number {
    return Math.max(0, ...this.#failures().map(({ id, stamp }) => (id === node ? stamp : 0)));
  }

  #failedAt(at: number): NodeId[] {
    return this.#failures().flatMap(({ id, stamp }) => (stamp === at ? id : []));
  }
}
