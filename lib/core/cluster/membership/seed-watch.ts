/**
 * Redials the seeds whose node has recently failed or left. The first node of a cluster often has no seeds itself, so after a
 * restart it serves as an empty cluster until another node dials it. The random attempts of reconnector.ts would take
 * seconds. Here the nodes take turns, so that the attempts are evenly spaced, and do not grow with the cluster.
 */
import type { NodeId } from '../../../wire/ids.js';
import type { DialFailure } from './types.js';
import type { MembershipView } from './view.js';

/** The whole cluster makes one attempt in this time. */
const TURN_MS = 250;
const WATCH_MS = 15 * 60_000;
/**
 * A node that has left may still answer for this long. Afterwards a seed is only redialled while nothing answers there,
 * because it may be a DNS name or a load balancer that leads to the remaining members.
 */
const EXIT_MS = 15_000;

export interface SeedWatchPorts {
  dial(url: string): void;
  /** The seeds that are not known to lead to a live member. */
  absentSeeds(): readonly string[];
}

export class SeedWatch {
  readonly #self: NodeId;
  readonly #view: MembershipView;
  readonly #ports: SeedWatchPorts;
  /** By URL, the least recently dialled first. `isDown`: no node has answered the last dial. */
  readonly #watched = new Map<string, { readonly since: number; isDown: boolean }>();
  dueAt = Number.POSITIVE_INFINITY;

  constructor(self: NodeId, view: MembershipView, ports: SeedWatchPorts) {
    this.#self = self;
    this.#view = view;
    this.#ports = ports;
  }

  /** The member at these seeds has failed or left. All nodes learn that at about the same time, which aligns their turns. */
  add(seeds: readonly string[], now: number): void {
    if (seeds.length === 0) return;
    for (const url of seeds) this.#watched.set(url, { since: now, isDown: true });
    const turn = this.#view.entries.filter(({ id, live }) => live && id <= this.#self).length;
    this.dueAt = now + TURN_MS * turn;
  }

  onDialFailed(url: string, why: DialFailure): void {
    const seed = this.#watched.get(url);
    if (seed !== undefined) seed.isDown = why === 'refused' || why === 'timeout';
  }

  tick(now: number): void {
    const wanted = this.#view.get(this.#self)?.live ? this.#ports.absentSeeds() : [];
    for (const [url, { since }] of this.#watched)
      if (!wanted.includes(url) || now - since >= WATCH_MS) this.#watched.delete(url);
    this.dueAt = this.#watched.size === 0 ? Number.POSITIVE_INFINITY : now + TURN_MS * this.#view.liveCount;
    const next = [...this.#watched].find(([, { since, isDown }]) => isDown || now - since < EXIT_MS);
    if (next === undefined) return;
    const [url, { since }] = next;
    this.#watched.delete(url);
    this.#watched.set(url, { since, isDown: false });
    this.#ports.dial(url);
  }
}
