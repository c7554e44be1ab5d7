/**
 * Tries to reach lost nodes again: failed and forgotten members, and seeds whose URL leads to no live member. All nodes
 * together make a constant number of attempts per second, so the cost does not grow with the cluster. After a partition the
 * two halves find each other within seconds, whatever the seeds are. A node that is alone tries more often.
 *
 * A seed that has led to a member, or to this node, may lead to others too: it may be a DNS name or a load balancer. So it is
 * still dialled now and then, unless it is the URL of another member.
 */
import type { NodeId } from '../../../wire/ids.js';
import type { MemberRecord } from '../../../wire/peer/membership.js';
import type { Random } from '../../runtime/random.js';
import type { MembershipOptions, MembershipTiming } from './options.js';
import type { MembershipView } from './view.js';

/** How long a node that is alone waits before it tries its seeds again. The time doubles with each attempt, up to the maximum. */
const SEED_RETRY_MIN_MS = 200;
const SEED_RETRY_MAX_MS = 5_000;
/** Of the members that the node knew before its restart, at most this many are dialled together. */
const DIALS_MAX = 16;
/** Minimum time between the attempts of a node that is not alone. */
const DIAL_INTERVAL_MIN_MS = 500;
/** While there are failed members, one in this many attempts to reach a lost member goes to a forgotten one. */
const FORGOTTEN_EVERY = 10;
/** With one in this many attempts, a seed that has answered is dialled as well. */
const ANSWERED_SEED_EVERY = 3;

export interface ReconnectorPorts {
  /** Opens a link to a member by its record's URL. */
  connect(id: NodeId, url: string): void;
  /** Opens a link to whichever node answers at this URL. */
  dial(url: string): void;
  random: Random;
}

export class Reconnector {
  readonly #timing: MembershipTiming;
  readonly #view: MembershipView;
  readonly #selfUrl: string;
  readonly #seeds: readonly string[];
  /** The members that this node knew before its restart. They are dialled while it is alone. */
  readonly #formerMembers: readonly MemberRecord[];
  /** Seeds that led back to this node when they were last dialled. A DNS name may lead to another node later. */
  readonly #ownSeeds = new Set<string>();
  readonly #ports: ReconnectorPorts;
  readonly #lastPeerBySeed = new Map<string, NodeId>();
  /** Invariant: `SEED_RETRY_MIN_MS` <= `#seedRetryMs` <= `SEED_RETRY_MAX_MS`. */
  #seedRetryMs = SEED_RETRY_MIN_MS;
  dueAt = Number.POSITIVE_INFINITY;

  constructor(options: MembershipOptions, view: MembershipView, ports: ReconnectorPorts) {
    this.#timing = options.timing;
    this.#view = view;
    this.#selfUrl = options.url;
    this.#seeds = options.seeds;
    this.#formerMembers = options.savedMembership?.members ?? [];
    this.#ports = ports;
  }

  /**
   * Whether `peer` belongs to this cluster, although it has answered at `url` in place of another member. Addresses are reused,
   * also by other clusters with the same secrets, so only a seed may lead to an unknown node.
   */
  belongs(peer: NodeId, url: string): boolean {
    if (this.#seeds.includes(url) || this.#view.recordOf(peer) !== undefined) return true;
    return this.#formerMembers.some(({ id }) => id === peer);
  }

  /** The seeds that have led to this member. */
  seedsOf({ id, url }: MemberRecord): string[] {
    return this.#seeds.filter((seed) => seed === url || this.#lastPeerBySeed.get(seed) === id);
  }

  get absentSeeds(): string[] {
    return this.#classifySeeds().absent;
  }

  start(now: number): void {
    this.#dialSeedsAndFormerMembers();
    this.dueAt = now + SEED_RETRY_MIN_MS * (1 + this.#ports.random.next());
  }

  onSeedAnswered(url: string, peer: NodeId): void {
    if (!this.#seeds.includes(url)) return;
    this.#lastPeerBySeed.set(url, peer);
    this.#ownSeeds.delete(url);
  }

  /** The URL leads to this node itself, so no node is missing there. */
  onSeedIsSelf(url: string): void {
    if (this.#seeds.includes(url)) this.#ownSeeds.add(url);
  }

  tick(now: number): void {
    const { random } = this.#ports;
    if (this.#view.liveCount <= 1) {
      this.#dialSeedsAndFormerMembers();
      this.#dialLost(now);
      this.dueAt = now + this.#seedRetryMs * (0.5 + random.next());
      this.#seedRetryMs = Math.min(SEED_RETRY_MAX_MS, this.#seedRetryMs * 2);
      return;
    }
    this.#seedRetryMs = SEED_RETRY_MIN_MS;
    const { absent, answered } = this.#classifySeeds();
    if (answered.length > 0 && random.below(ANSWERED_SEED_EVERY) === 0)
      this.#ports.dial(answered[random.below(answered.length)] as string);
    // half of the attempts go to absent seeds, if there are any
    if (absent.length > 0 && random.below(2) === 0) this.#ports.dial(absent[random.below(absent.length)] as string);
    else this.#dialLost(now);
    // exponentially distributed waits spread the attempts of all nodes evenly
    const meanMs = (1_000 * this.#view.liveCount) / this.#timing.reconnectPerSecond;
    this.dueAt = now + Math.max(DIAL_INTERVAL_MIN_MS, -Math.log(1 - random.next()) * meanMs);
  }

  #dialSeedsAndFormerMembers(): void {
    for (const url of this.#seeds) this.#ports.dial(url);
    const former = this.#formerMembers.filter(({ url }) => url !== this.#selfUrl && !this.#seeds.includes(url));
    const start = former.length > DIALS_MAX ? this.#ports.random.below(former.length) : 0;
    for (let i = 0; i < Math.min(former.length, DIALS_MAX); i++) {
      const { id, url } = former[(start + i) % former.length] as MemberRecord;
      this.#ports.connect(id, url);
    }
  }

  /** The seeds that may lead to an unknown node. `answered`: this node or a live member has answered there. `absent`: the rest. */
  #classifySeeds(): { absent: string[]; answered: string[] } {
    const groups = { absent: [] as string[], answered: [] as string[] };
    const memberUrls = new Set(this.#view.entries.filter((entry) => entry.live).map(({ record }) => record.url));
    for (const url of this.#seeds) {
      const peer = this.#lastPeerBySeed.get(url);
      if (url === this.#selfUrl) groups.answered.push(url);
      else if (memberUrls.has(url)) continue;
      else if (this.#ownSeeds.has(url) || (peer !== undefined && this.#view.get(peer)?.live)) groups.answered.push(url);
      else groups.absent.push(url);
    }
    return groups;
  }

  /** Dials one random member that has failed, or that was forgotten and has only a tombstone in the view. */
  #dialLost(now: number): void {
    const { random } = this.#ports;
    const failed = this.#view.entries.filter((entry) => entry.state === 'failed');
    if (failed.length > 0 && random.below(FORGOTTEN_EVERY) > 0) {
      const entry = failed[random.below(failed.length)]!;
      return this.#ports.connect(entry.id, entry.record.url);
    }
    if (this.#view.tombstones.size === 0) return;
    const forgotten = [...this.#view.tombstones.values()].filter(
      ({ record, forgottenAt }) => record.state !== 'left' && now - forgottenAt < this.#timing.tombstoneMs,
    );
    const tombstone = forgotten[random.below(Math.max(1, forgotten.length))];
    if (tombstone) this.#ports.connect(tombstone.record.id, tombstone.record.url);
  }
}
