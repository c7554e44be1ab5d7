/**
 * Decides when a node that has just started may leave the state `joining`: when it has the same view of a running
 * cluster as a peer, or when it may start a new cluster. Nodes that start together with the same seeds must form one
 * cluster, and a node that is merely cut off must not start a cluster of its own. So a new cluster is started
 *
 * - by more than half of the expected nodes (the seeds, or the members saved before the restart, whichever are more), once
 *   their number has not changed for a moment and another node has the same view. In a partition, two groups can both do
 *   this, because nodes that are not seeds count too;
 * - by two or more nodes, if the others remain unreachable for `MAJORITY_WAIT_MS`;
 * - by one node, only if it expects no others, or if the operator has set `--bootstrap`.
 *
 * If a partition has led to two clusters, they merge when it heals. A node does not start a cluster in these cases:
 *
 * - Seeds that reject it belong to a running cluster. Unless they are a minority, a second cluster needs `--bootstrap`.
 * - A seed runs a release that cannot work with this one. Two clusters would then share the same clients and never merge.
 * - The node has left its cluster, so its history may be outdated. It waits for the members that stayed, or for `--bootstrap`.
 * - A member that was stopped together with it is not back. It waits for at most `LEAVING_WAIT_MS`, unless it has `--bootstrap`.
 */
import type { NodeId } from '../../../wire/ids.js';
import type { MemberRecord } from '../../../wire/peer/membership.js';
import type { Gossip } from './gossip.js';
import { expectedMembers, expectsNoOthers, leavingMembers, type SavedMembership } from './memory.js';
import type { MembershipOptions } from './options.js';
import type { DialFailure } from './types.js';
import type { MemberEntry, MembershipView } from './view.js';

/** How long a node searches for others before it starts a cluster alone. */
const SEARCH_MS = 3_000;
/** How long a group that is not a majority waits to become one. */
const MAJORITY_WAIT_MS = 15_000;
/** How long a node waits for the members that were stopped together with it. They may have been stopped for good. */
const LEAVING_WAIT_MS = 10_000;

const NOTHING_SAVED: SavedMembership = { members: [], hasLeft: false };

type SeedState = 'untried' | 'answered' | DialFailure;

export interface FoundingParts {
  readonly view: MembershipView;
  readonly self: MemberEntry;
  readonly gossip: Gossip;
  isAuthentic(record: MemberRecord): boolean;
}

export class Founding {
  readonly #parts: FoundingParts;
  readonly #saved: SavedMembership;
  readonly #expected: readonly MemberRecord[];
  readonly #expectsNoOthers: boolean;
  readonly #bootstrap: boolean;
  /** A group may start a cluster only if its size has not changed for this long, twice the normal time for an answer. */
  readonly #quietMs: number;
  /** The result of the last dial of each seed. The keys never change. */
  readonly #seeds = new Map<string, SeedState>();
  /** The number of seeds, including this node's own URL if the operator has listed it. */
  readonly #seedCount: number;
  /** When this node started, plus the length of all stalls since, because a blocked node cannot meet others. */
  #startedAt = 0;
  #firstPeerMetAt: number | null = null;
  /** The number of live members, including this node, and when it last changed. */
  #liveCount = 1;
  #countChangedAt = 0;
  /** The members that this node has seen while no cluster existed. */
  readonly #founders = new Set<NodeId>();

  constructor(options: MembershipOptions, parts: FoundingParts) {
    this.#parts = parts;
    this.#saved = options.savedMembership ?? NOTHING_SAVED;
    this.#expected = expectedMembers(this.#saved);
    this.#expectsNoOthers = expectsNoOthers(options.seeds, this.#saved);
    this.#bootstrap = options.bootstrap ?? false;
    this.#quietMs = 2 * options.timing.probeTimeoutMs;
    this.#seedCount = options.seeds.length + (options.omitsOwnSeed ? 1 : 0);
    for (const seed of options.seeds) this.#seeds.set(seed, 'untried');
  }

  start(now: number): void {
    this.#startedAt = now;
  }

  extendDeadlines(blockedMs: number): void {
    this.#startedAt += blockedMs;
    if (this.#firstPeerMetAt !== null) this.#firstPeerMetAt += blockedMs;
    this.#countChangedAt += blockedMs;
  }

  onSeedAnswered(seed: string): void {
    if (this.#seeds.has(seed)) this.#seeds.set(seed, 'answered');
  }

  onDialFailed(seed: string, why: DialFailure): void {
    if (this.#seeds.has(seed)) this.#seeds.set(seed, why);
  }

  /**
   * True once this node knows a running cluster, or may start one. Call it repeatedly until then. `agreedAt` is when another
   * node last had the same view.
   */
  mayFinishJoining(agreedAt: number | undefined, now: number): boolean {
    if (agreedAt !== undefined && this.#clusterExists) return true;
    if (!this.#clusterExists) for (const { record } of this.#parts.view.entries) this.#founders.add(record.id);
    const size = this.#parts.view.liveCount;
    if (size !== this.#liveCount) this.#countChangedAt = now;
    this.#liveCount = size;
    if (this.#countSeeds('incompatible') > 0 || this.#mayHaveOutdatedHistory) return false;
    if (size > 1) this.#firstPeerMetAt ??= now;
    if (this.#awaitsLeavingMembers(now)) return false;
    if (this.#expectsNoOthers) return size === 1 || agreedAt !== undefined;
    if (size === 1) return this.#mayStartAlone(now);
    const isViewStable =
      agreedAt !== undefined && agreedAt >= this.#countChangedAt && now - this.#countChangedAt >= this.#quietMs;
    if (!isViewStable) return false;
    if (this.#isRejected) return this.#bootstrap && now - this.#startedAt >= SEARCH_MS;
    return size * 2 > this.#expectedCount || now - this.#firstPeerMetAt! >= MAJORITY_WAIT_MS;
  }

  /**
   * Called when this node becomes alive. If it starts a new cluster, saved members that have not come back are added as failed,
   * so that they stay in the table. It does so too if new nodes have started that cluster a moment earlier, because they know of no such members.
   */
  restoreFormerMembers(now: number): void {
    const isNewFounder = (id: NodeId): boolean =>
      this.#founders.has(id) && this.#saved.members.every((saved) => saved.id !== id);
    if (this.#saved.hasLeft || !this.#joinedPeers.every(({ record }) => isNewFounder(record.id))) return;
    const { view, self, gossip } = this.#parts;
    for (const record of this.#saved.members) {
      if (view.get(record.id) || !this.#parts.isAuthentic(record)) continue;
      if (view.merge(record, now, 'remembered') !== 'newer') continue;
      const { id, generation, incarnation } = record;
      view.fail(view.get(id)!, { generation, incarnation }, self.id, now, 'has not come back');
      gossip.addRecord(id, now);
      gossip.addClaim(id, now);
    }
  }

  #mayStartAlone(now: number): boolean {
    if (now - this.#startedAt < SEARCH_MS) return false;
    return this.#bootstrap || (this.#expectedCount === 1 && !this.#isRejected);
  }

  /** The number of expected nodes, including this one. Saved members with the same URL were one machine. */
  get #expectedCount(): number {
    const { url } = this.#parts.self.record;
    const otherSeeds = [...this.#seeds].filter(([seed, state]) => seed !== url && state !== 'self');
    return 1 + Math.max(otherSeeds.length, new Set(this.#expected.map((member) => member.url)).size);
  }

  /** Whether at least half of the seeds reject this node. A minority may be unrelated nodes at reused addresses. */
  get #isRejected(): boolean {
    const rejecting = this.#countSeeds('rejected');
    return rejecting > 0 && rejecting * 2 >= this.#seedCount;
  }

  /** Whether a member that stayed when this node left is still unreachable. */
  get #mayHaveOutdatedHistory(): boolean {
    if (!this.#saved.hasLeft || this.#bootstrap) return false;
    return this.#expected.some(({ id }) => !this.#parts.view.get(id)?.live);
  }

  /** The member that stopped last may have acknowledged writes alone, which a cluster without it would contradict. */
  #awaitsLeavingMembers(now: number): boolean {
    if (this.#bootstrap || now - this.#startedAt >= LEAVING_WAIT_MS) return false;
    return leavingMembers(this.#saved).some(({ id }) => !this.#parts.view.get(id)?.live);
  }

  #countSeeds(state: SeedState): number {
    return [...this.#seeds.values()].filter((other) => other === state).length;
  }

  get #clusterExists(): boolean {
    return this.#joinedPeers.length > 0;
  }

  /** The other live members that have finished joining. */
  get #joinedPeers(): MemberEntry[] {
    const { view, self } = this.#parts;
    return view.entries.filter((entry) => entry !== self && entry.live && entry.record.state !== 'joining');
  }
}
