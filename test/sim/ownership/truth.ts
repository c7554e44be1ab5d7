/**
 * The actual state of the simulated cluster, which the checkers compare with the views of the nodes: which processes run, which
 * are paused, and which can reach each other.
 */
import type { NodeId } from '../../../lib/wire/ids.js';
import { idOfNumber } from '../membership/member-program.js';
import type { World } from '../world.js';
import type { NodeProgram } from './node-program.js';

/**
 * Whether two hosts can reach each other, directly or via other hosts. `unclear`: only by different routes there and back, so
 * each host may or may not consider the other dead.
 */
export type Relation = 'connected' | 'separated' | 'unclear';

export class GroundTruth {
  readonly #world: World;
  readonly #hostOf = new Map<NodeId, number>();
  /** From host → to host: whether the direct path works. */
  #open: boolean[][] = [];
  /** Whether the two can reach each other via any number of hosts, using only paths that work in both directions. */
  #connected: boolean[][] = [];
  /** From host → to host: whether messages get there via any number of hosts, even over one-way paths. */
  #reaches: boolean[][] = [];

  constructor(world: World) {
    this.#world = world;
    for (const { index } of world.hosts) this.#hostOf.set(idOfNumber(index), index);
  }

  hostOf(id: NodeId): number {
    return this.#hostOf.get(id)!;
  }

  /** The program on the host; undefined if no process runs. */
  programOn(host: number): NodeProgram | undefined {
    return this.#world.hosts[host]?.process?.program as NodeProgram | undefined;
  }

  paused(host: number): boolean {
    return (this.#world.hosts[host]?.process?.stalledUntil ?? 0) > this.#world.now;
  }

  /** Whether dials to the host time out instead of being refused. */
  silent(host: number): boolean {
    return this.#world.hosts[host]!.silent;
  }

  /** Whether the host's process runs and is not paused. */
  awake(host: number): boolean {
    return this.programOn(host) !== undefined && !this.paused(host);
  }

  /** The programs of all processes that run, including paused ones. */
  get programs(): NodeProgram[] {
    return this.#world.hosts.map(({ index }) => this.programOn(index)).filter((p) => p !== undefined);
  }

  /** Computes the paths again. Call this after processes or faults have changed. */
  refresh(): void {
    const { hosts, conditions, now } = this.#world;
    const open = hosts.map((from) =>
      hosts.map(
        (to) =>
          from === to ||
          (!conditions.blocked(from.index, to.index) && conditions.cloggedUntil(from.index, to.index) <= now),
      ),
    );
    const awake = hosts.map(({ index }) => this.awake(index));
    this.#open = open;
    this.#reaches = reachability(open, awake);
    this.#connected = reachability(
      open.map((row, from) => row.map((isOpen, to) => isOpen && open[to]![from]!)),
      awake,
    );
  }

  relation(a: number, b: number): Relation {
    if (this.#connected[a]![b]) return 'connected';
    return this.#reaches[a]![b] && this.#reaches[b]![a] ? 'unclear' : 'separated';
  }

  /** Whether the path between this host and any running node is cut in at least one direction. */
  hasCutLink(host: number): boolean {
    return this.programs.some((other) => this.isCut(host, other.host));
  }

  /** Whether the direct path between two hosts is cut in at least one direction. */
  isCut(a: number, b: number): boolean {
    return !this.#open[a]![b] || !this.#open[b]![a];
  }

  /** Number of nodes on this host's side of a partition: those that are awake and connected to it, including its own node. */
  sideSizeOf(host: number): number {
    return this.#world.hosts.filter(({ index }) => this.awake(index) && this.relation(host, index) === 'connected')
      .length;
  }

  /** No link between running nodes is cut or clogged, and no node is paused. */
  get isUndisturbed(): boolean {
    const running = this.programs.map(({ host }) => host);
    return running.every((a) => !this.paused(a) && running.every((b) => this.#open[a]![b]));
  }
}

/** Which hosts can reach which others, directly or via any number of awake hosts. */
function reachability(open: readonly (readonly boolean[])[], awake: readonly boolean[]): boolean[][] {
  const reach = open.map((row) => [...row]);
  for (let via = 0; via < reach.length; via++) {
    if (!awake[via]) continue;
    for (let from = 0; from < reach.length; from++) {
      if (!reach[from]![via]) continue;
      for (let to = 0; to < reach.length; to++) if (reach[via]![to]) reach[from]![to] = true;
    }
  }
  return reach;
}
