/** Decides which nodes get a copy of a slot, from the table, the state of the peers, and their requests. */

import { LIMITS } from '../../../base/limits.js';
import type { Generation, NodeId, Slot } from '../../../wire/ids.js';
import type { Table } from '../../cluster/table/table.js';
import { assert } from '../../runtime/errors.js';
import type { ChannelsOptions } from '../options.js';
import type { ChannelsPorts, LivePeer } from '../ports.js';
import type { ParentSlot, Replica, SlotLog } from '../storage/log.js';
import type { SlotState } from '../storage/slot.js';
import { OtherZones } from './other-zones.js';
import { Peer } from './peer.js';
import { SendTimes } from './send-times.js';

/** The role of this node for a slot. `takingOver`: it owns the slot, but does not serve it until it has what other nodes hold. */
export const ROLE = { none: 0, takingOver: 1, serving: 2 } as const;

/** A peer whose confirmation is at most this late counts as slow, not as unresponsive. */
const SLOW_PEER_MS = 1_000;

type CopiesPorts = Pick<ChannelsPorts, 'members' | 'isRefusing' | 'isReplaced' | 'isGone' | 'repairs'>;

export class Copies {
  readonly self: LivePeer;
  readonly sendTimes = new SendTimes<Peer>();
  readonly otherZones: OtherZones;
  readonly #options: ChannelsOptions;
  readonly #peers = new Map<NodeId, Peer>();
  #table: Table | null = null;
  /** The table that will follow when a node has finished joining or leaving. */
  #nextTable: Table | null = null;
  /** The `ROLE` for each slot. Invariant: it is `none` exactly if `#table` does not name this node as the owner. */
  #roles = new Uint8Array(0);
  #changedAt = 0;
  /** Number of nodes that must hold an entry before it is committed: `acks`, or fewer if `whenShort` allows it. */
  #requiredHolders = 1;
  #refusesPublishes = false;
  /** Commits need fewer than `acks` holders because failed members were forgotten, which has made the cluster small. */
  #hasShrunkByFailures = false;
  #lastRequest = 0;
  readonly #missingSince = new Map<NodeId, number>();
  readonly #ports: CopiesPorts;
  /** Nodes that get a copy although the table does not name them as holders, each with the time when that ends. */
  readonly #extraCopies = new Map<ParentSlot, Map<Peer, number>>();
  /** Cache of `targetsOf`, by slot. It must be cleared when a table, the zones or the extra copies change. */
  #targets: (readonly Peer[] | undefined)[] = [];
  /** Interns the lists in `#targets`, so that they take less memory and stay in the processor's cache. */
  readonly #sharedTargets = new Map<string, readonly Peer[]>();

  constructor(options: ChannelsOptions, self: LivePeer, ports: CopiesPorts) {
    this.#ports = ports;
    this.#options = options;
    this.self = self;
    this.otherZones = new OtherZones(options);
  }

  get table(): Table | null {
    return this.#table;
  }

  get nextTable(): Table | null {
    return this.#nextTable;
  }

  get peers(): Iterable<Peer> {
    return this.#peers.values();
  }

  get requiredHolders(): number {
    return this.#requiredHolders;
  }

  /** Fewer nodes are alive than `acks`, and `whenShort` does not allow publishes in that case. */
  get refusesPublishes(): boolean {
    return this.#refusesPublishes;
  }

  /** Failures make this node commit with fewer than `acks` copies. A failed member that has been replaced does not count. */
  get isShortAfterFailure(): boolean {
    if (this.#requiredHolders === this.#options.acks || !this.isMember) return false;
    const isMissing = (id: NodeId): boolean => !this.#ports.isReplaced(id) && !this.#ports.repairs().isRetired(id);
    return this.#hasShrunkByFailures || this.failedMembers.some(isMissing);
  }

  /** Whether a node with a journal commits an entry only once it is on its own disk. */
  get commitsAwaitSync(): boolean {
    return this.#options.fsync === 'always' || this.otherZones.areMissing;
  }

  /** When the table or a link last changed. */
  get changedAt(): number {
    return this.#changedAt;
  }

  peer(id: NodeId): Peer {
    return this.#peers.get(id) ?? this.#peers.set(id, new Peer(id, this.sendTimes)).get(id)!;
  }

  livePeers(): Peer[] {
    return [...this.#peers.values()].filter((peer) => peer.isLive);
  }

  connect(id: NodeId, generation: Generation, now: number): Peer {
    const peer = this.peer(id);
    peer.connect(generation);
    this.#changedAt = now;
    this.updateZones(now);
    return peer;
  }

  disconnect(id: NodeId, now: number): void {
    const peer = this.peer(id);
    // each failed attempt to reach a dead node is reported too, and must not prolong the waits that follow a change
    if (peer.isUp) this.#changedAt = now;
    peer.disconnect();
  }

  /** Finds the reachable nodes in other zones. Returns true if they have changed, so that commits must be checked again. */
  updateZones(now: number): boolean {
    if (!this.otherZones.update(this.#peers, now)) return false;
    this.#targets.fill(undefined);
    return true;
  }

  /** A new number for an `ask` to other nodes. Their answers carry it. */
  nextRequest(): number {
    return ++this.#lastRequest;
  }

  /** Returns the change in this node's slots. `machines`: the cluster's size, without nodes that were replaced. */
  adopt(table: Table, live: readonly LivePeer[], now: number, machines: number): { gained: Slot[]; lost: Slot[] } {
    this.#updateMissing(table, now);
    this.#table = table;
    this.#targets = new Array(table.owners.length);
    this.#sharedTargets.clear();
    this.#changedAt = now;
    for (const peer of this.#peers.values()) peer.setLive(false);
    const others = live.filter(({ id }) => id !== this.self.id);
    for (const { id, generation } of others) {
      const peer = this.peer(id);
      peer.setLive(true);
      peer.setGeneration(generation);
    }
    const { acks, whenShort } = this.#options;
    const acceptsFewer = whenShort === 'accept' || (whenShort === 'auto' && machines <= 2);
    this.#requiredHolders = acceptsFewer ? Math.min(acks, others.length + 1) : acks;
    const wasRefusing = this.#refusesPublishes;
    this.#refusesPublishes = others.length + 1 < this.#requiredHolders;
    this.#hasShrunkByFailures =
      this.#requiredHolders < acks && (this.#hasShrunkByFailures || (wasRefusing && this.#missingSince.size > 0));
    this.otherZones.adopt(table, this.self.id);
    this.updateZones(now);
    return this.#assignRoles(table);
  }

  /** Call it before `#table` is replaced: a member that has failed in the old table is missing if the new table lacks it. */
  #updateMissing({ members }: Table, now: number): void {
    for (const id of this.failedMembers) this.#missingSince.set(id, now);
    for (const { id } of members) this.#missingSince.delete(id);
    for (const oldest of this.#missingSince.keys())
      if (this.#missingSince.size > LIMITS.membersMax) this.#missingSince.delete(oldest);
  }

  #assignRoles(table: Table): { gained: Slot[]; lost: Slot[] } {
    const gained: Slot[] = [];
    const lost: Slot[] = [];
    if (this.#roles.length !== table.owners.length) this.#roles = new Uint8Array(table.owners.length);
    const selfIndex = table.members.findIndex(({ id }) => id === this.self.id);
    for (let slot = 0; slot < table.owners.length; slot++) {
      const isMine = selfIndex >= 0 && table.owners[slot] === selfIndex;
      if (isMine === this.owns(slot)) continue;
      this.#roles[slot] = isMine ? ROLE.takingOver : ROLE.none;
      if (isMine) gained.push(slot);
      else lost.push(slot);
    }
    return { gained, lost };
  }

  /** Returns false if it is the same table as before. */
  setNextTable(next: Table | null): boolean {
    if (this.#nextTable?.iteration === next?.iteration) return false;
    this.#nextTable = next;
    this.otherZones.adoptNext(next, this.self.id);
    this.#targets.fill(undefined);
    return true;
  }

  role(slot: Slot): number {
    return this.#roles[slot] ?? ROLE.none;
  }

  /** The table names this node as the owner. It may still be taking the slot over. */
  owns(slot: Slot): boolean {
    return this.role(slot) !== ROLE.none;
  }

  serve(slot: Slot): void {
    assert(this.owns(slot), 'a node serves only slots that it owns');
    this.#roles[slot] = ROLE.serving;
  }

  servedSlots(): Slot[] {
    return [...this.#roles.keys()].filter((slot) => this.#roles[slot] === ROLE.serving);
  }

  slotExists(slot: Slot): boolean {
    return slot < this.#roles.length;
  }

  // facts about the members, from which ../health.ts draws its conclusions

  get #members(): Table['members'] {
    return this.#table?.members ?? [];
  }

  get hasOtherMembers(): boolean {
    return this.#members.some(({ id }) => id !== this.self.id);
  }

  /** False while this node joins, and after it has left. */
  get isMember(): boolean {
    return this.#members.some(({ id }) => id === this.self.id);
  }

  /** No other node could take over, not even a failed one that has been removed from the members. */
  get isAlone(): boolean {
    return this.isMember && !this.hasOtherMembers && (this.#missingSince.size === 0 || this.expectedBack.length === 0);
  }

  /** The nodes of `missingSince`, without those that are gone for good. */
  get expectedBack(): NodeId[] {
    return [...this.#missingSince.keys()].filter((id) => !this.#ports.isGone?.(id));
  }

  get failedMembers(): NodeId[] {
    return this.#members.filter(({ live }) => !live).map(({ id }) => id);
  }

  /**
   * Nodes that the table lacks because this node lost touch with them while they were joining. They may have finished their
   * join on the other side of a partition. One that returns from there is included until a table has it.
   */
  get absentJoiners(): NodeId[] {
    const listed = new Set(this.#members.map(({ id }) => id));
    const absent = this.#ports.members().filter(({ id, state }) => {
      if (listed.has(id) || id === this.self.id || state === 'joining' || state === 'left') return false;
      if (state === 'suspect' || state === 'failed') return !this.#ports.isReplaced(id);
      return !this.#nextTable?.members.some((member) => member.id === id);
    });
    return absent.map(({ id }) => id);
  }

  /** Nodes that have failed and are no longer members, and since when. They may hold entries that no other node has. */
  get missingSince(): ReadonlyMap<NodeId, number> {
    return this.#missingSince;
  }

  /**
   * Whether enough nodes hold the entry without the joiners, unless there are too few others. A claim needs that: the other side
   * of a partition may not know a joiner, and grants claims if it misses only this node.
   */
  isHeldByMembers(log: SlotLog, s: number): boolean {
    const live = this.#members.filter((member) => member.live).map(({ id }) => id);
    const holders = live.filter((id) => id === this.self.id || log.heldByOneOf(new Set([id])) >= s);
    return holders.length >= Math.min(this.#requiredHolders, live.length);
  }

  isLive(id: NodeId): boolean {
    return this.#peers.get(id)?.isLive === true;
  }

  /**
   * How many peers have to confirm this node's lease: none if the running peers are too few to commit without this node. A joining
   * node may not know all members yet, so it needs at least one witness if any peer is running.
   */
  get witnessesNeeded(): number {
    const known = this.#members.map(({ id }) => id).concat(this.isMember ? this.absentJoiners : []);
    const running = known.filter((id) => id !== this.self.id && !this.#ports.isRefusing(id));
    const needed = running.length < this.#requiredHolders ? 0 : this.#requiredHolders - 1;
    return this.isMember || running.length === 0 ? needed : Math.max(1, needed);
  }

  // which nodes hold a slot

  /** The node holds the slot by the table, or by the next one. */
  isHolder(id: NodeId, slot: Slot): boolean {
    return [this.#table, this.#nextTable].some((table) => table?.replicasOf(slot).includes(id));
  }

  /** This node is no longer a holder of the slot, and the owner has confirmed all entries that this node has. */
  hasHandedOver(slot: SlotState): boolean {
    if (this.#table === null || this.#table.replicasOf(slot.number).includes(this.self.id)) return false;
    const [owner] = this.targetsOf(slot);
    if (owner === undefined) return false;
    return slot.logs.every((log) => log.writer === null || log.progressOf(owner).match >= log.end);
  }

  /** Forgets what former holders have confirmed, because they discard the slot, and their notice of that may be lost. */
  resetFormerHolders(slot: SlotState): void {
    const targets: readonly Replica[] = this.targetsOf(slot);
    for (const log of slot.logs) {
      const others = log.replicas.filter((peer) => !targets.includes(peer) && this.#peers.has(peer.id));
      const former = others.filter(({ id }) => !this.isHolder(id, slot.number));
      if (former.length > 0) log.removePeers(new Set(former));
    }
  }

  /** Where this node sends the slot: an owner to the other holders, any other node to the owner, and both to extra copies. */
  targetsOf(slot: ParentSlot): readonly Peer[] {
    return this.#targets[slot.number] ?? this.#findTargets(slot);
  }

  #findTargets(slot: ParentSlot): readonly Peer[] {
    const { number } = slot;
    const ids = !this.owns(number)
      ? [this.#table?.ownerOf(number)]
      : this.#holdersInTwoZones(number).concat(this.#nextTable?.replicasOf(number) ?? []);
    const extra = this.#extraCopies.get(slot);
    if (extra !== undefined) for (const { id } of extra.keys()) ids.push(id);
    const others = ids.filter((id, i) => id !== undefined && id !== this.self.id && ids.indexOf(id) === i);
    const name = others.join();
    const targets = this.#sharedTargets.get(name) ?? others.map((id) => this.peer(id!));
    this.#sharedTargets.set(name, targets);
    this.#targets[number] = targets;
    return targets;
  }

  /** The slot's holders and standbys, plus the next node in another zone or deployment if none of them can be reached there. */
  #holdersInTwoZones(slot: Slot): NodeId[] {
    const holders = this.#table!.replicasOf(slot);
    for (const domain of this.otherZones.required) {
      const isInDomain = (id: NodeId): boolean => this.otherZones.reaches(id, domain);
      if (!holders.some(isInDomain)) holders.push(this.#table!.orderOf(slot).find(isInDomain)!);
    }
    return holders;
  }

  /** Gives a node a copy of the slot for a while, even if the table does not name it. */
  addExtraCopy(slot: ParentSlot, peer: Peer, now: number): void {
    const extra = this.#extraCopies.get(slot) ?? new Map<Peer, number>();
    if (!extra.has(peer) && extra.size >= LIMITS.extraCopiesMax) return;
    this.#extraCopies.set(slot, extra.set(peer, now + this.#options.extraCopyMs));
    this.#targets[slot.number] = undefined;
  }

  expireExtraCopies(now: number): void {
    for (const [slot, extra] of this.#extraCopies) {
      for (const [peer, until] of extra) if (until <= now) extra.delete(peer);
      if (extra.size === 0) this.#extraCopies.delete(slot);
      this.#targets[slot.number] = undefined;
    }
  }

  /** Queues for each of `targetsOf` what it lacks of the log. */
  replicateLog(log: SlotLog, now: number): void {
    for (const peer of this.targetsOf(log.slot)) {
      if (!peer.isUp) continue;
      const progress = log.progressOf(peer);
      if (progress.match < log.end) peer.queueLog(progress, now);
    }
  }

  replicateSlot(slot: SlotState, now: number): void {
    for (const log of slot.logs) if (log.end > 0) this.replicateLog(log, now);
  }

  /**
   * Queues an entry that was just appended: at once for as many copies as the commit needs, for the others up to `deferMs` later.
   * Returns the node that forwarded the publish, if that is the first copy to get the entry.
   */
  replicateNewEntry(log: SlotLog, forwarder: NodeId | undefined, now: number): Peer | null {
    const { deferMs } = this.#options;
    const targets = this.targetsOf(log.slot);
    // with `acks` 1 the commit needs no copy, but one should still have the entry soon
    let needed = Math.max(1, this.#requiredHolders - 1);
    // while a node joins or leaves, the new holders have to keep up, so nothing is deferred
    if (this.#nextTable !== null || deferMs === 0) needed = targets.length;
    const first = this.#firstCopy(targets, forwarder, now);
    if (first !== null) needed--;
    for (const peer of targets) {
      if (!peer.isUp) continue;
      const isDue = peer === first || (needed > 0 && peer.isPrompt(now, deferMs));
      if (isDue && peer !== first) needed--;
      peer.queueLog(log.progressOf(peer), isDue ? now : now + deferMs);
    }
    // too few peers are prompt: send to all, and the fastest will complete the commit
    if (needed > 0 || (first === null && this.otherZones.areRequired)) this.replicateLog(log, now);
    return first !== null && first.id === forwarder ? first : null;
  }

  /** The copy that gets a new entry first: the forwarder, unless it is slow or the commit needs another zone. Null if no copy is preferred. */
  #firstCopy(targets: readonly Peer[], forwarder: NodeId | undefined, now: number): Peer | null {
    const { otherZones } = this;
    let first: Peer | null = null;
    for (const peer of targets) {
      const isCandidate = otherZones.areRequired ? otherZones.suffices(peer.id) : peer.id === forwarder;
      if (!isCandidate || !peer.isPrompt(now, this.#options.deferMs)) continue;
      if (first === null || peer.id === forwarder) first = peer;
    }
    return first;
  }

  /** Gives a copy to one more node if the commit of entry `s` is late, and returns whether it did. */
  addCopyIfLate(log: SlotLog, s: number, waitedMs: number, now: number): boolean {
    const { slot } = log;
    if (waitedMs < this.#options.hedgeMs || (this.#extraCopies.get(slot)?.size ?? 0) >= LIMITS.extraCopiesMax)
      return false;
    const lacking = this.otherZones.required.find((domain) => log.heldByOneOf(domain) < s);
    if (lacking !== undefined) {
      if (this.#addCopyAmong(({ id }) => this.otherZones.reaches(id, lacking), 1, slot, waitedMs, now)) return true;
      // another copy in this zone would not help
      if (log.copiesOf(s) >= this.#requiredHolders) return false;
    }
    return this.#addCopyAmong(() => true, this.#requiredHolders - 1, slot, waitedMs, now);
  }

  /**
   * Adds a copy among the peers that `isEligible` accepts, of which the commit needs `needed`. A new copy must be sent the
   * whole slot, which slows a busy cluster further. So each current copy that may still confirm lengthens the wait.
   */
  #addCopyAmong(
    isEligible: (peer: Peer) => boolean,
    needed: number,
    slot: ParentSlot,
    waitedMs: number,
    now: number,
  ): boolean {
    const mayConfirm = (peer: Peer): boolean => isEligible(peer) && peer.isPrompt(now, SLOW_PEER_MS);
    const targets = this.targetsOf(slot);
    const spareCopies = targets.filter(mayConfirm).length - needed;
    if (waitedMs < this.#options.hedgeMs + (spareCopies + 1) * SLOW_PEER_MS) return false;
    for (const id of this.#table!.orderOf(slot.number)) {
      const peer = id === this.self.id ? undefined : this.#peers.get(id);
      if (peer === undefined || !mayConfirm(peer) || targets.includes(peer)) continue;
      this.addExtraCopy(slot, peer, now);
      return true;
    }
    return false;
  }

  /** Deletes the peers that are no longer members, with their progress. A peer that returns is asked which entries it has. */
  removeFormerMembers(slots: Iterable<SlotState>): void {
    const tables = [this.#table, this.#nextTable];
    const members = new Set(tables.flatMap((table) => table?.members ?? []).map(({ id }) => id));
    const gone = new Set([...this.#peers.values()].filter((peer) => !peer.seemsAlive && !members.has(peer.id)));
    if (gone.size === 0) return;
    for (const { id } of gone) this.#peers.delete(id);
    for (const { logs } of slots) for (const log of logs) log.removePeers(gone);
    for (const extra of this.#extraCopies.values()) for (const peer of gone) extra.delete(peer);
    this.#targets.fill(undefined);
    this.#sharedTargets.clear();
  }
}
