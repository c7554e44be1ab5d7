/**
 * One log of a slot, as this node holds it. Only the process that began the log appends to it, so its entries are numbered (`s`)
 * without holes, and the copies of two nodes never conflict. This node holds all entries up to `end` that retention has not removed.
 */

import type { Generation, LogId, NodeId, Slot } from '../../../wire/ids.js';
import type { Run } from '../../../wire/peer/push.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import { assert } from '../../runtime/errors.js';

/** A log keeps the addresses of at least this many recent entries until all copies have them. Older entries are found through their channels. */
const RECENT_ENTRIES_MIN = 512;
/** All logs without recent entries share this array, so it must not be changed. */
const NO_ADDRESSES: number[] = [];

export type Writer = NonNullable<Run['writer']>;

/** What logs and channels know of their slot (slot.ts). */
export interface ParentSlot {
  readonly number: Slot;
  readonly isServed: boolean;
  readonly lastStamp: number;
}

/** What a log knows of a node that holds a copy of it (peer.ts). */
export interface Replica {
  readonly id: NodeId;
  readonly generation: Generation;
  /** Rises when what was sent to the peer may be lost: with each new link, and each new generation. */
  readonly resetCount: number;
  /** There is a link to the peer. */
  readonly isUp: boolean;
  /** The peer is live in the table, or linked. Only then does its copy count for a commit. */
  readonly seemsAlive: boolean;
}

export class SlotLog {
  readonly id: LogId;
  readonly slot: ParentSlot;
  /** This process writes the log. */
  readonly isOwn: boolean;
  /** When this node began, received or restored the log. */
  readonly addedAt: number;
  /** The commit point may be able to advance. Only `Delivery` sets it. */
  needsRecheck = false;
  /** Identifies the log's queue of uncommitted publishes in `Delivery`, which alone sets it; 0 if there is none. */
  queueNumber = 0;
  /** The process that writes the log. Null if this node knows only that retention on another node removed entries of it. */
  #writer: Writer | null;
  /** Invariant: it never falls. */
  #end = 0;
  /** Invariant: it never falls, and `#committed` ≤ `#end`. */
  #committed = 0;
  /** Invariant: 0 ≤ `#count` ≤ `#end`. */
  #count = 0;
  #firstStamp = Number.POSITIVE_INFINITY;
  #lastStamp = 0;
  #emptySince = 0;
  /** Invariant: `#forgottenUpTo` ≤ `#purgedUpTo`. A slot summary may raise both beyond `#end`. */
  #forgottenUpTo = 0;
  #purgedUpTo = 0;
  /** The addresses, in this node's memory, of the entries from `#recentFrom` to `#end`. */
  #recent = NO_ADDRESSES;
  #recentFrom = 1;
  /** A linked list, because an array would cost each message two more cache misses on every node. */
  #progress: ReplicaProgress | null = null;

  constructor(id: LogId, slot: ParentSlot, writer: Writer | null, now: number, isOwn: boolean) {
    this.id = id;
    this.slot = slot;
    this.#writer = writer;
    this.#emptySince = now;
    this.isOwn = isOwn;
    this.addedAt = now;
  }

  get writer(): Writer | null {
    return this.#writer;
  }

  /**
   * The log was forgotten, and exists only because a report of removed entries names it. It has its old `end`, but cannot
   * be sent without its writer, so no node may wait for a copy of it.
   */
  get isForgotten(): boolean {
    return this.#writer === null && this.#end > 0;
  }

  /** The number of the last entry, even if it was removed since. */
  get end(): number {
    return this.#end;
  }

  /** Entries up to here are known to be committed. It only advances while this node serves the slot. */
  get committed(): number {
    return this.#committed;
  }

  /** Number of entries held. */
  get count(): number {
    return this.#count;
  }

  /** The lowest stamp of an entry that this node has held. */
  get firstStamp(): number {
    return this.#firstStamp;
  }

  get lastStamp(): number {
    return this.#lastStamp;
  }

  /** When the log became empty. Only valid while `count` is 0. */
  get emptySince(): number {
    return this.#emptySince;
  }

  /** Entries up to here may belong to channels that this node has forgotten. */
  get forgottenUpTo(): number {
    return this.#forgottenUpTo;
  }

  /** This node may have forgotten what the entries up to here deleted, so a copy that lacks one needs a slot summary (slot-summary.ts). */
  get purgedUpTo(): number {
    return this.#purgedUpTo;
  }

  get held(): HeldLog {
    return { slot: this.slot.number, logId: this.id, heldUpTo: this.#end };
  }

  setWriter(writer: Writer): void {
    this.#writer = writer;
  }

  append(s: number, stamp: number, address: number): void {
    assert(s > this.#end, 'entries are appended to a log in the order of their numbers');
    this.skipTo(s - 1);
    if (this.#recent.length >= 2 * RECENT_ENTRIES_MIN) {
      this.#recent = this.#recent.slice(RECENT_ENTRIES_MIN);
      this.#recentFrom += RECENT_ENTRIES_MIN;
    }
    if (this.#recent.length === 0) this.#recent = [address];
    else this.#recent.push(address);
    this.#end = s;
    this.#count++;
    if (stamp < this.#firstStamp) this.#firstStamp = stamp;
    if (stamp > this.#lastStamp) this.#lastStamp = stamp;
  }

  /** The entries up to `s` will not come, because retention removed them on the other nodes. */
  skipTo(s: number): void {
    if (s <= this.#end) return;
    this.#end = s;
    this.#recent = NO_ADDRESSES;
    this.#recentFrom = s + 1;
  }

  onEntryRemoved(now: number): void {
    assert(this.#count > 0, 'a log holds the entry that is removed from it');
    this.#count--;
    if (this.#count === 0) this.#emptySince = now;
  }

  setAddress(s: number, address: number): void {
    if (s >= this.#recentFrom) this.#recent[s - this.#recentFrom] = address;
  }

  /** The address of a recent entry, even if it was removed since; undefined for older entries. */
  recentAddress(s: number): number | undefined {
    return this.#recent[s - this.#recentFrom];
  }

  /** Frees the recent addresses if every linked copy has confirmed the whole log. */
  clearRecentIfConfirmed(): void {
    if (this.#recent.length === 0) return;
    for (let progress = this.#progress; progress !== null; progress = progress.following)
      if (progress.peer.isUp && progress.match < this.#end) return;
    this.#recent = NO_ADDRESSES;
    this.#recentFrom = this.#end + 1;
  }

  raiseForgottenUpTo(s: number): void {
    if (s > this.#forgottenUpTo) this.#forgottenUpTo = s;
    this.raisePurgedUpTo(s);
  }

  raisePurgedUpTo(s: number): void {
    if (s > this.#purgedUpTo) this.#purgedUpTo = s;
  }

  // replication

  progressOf(peer: Replica): ReplicaProgress {
    for (let progress = this.#progress; progress !== null; progress = progress.following)
      if (progress.peer === peer) return progress;
    this.#progress = new ReplicaProgress(this, peer, this.#progress);
    return this.#progress;
  }

  get replicas(): Replica[] {
    const replicas: Replica[] = [];
    for (let progress = this.#progress; progress !== null; progress = progress.following) replicas.push(progress.peer);
    return replicas;
  }

  removePeers(gone: ReadonlySet<Replica>): void {
    const skipGone = (progress: ReplicaProgress | null): ReplicaProgress | null =>
      progress !== null && gone.has(progress.peer) ? skipGone(progress.following) : progress;
    this.#progress = skipGone(this.#progress);
    for (let progress = this.#progress; progress !== null; progress = progress.following)
      progress.following = skipGone(progress.following);
  }

  /** Number of nodes that hold the log up to `s`, including this one. */
  copiesOf(s: number): number {
    let copies = 1;
    for (let progress = this.#progress; progress !== null; progress = progress.following)
      if (progress.match >= s && progress.peer.seemsAlive) copies++;
    return copies;
  }

  /** Commits the entries up to `limit` that `required` nodes hold. Returns false if all of them were committed before. */
  commit(required: number, self: NodeId, limit: number): boolean {
    // the writer held each entry when it sent it, so every entry received of another node's log has been on two nodes
    const isReceived = this.#writer?.node !== self;
    const upto = Math.min(limit, isReceived && required <= 2 ? this.#end : this.heldByAtLeast(required));
    if (upto <= this.#committed) return false;
    assert(upto <= this.#end, 'a log is not committed beyond its end');
    this.#committed = upto;
    return true;
  }

  /** The last entry up to which at least `required` nodes hold the log, including this one. */
  heldByAtLeast(required: number): number {
    if (required <= 1) return this.#end;
    let highest = 0;
    for (let progress = this.#progress; progress !== null; progress = progress.following)
      if (progress.match > highest && this.copiesOf(progress.match) >= required) highest = progress.match;
    return Math.min(this.#end, highest);
  }

  /** The last entry up to which one of these peers holds the log. */
  heldByOneOf(peers: ReadonlySet<NodeId>): number {
    let highest = 0;
    for (let progress = this.#progress; progress !== null; progress = progress.following)
      if (progress.match > highest && progress.peer.seemsAlive && peers.has(progress.peer.id)) highest = progress.match;
    return Math.min(this.#end, highest);
  }
}

/** How much of a log one peer holds, like `Progress` in etcd's Raft. match < next, and match ≤ the log's end on the peer. */
export class ReplicaProgress {
  readonly log: SlotLog;
  readonly peer: Replica;
  /** The log waits in the peer's queue. Only `Peer` sets it. */
  isQueued = false;
  /** The progress of the log's next peer. Only `SlotLog` sets it. */
  following: ReplicaProgress | null;
  #generation: Generation;
  #resetCount: number;
  #match = 0;
  /** Invariant: `#match` < `#next`. */
  #next = 1;
  #isMatchKnown: boolean;
  #knowsWriter = false;
  #keptUpTo = 0;
  /** The log's `purgedUpTo` when the last slot summary was sent on this link. */
  #summaryUpTo = 0;

  constructor(log: SlotLog, peer: Replica, following: ReplicaProgress | null) {
    this.following = following;
    this.log = log;
    this.peer = peer;
    this.#generation = peer.generation;
    this.#resetCount = peer.resetCount;
    this.#isMatchKnown = log.end === 0;
  }

  /** The peer's current process has confirmed the log up to here. */
  get match(): number {
    this.#refresh();
    return this.#match;
  }

  /** The next entry to send. */
  get next(): number {
    this.#refresh();
    return this.#next;
  }

  /** True once the peer has said how much of the log it holds, or if the log was empty when its replication to the peer began. */
  get isMatchKnown(): boolean {
    this.#refresh();
    return this.#isMatchKnown;
  }

  /** The peer knows the log's writer from an earlier push on this link. */
  get knowsWriter(): boolean {
    this.#refresh();
    return this.#knowsWriter;
  }

  /** The number of the last kept entry of the slot (key-store.ts) that was sent on this link. */
  get keptUpTo(): number {
    this.#refresh();
    return this.#keptUpTo;
  }

  /** The peer may lack an entry that this node has forgotten, and has had no slot summary since. */
  get needsSummary(): boolean {
    return this.log.purgedUpTo >= this.next && this.log.purgedUpTo > this.#summaryUpTo;
  }

  onSummarySent(): void {
    this.#refresh();
    this.#summaryUpTo = this.log.purgedUpTo;
  }

  onKeptSent(number: number): void {
    this.#keptUpTo = number;
  }

  onSentUpTo(s: number): void {
    this.#next = s + 1;
    this.#knowsWriter = true;
  }

  onConfirmed(s: number): void {
    this.#refresh();
    this.#isMatchKnown = true;
    if (s > this.#match) this.#match = s;
    if (this.#next <= this.#match) this.#next = this.#match + 1;
  }

  /** The peer holds the log up to `s` and has refused what follows, which must be sent again. */
  resetTo(s: number): void {
    this.#refresh();
    this.#isMatchKnown = true;
    this.#match = s;
    this.#forgetSent();
  }

  /** Resets what is uncertain after a new process or a new link of the peer. */
  #refresh(): void {
    const { peer } = this;
    if (this.#resetCount === peer.resetCount) return;
    if (this.#generation !== peer.generation) {
      this.#generation = peer.generation;
      this.#match = 0;
      this.#isMatchKnown = false;
    }
    this.#resetCount = peer.resetCount;
    this.#forgetSent();
  }

  #forgetSent(): void {
    this.#next = this.#match + 1;
    this.#knowsWriter = false;
    this.#keptUpTo = 0;
    this.#summaryUpTo = 0;
  }
}
