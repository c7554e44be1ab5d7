/**
 * Adds and removes nodes of a local cluster as its load changes. The nodes themselves compute how many are needed.
 * Missing nodes are started together, which moves fewer clients than starting them one by one. Superfluous nodes leave one
 * at a time.
 */
import type { ClusterInfo } from '../core/cluster/cluster-info.js';
import { CommandError } from './failure.js';
import { getCluster } from './request.js';

const CHECK_INTERVAL_MS = 500;

export interface ScaledNodes {
  /** URLs of the nodes that serve and are not leaving. */
  serving(): readonly string[];
  /** Starts one more node; resolves when it serves. */
  start(): Promise<unknown>;
  /** Drains one of the nodes; resolves when it is gone. */
  removeOne(): Promise<unknown>;
}

export interface ScalerOptions {
  readonly min: number;
  readonly max: number;
  readonly apiKey?: string | undefined;
  /** The cluster needs more or fewer nodes (`to`) than it has (`from`). */
  onDecision(from: number, to: number, why: string): void;
  onError(message: string): void;
}

export class Scaler {
  readonly #nodes: ScaledNodes;
  readonly #options: ScalerOptions;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;
  #lastWanted = 0;

  constructor(nodes: ScaledNodes, options: ScalerOptions) {
    this.#nodes = nodes;
    this.#options = options;
  }

  /** Starts to check the load repeatedly. If a check adds or removes nodes, the next one waits until that is complete. */
  run(): void {
    this.#timer = setTimeout(async () => {
      await this.#adjust().catch((error: Error) => this.#options.onError(error.message));
      if (!this.#isStopped) this.run();
    }, CHECK_INTERVAL_MS);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  async #adjust(): Promise<void> {
    const cluster = await this.#askCluster();
    if (this.#isStopped) return;
    const { min, max, onDecision } = this.#options;
    const serving = this.#nodes.serving();
    const { nodes: needed, why } = cluster
      ? nodesToRun(cluster, serving)
      : { nodes: serving.length, why: 'no node answers' };
    const wanted = Math.min(max, Math.max(min, needed));
    // each check removes only one node, so do not report the same decision again
    if (wanted > serving.length || (wanted < serving.length && wanted !== this.#lastWanted))
      onDecision(serving.length, wanted, why);
    this.#lastWanted = wanted;
    if (wanted < serving.length) await this.#nodes.removeOne();
    const missing = Math.max(0, wanted - serving.length);
    const started = await Promise.allSettled(Array.from({ length: missing }, () => this.#nodes.start()));
    for (const result of started) if (result.status === 'rejected') throw result.reason;
  }

  async #askCluster(): Promise<ClusterInfo | null> {
    for (const node of this.#nodes.serving()) {
      try {
        return await getCluster({ node, apiKey: this.#options.apiKey });
      } catch (error) {
        // a node that cannot be reached may have just ended, so ask the next one
        if (!(error instanceof CommandError && error.code === 'unreachable')) throw error;
      }
    }
    return null;
  }
}

/**
 * How many nodes the scaler should run; `serving` has the URLs of those that it runs now. It follows the load alone, because
 * `--min` may be below `--copies`.
 */
export function nodesToRun({ nodes, acks, wanted: { load } }: ClusterInfo, serving: readonly string[]) {
  // a cluster that keeps its size asks for all its members, including those that were started by hand or have just died
  const others = nodes.filter(
    ({ url, state }) => ['joining', 'alive', 'suspect'].includes(state) && !serving.includes(url),
  );
  const needed = Math.min(load.nodes, Math.max(serving.length, load.nodes - others.length));
  // failed members count towards the cluster's size, and a cluster of three or more refuses publishes with fewer than `acks` nodes
  if (needed < acks && nodes.some(({ state, replaced }) => state === 'failed' && !replaced))
    return { nodes: acks, why: `publishes need ${acks} nodes while failed nodes count as members` };
  return { nodes: needed, why: load.why };
}
