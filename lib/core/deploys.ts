/**
 * The decisions of a deploy: when a new node may take its slots, when it may report that it is ready, and when a failed node is
 * gone for good. Each waits for a confirmation from every owner under the current table. See docs/design/deploys.md.
 */

import { HalodError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { remember } from '../base/remember.js';
import type { NodeId } from '../wire/ids.js';
import type { RoutingMessage } from '../wire/peer/routing.js';
import { deploymentOf, isNewcomer } from './cluster/membership/deployment-label.js';
import type { RecordVersion } from './cluster/membership/record.js';
import { isLive, type LinkDownReason, type Member } from './cluster/membership/types.js';
import { largeDeployments } from './cluster/table/deployments.js';
import type { DeliveryParts } from './delivery/parts.js';
import type { Handover } from './log/replication/handover.js';
import { Newcomer } from './newcomer.js';
import { OutlivedMembers } from './outlived-members.js';
import type { Timer } from './runtime/timer-queue.js';

const ASK_INTERVAL_MS = 100;
/** A new node takes its slots after this time anyway. That is long enough to notice a silent failure with the timing `wan`. */
const JOIN_WAIT_MS_MAX = 30_000;
/** A new node becomes ready after this time anyway, because the deploy may be meant to repair the cluster. */
const READY_WAIT_MS_MAX = 60_000;
/** For this long after a member has gone for good, owners repeat that announcement to joiners. */
const GONE_REPEATED_MS = JOIN_WAIT_MS_MAX + READY_WAIT_MS_MAX;
/** The log suggests `halod forget` once members have been failed for this long. */
const ADVICE_AFTER_MS = 10_000;

type DeployMessage = Extract<RoutingMessage, { type: 'copies-ask' | 'copies-done' | 'gone' }>;

interface DeployParts extends DeliveryParts {
  readonly handover: Pick<Handover, 'hasAllCopies'>;
}

export class Deploys {
  readonly #parts: DeployParts;
  /** The owners that have confirmed their copies under the current table. */
  readonly #confirmed = new Set<NodeId>();
  #nextAskAt = 0;
  #joinDeadline: number | null = null;
  #readyDeadline: number | null = null;
  /** When this node became ready, its deployment had a copy of every acknowledged entry. */
  #isComplete = false;
  /** The app had a single instance, apart from its predecessors, until a successor came. */
  #ranAlone = false;
  /** Members whose last link was closed while they still answered. A process that ends does that, whereas a partition is silent. */
  readonly #hungUp = new Set<NodeId>();
  /** When each member was forgotten that has only fallen silent, and so may still be running. */
  readonly #forgottenSilentAt = new Map<NodeId, number>();
  readonly #newcomer: Newcomer;
  readonly #outlived: OutlivedMembers;
  readonly #nextCheck: Timer;
  readonly #advice: Timer;

  constructor(parts: DeployParts, isFirstNode: boolean) {
    this.#parts = parts;
    this.#isComplete = isFirstNode;
    this.#newcomer = new Newcomer(parts);
    this.#outlived = new OutlivedMembers(parts);
    this.#nextCheck = parts.timers.create((now) => this.#forgetReplaced(now));
    this.#advice = parts.timers.create(() => this.#adviseToForget());
  }

  /** A deploy is under way, and this node was the app's single instance before it. */
  get isSingleOldInstance(): boolean {
    return this.#ranAlone && this.#hasSuccessor && !this.#mayHaveScaledUp;
  }

  /** Without a new label, two more nodes that have not been seen to end may be a cluster of three that is meant to stay. */
  get #mayHaveScaledUp(): boolean {
    const { self, membership } = this.#parts;
    const mayServe = (member: Member): boolean =>
      member.state !== 'left' && member.record.state === 'alive' && !this.#isSeenToEnd(member);
    return membership.members().filter((m) => m.id !== self && this.#isInOwnDeployment(m) && mayServe(m)).length >= 2;
  }

  /** The members that were forgotten after this time although this node has not seen them end, and that have not returned. */
  forgottenSilentSince(time: number): NodeId[] {
    return [...this.#forgottenSilentAt].flatMap(([id, at]) => (at > time ? id : []));
  }

  hasHungUp(id: NodeId): boolean {
    return this.#hungUp.has(id);
  }

  onLinkUp(peer: NodeId): void {
    this.#hungUp.delete(peer);
  }

  onLinkDown(peer: NodeId, why: LinkDownReason): void {
    const member = this.#parts.membership.get(peer);
    if (why === 'closed' && member !== undefined && member.state === member.record.state) this.#hungUp.add(peer);
    // an address may begin to refuse connections long after its node was declared failed
    if (why === 'refused' && member?.state === 'failed') this.#checkSoon(this.#parts.slices.now);
  }

  onTable(now: number): void {
    this.#confirmed.clear();
    for (const { id, live } of this.#parts.placement.table.members) if (live) this.#forgottenSilentAt.delete(id);
    if (!this.#hasSuccessor) {
      const servesAlone = this.#isOnlyOwner && !this.#parts.channels.copies.refusesPublishes;
      this.#ranAlone = servesAlone || this.#areSingleInstances || this.#newcomer.replacesSingleInstance;
    }
    this.onViewChange(now);
  }

  /** A node that fails while it joins changes no table. */
  onViewChange(now: number): void {
    const { membership } = this.#parts;
    for (const id of this.#hungUp) if (membership.get(id) === undefined) this.#hungUp.delete(id);
    this.#outlived.onViewChange();
    this.#newcomer.onViewChange(now);
    this.#checkSoon(now);
    if (this.#unreplacedFailures().length > 1) this.#advice.setAt(now + ADVICE_AFTER_MS);
  }

  onMessage(from: NodeId, m: DeployMessage, now: number): void {
    const { membership, network, placement } = this.#parts;
    if (m.type === 'gone') return this.#forgetForGood(m.id, m, now);
    const { iteration } = placement.table;
    if (m.iteration !== iteration) return;
    if (m.type === 'copies-done') return void this.#confirmed.add(from);
    // this node may be killed as soon as the newcomer is ready, and only this node has seen its predecessors end
    if (m.isJoining && this.#replacedMembers().length > 0) return this.#forgetReplaced(now);
    // the newcomer could not tell a suspect that then fails from a predecessor behind a partition
    if (m.isJoining && membership.members().some((member) => member.state === 'suspect' && this.#isSuccessor(member)))
      return;
    // copies do not matter to a newcomer that has no slots yet, and this node may need the newcomer to restore them
    const hasNoSlots = m.isJoining && !placement.listsAsLive(from);
    if (!hasNoSlots && !this.#hasAllCopies(now)) return;
    // the newcomer may have heard of a member just after the announcement that it is gone
    for (const { id, generation, incarnation } of m.isJoining ? membership.goneSince(now - GONE_REPEATED_MS) : [])
      network.sendRouting(from, { type: 'gone', id, generation, incarnation });
    network.sendRouting(from, { type: 'copies-done', iteration });
  }

  /**
   * Whether this joiner may announce that it is alive. The owners first get the chance to forget the members that are missing.
   * Otherwise the nodes of failed deploys would add up, until the running deployment is too small to forget any of them.
   */
  mayTakeSlots(now: number): boolean {
    if (!this.#isDeploy || this.#parts.placement.table.members.every(({ live }) => live)) return true;
    this.#joinDeadline ??= now + JOIN_WAIT_MS_MAX;
    return this.#pollOwners({ isJoining: true }, now) || now >= this.#joinDeadline;
  }

  beforeAlive(now: number): void {
    this.#newcomer.beforeAlive(now);
  }

  /** Whether the nodes of other deployments may now be killed. A joiner calls it repeatedly, once it has announced that it is alive. */
  isReady(now: number): boolean {
    this.#isComplete = !this.#isDeploy || this.#pollOwners({ isJoining: true }, now);
    this.#readyDeadline ??= now + READY_WAIT_MS_MAX;
    if (!this.#isComplete && now < this.#readyDeadline) return false;
    this.#newcomer.onReady(now);
    this.#outlived.onReady(this.#confirmed);
    if (this.#isComplete) return true;
    this.#parts.ports.warn?.(
      `this deployment may still lack messages of the nodes ${this.#unconfirmedOwners().join(', ')}; ` +
        'check their links, and let the old nodes drain instead of killing them',
    );
    return true;
  }

  /** Asks the owners that have not confirmed their copies yet. Returns true once all have. */
  #pollOwners({ isJoining }: { readonly isJoining: boolean }, now: number): boolean {
    const { self, membership, network, placement } = this.#parts;
    if (membership.isTableOutdated) return false;
    if (now >= this.#nextAskAt) {
      this.#nextAskAt = now + ASK_INTERVAL_MS;
      for (const id of this.#unconfirmedOwners()) {
        if (id === self && this.#hasAllCopies(now)) this.#confirmed.add(id);
        if (network.linked.has(id))
          network.sendRouting(id, { type: 'copies-ask', iteration: placement.table.iteration, isJoining });
      }
    }
    return this.#unconfirmedOwners().length === 0;
  }

  #unconfirmedOwners(): NodeId[] {
    return this.#parts.placement.table.members.flatMap(({ id, live }) => (live && !this.#confirmed.has(id) ? id : []));
  }

  #hasAllCopies(now: number): boolean {
    return this.#parts.channels.areAllReadable(now) && this.#parts.handover.hasAllCopies();
  }

  #checkSoon(now: number): void {
    if (this.#replacedMembers().length > 0) this.#nextCheck.setAtLatest(now);
  }

  #forgetReplaced(now: number): void {
    const replaced = this.#replacedMembers();
    if (replaced.length === 0) return;
    const areCopiesRestored = this.#mayContinueAlone || this.#pollOwners({ isJoining: false }, now);
    if (areCopiesRestored) for (const { id } of replaced) this.#announceGone(id, now);
    else this.#nextCheck.setAt(now + ASK_INTERVAL_MS);
  }

  /** The failed members that have ended, and whose entries this node's deployment or side has. */
  #replacedMembers(): Member[] {
    const { membership, channels } = this.#parts;
    // a node that cannot commit may be the small side of a partition, and must not make itself the whole cluster
    if (!this.#isComplete || (channels.copies.refusesPublishes && !this.#mayContinueAlone)) return [];
    return membership.members().filter((member) => {
      const survivors = member.state === 'failed' && this.#hasEnded(member) ? this.#survivorsOf(member) : undefined;
      return survivors !== undefined && !channels.health.awaitedMembers.some((id) => survivors.has(id));
    });
  }

  #survivorsOf(member: Member): ReadonlySet<NodeId> | undefined {
    const { self, placement } = this.#parts;
    if (this.#isInOwnDeployment(member)) return this.#outlived.survivorsOf(member);
    return largeDeployments(placement.table.members).find((ids) => ids.has(self));
  }

  /**
   * Only this node is left, and the app runs on a single copy between its deploys anyway. That excludes the last old node of a
   * rolling deploy, which may be cut off and about to be killed.
   */
  get #mayContinueAlone(): boolean {
    return this.#isOnlyOwner && (this.#areSingleInstances || this.isSingleOldInstance);
  }

  get #areSingleInstances(): boolean {
    const { members } = this.#parts.placement.table;
    return new Set(members.map(({ deployment }) => deployment)).size === members.length;
  }

  get #isOnlyOwner(): boolean {
    const { self, placement } = this.#parts;
    return placement.owners().length === 1 && placement.listsAsLive(self);
  }

  get #isDeploy(): boolean {
    const members = this.#parts.membership.members();
    return this.#newcomer.isActive || members.some((member) => isLive(member) && !this.#isInOwnDeployment(member));
  }

  get #hasSuccessor(): boolean {
    return this.#parts.membership.members().some((member) => member.state !== 'left' && this.#isSuccessor(member));
  }

  /** Whether the member has started after this node, in another deployment or as a newcomer. It may have failed since. */
  #isSuccessor(member: Member): boolean {
    const isLater = member.record.generation > this.#parts.membership.self.generation;
    return isLater && (!this.#isInOwnDeployment(member) || isNewcomer(member.record));
  }

  /**
   * Silence is enough once a later deploy has begun: a silent successor belongs to a deploy that has failed, and a silent
   * predecessor has been replaced twice.
   */
  #hasEnded(member: Member): boolean {
    if (this.#isSeenToEnd(member)) return true;
    if (this.#isInOwnDeployment(member)) return this.#outlived.isSilenceEnough(member);
    const members = this.#parts.membership.members();
    return members.some((m) => m.state !== 'left' && !this.#isInOwnDeployment(m) && this.#isSuccessor(m));
  }

  #isSeenToEnd({ id, record }: Member): boolean {
    return this.#hungUp.has(id) || this.#parts.network.isRefusing(id) || record.state === 'draining';
  }

  /** An operator declares these failed or former members gone. @throws HalodError if any of them is unknown or live */
  forget(ids: readonly NodeId[], now: number): void {
    const { membership } = this.#parts;
    for (const id of ids) {
      const member = membership.get(id);
      if (membership.recordOf(id) === undefined)
        throw new HalodError('not-found', `this node knows no node ${JSON.stringify(id)}; halod status lists the ids`);
      if (member !== undefined && isLive(member))
        throw new HalodError('bad-request', `node ${id} is ${member.state}, and only a failed node can be forgotten`);
    }
    for (const id of ids) this.#announceGone(id, now);
  }

  #announceGone(id: NodeId, now: number): void {
    const { membership, network } = this.#parts;
    const { generation, incarnation } = membership.recordOf(id)!;
    for (const peer of network.linked) network.sendRouting(peer, { type: 'gone', id, generation, incarnation });
    this.#forgetForGood(id, { generation, incarnation }, now);
  }

  #forgetForGood(id: NodeId, version: RecordVersion, now: number): void {
    const { membership } = this.#parts;
    const member = membership.get(id);
    const isOnlySilent = member !== undefined && !this.#isSeenToEnd(member);
    if (isOnlySilent && this.#hasSuccessor) remember(this.#forgottenSilentAt, id, now, LIMITS.membersMax);
    membership.forgetForGood(id, version, now);
  }

  #unreplacedFailures(): NodeId[] {
    const { membership, health } = this.#parts;
    return membership.members().flatMap(({ id, state }) => (state === 'failed' && !health.isReplaced(id) ? id : []));
  }

  #adviseToForget(): void {
    const failed = this.#unreplacedFailures();
    if (failed.length < 2) return;
    this.#parts.ports.warn?.(
      `${failed.length} failed nodes still count as members, which can block publishes and backups; ` +
        `if they will never return, run: halod forget ${failed.join(' ')}`,
    );
  }

  #isInOwnDeployment({ record }: Member): boolean {
    return deploymentOf(record) === deploymentOf(this.#parts.membership.self);
  }
}
