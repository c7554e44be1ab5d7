/**
 * Repairs what gossip missed. Every frame carries its sender's view digest. If the digests of two nodes stay different, the
 * nodes compare their views part by part (16 parts by the hash of the member ids, each divided into 16 again) until they find
 * the members that differ. Both send their records of these, so after one comparison both have the newer ones. Messages have a
 * maximum size, and the next comparison finds what did not fit.
 */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Claim, MemberRecord, MembershipMessage, SyncList, SyncPart } from '../../../wire/peer/membership.js';
import type { Random } from '../../runtime/random.js';
import { BITS_PER_LEVEL, FANOUT } from './hash-tree.js';
import type { MembershipTiming } from './options.js';
import { hashWithVerdict, type MemberEntry, type MembershipView, sortById } from './view.js';

/** A part with at most this many members is sent as a list. */
const LIST_MAX = 8;
/** A peer that knows less than half as many members as this node gets up to this many records instead of a comparison. */
const SAMPLE_MAX = 200;
/** Two views that have not changed are compared again after `REPEAT_FACTOR * syncDelayMs`, in case messages were lost. */
const REPEAT_FACTOR = 5;
/** This node is far behind if a peer knows more than this many times as many members. */
const FAR_BEHIND_FACTOR = 1.2;
/** While this node is far behind, comparisons are this many times as frequent. */
const FAR_BEHIND_SPEEDUP = 6;
/** A part whose members share this many top bits of their id hash is sent as a list, however many members it has. */
const LISTED_PART_BITS = 12;

interface Comparison {
  readonly beganAt: number;
  /** The digests of both views. */
  readonly mine: string;
  readonly theirs: string;
}

export interface AntiEntropyPorts {
  send(to: NodeId, message: MembershipMessage): void;
  claimOf(id: NodeId): Claim | undefined;
  random: Random;
}

export class AntiEntropy {
  readonly #timing: MembershipTiming;
  readonly #view: MembershipView;
  readonly #ports: AntiEntropyPorts;
  /** The digest of each peer whose view differs, the latest sender last. Invariant: while there are any, `dueAt` is finite. */
  readonly #differingPeers = new Map<NodeId, string>();
  readonly #lastComparisons = new Map<NodeId, Comparison>();
  /** Starts as true, because a new node knows no other member. */
  #isFarBehind = true;
  #lastComparedAt = Number.NEGATIVE_INFINITY;
  dueAt = Number.POSITIVE_INFINITY;
  /** When a peer last had the same view as this node. */
  agreedAt: number | undefined;

  constructor(timing: MembershipTiming, view: MembershipView, ports: AntiEntropyPorts) {
    this.#timing = timing;
    this.#view = view;
    this.#ports = ports;
  }

  onDigest(from: NodeId, digest: string, now: number): void {
    if (this.#differingPeers.size > 0) this.#differingPeers.delete(from);
    if (digest === this.#view.digest) {
      this.agreedAt = now;
      this.#isFarBehind = false;
      return;
    }
    if (this.#wereJustCompared(from, digest, now)) return;
    this.#differingPeers.set(from, digest);
    if (this.dueAt === Number.POSITIVE_INFINITY) this.dueAt = now + this.#randomDelayMs();
  }

  onLinkDown(peer: NodeId): void {
    this.#differingPeers.delete(peer);
    this.#lastComparisons.delete(peer);
  }

  /** Begins one comparison, with the peer whose differing digest arrived last. */
  tick(now: number): void {
    this.dueAt = Number.POSITIVE_INFINITY;
    const mine = this.#view.digest;
    let peer: NodeId | undefined;
    for (const [id, digest] of this.#differingPeers) {
      if (digest === mine) this.#differingPeers.delete(id);
      else peer = id;
    }
    if (peer === undefined) return;
    this.#compare(peer, this.#differingPeers.get(peer) as string, now);
    if (this.#differingPeers.size > 0) this.dueAt = now + this.#randomDelayMs();
  }

  /**
   * Whether neither view has changed since a recent comparison. The views can still differ, because one node has declared a
   * member failed and the other still gives that member time to answer.
   */
  #wereJustCompared(peer: NodeId, digest: string, now: number): boolean {
    const last = this.#lastComparisons.get(peer);
    if (last?.theirs !== digest || last.mine !== this.#view.digest) return false;
    return now < last.beganAt + REPEAT_FACTOR * this.#timing.syncDelayMs;
  }

  #compare(peer: NodeId, digest: string, now: number): void {
    if (!this.beginComparison(peer, now)) return;
    this.#lastComparisons.set(peer, { mine: this.#view.digest, theirs: digest, beganAt: now });
    this.#differingPeers.delete(peer);
  }

  /** Compares views without waiting for gossip to repair the difference, because the nodes already use different slot tables. */
  compareNow(peer: NodeId, digest: string, now: number): void {
    if (digest === this.#view.digest || this.#wereJustCompared(peer, digest, now)) return;
    const last = this.#lastComparisons.get(peer);
    if (last && now < last.beganAt + this.#timing.syncDelayMs) return;
    this.#compare(peer, digest, now);
  }

  /** Begins a comparison with this peer. Returns false if this node has just begun another one. */
  beginComparison(peer: NodeId, now: number): boolean {
    if (now - this.#lastComparedAt < this.#timing.syncDelayMs / FAR_BEHIND_SPEEDUP) return false;
    this.#lastComparedAt = now;
    const root = { bits: 0, prefix: 0, digests: this.#view.hashTree.hashesIn(0, 0) };
    this.#ports.send(peer, { type: 'sync', count: this.#view.size, parts: [root], lists: [] });
    return true;
  }

  onSync(from: NodeId, peerViewSize: number, parts: readonly SyncPart[], lists: readonly SyncList[]): void {
    if (parts.length > 0 && peerViewSize * 2 < this.#view.size) return this.#sendRecords(from, this.#sampleRecords());
    if (peerViewSize > this.#view.size * FAR_BEHIND_FACTOR) this.#isFarBehind = true;
    this.#answerParts(from, parts);
    this.#answerLists(from, lists);
  }

  /** Also answers for forgotten members, because a peer believes that a member is gone only once it has its last record. */
  onWant(from: NodeId, ids: readonly NodeId[]): void {
    const records = ids.flatMap((id) => this.#view.recordOf(id) ?? []);
    this.#sendRecords(from, records);
  }

  /** Random, so that nodes do not all compare their views at the same moment. */
  #randomDelayMs(): number {
    const meanMs = this.#isFarBehind ? this.#timing.syncDelayMs / FAR_BEHIND_SPEEDUP : this.#timing.syncDelayMs;
    return meanMs * (0.5 + this.#ports.random.next());
  }

  /** For each subpart that differs, sends a list of its members if it is small, and otherwise the hashes of its own subparts. */
  #answerParts(from: NodeId, parts: readonly SyncPart[]): void {
    const { hashTree } = this.#view;
    const subparts: SyncPart[] = [];
    const lists: SyncList[] = [];
    let listedCount = 0;
    for (const part of parts) {
      const mine = hashTree.hashesIn(part.bits, part.prefix);
      // begin at a random subpart, because not all may fit into this answer
      const start = this.#ports.random.below(FANOUT);
      for (let i = 0; i < FANOUT; i++) {
        const at = (start + i) % FANOUT;
        if (mine[at] === part.digests[at]) continue;
        const bits = part.bits + BITS_PER_LEVEL;
        const prefix = (part.prefix | (at << (32 - bits))) >>> 0;
        const members = hashTree.membersIn(bits, prefix);
        const count = members.length;
        if (count <= LIST_MAX || bits >= LISTED_PART_BITS) {
          if (lists.length >= LIMITS.syncListsMax || listedCount + count > LIMITS.syncEntriesMax) continue;
          listedCount += count;
          const entries = sortById(members).map(({ id, stateHash }) => [id, stateHash >>> 0] as const);
          lists.push({ bits, prefix, entries });
        } else if (subparts.length < LIMITS.syncPartsMax) {
          subparts.push({ bits, prefix, digests: hashTree.hashesIn(bits, prefix) });
        }
      }
    }
    if (subparts.length > 0 || lists.length > 0)
      this.#ports.send(from, { type: 'sync', count: this.#view.size, parts: subparts, lists });
  }

  /** Sends the records and claims (that a member has failed) that the peer may lack, and asks for those that this node may lack. */
  #answerLists(from: NodeId, lists: readonly SyncList[]): void {
    const wanted: NodeId[] = [];
    const records: MemberRecord[] = [];
    const claims: Claim[] = [];
    for (const list of lists) {
      const peerHashes = new Map(list.entries);
      for (const entry of sortById(this.#view.hashTree.membersIn(list.bits, list.prefix))) {
        const peerHash = peerHashes.get(entry.id);
        peerHashes.delete(entry.id);
        if (peerHash === entry.stateHash >>> 0) continue;
        const peerOnlyLacksVerdict = peerHash === hashWithVerdict(entry, undefined);
        if (peerOnlyLacksVerdict) {
          const claim = this.#ports.claimOf(entry.id);
          if (claim && claims.length < LIMITS.newsClaimsMax) claims.push(claim);
          continue;
        }
        const peerDeclaredFailed = peerHash === hashWithVerdict(entry, entry.record);
        // This node has already heard that claim, and is giving the member time to refute it.
        if (peerDeclaredFailed && entry.suspicion?.failedElsewhere) continue;
        // the peer may have a newer record, or a claim that this node lacks
        if (peerHash !== undefined) wanted.push(entry.id);
        if (peerDeclaredFailed) continue;
        if (records.length < LIMITS.syncEntriesMax) records.push(entry.record);
      }
      for (const id of peerHashes.keys()) {
        // This node does not know the member, or has forgotten it. The peer's record may be newer, so ask for it.
        wanted.push(id);
        const claim = this.#ports.claimOf(id);
        if (claim && claims.length < LIMITS.newsClaimsMax) claims.push(claim);
      }
    }
    if (claims.length > 0) this.#ports.send(from, { type: 'news', records: [], claims });
    if (wanted.length > 0) this.#ports.send(from, { type: 'want', ids: wanted.slice(0, LIMITS.syncEntriesMax) });
    this.#sendRecords(from, records);
  }

  #sendRecords(to: NodeId, all: readonly MemberRecord[]): void {
    for (let i = 0; i < all.length; i += LIMITS.newsRecordsMax) {
      const records = all.slice(i, i + LIMITS.newsRecordsMax);
      const claims = records.flatMap(({ id }) => this.#ports.claimOf(id) ?? []);
      this.#ports.send(to, { type: 'news', records, claims });
    }
  }

  #sampleRecords(): MemberRecord[] {
    const { entries } = this.#view;
    const start = this.#ports.random.below(entries.length);
    const length = Math.min(SAMPLE_MAX, entries.length);
    return Array.from({ length }, (_, i) => (entries[(start + i) % entries.length] as MemberEntry).record);
  }
}
