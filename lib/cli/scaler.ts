/**
 * Adds and removes nodes of a local cluster as its load changes. The nodes themselves compute how many are needed.
 * Missing nodes are started together, which moves fewer clients than starting them one by one. Superfluous nodes leave one
 * at a time.
 */
import type { WantedNodes } from '../core/cluster/scaling/cluster-load.js';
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
    const { min, max, onDecision } = this.#options;
    const serving = this.#nodes.serving();
    const { nodes: needed, why } = await this.#nodesForLoad(serving);
    const wanted = Math.min(max, Math.max(min, needed));
    if (this.#isStopped) return;
    // each check removes only one node, so do not report the same decision again
    if (wanted !== serving.length && wanted !== this.#lastWanted) onDecision(serving.length, wanted, why);
    this.#lastWanted = wanted;
    if (wanted < serving.length) await this.#nodes.removeOne();
    const missing = Math.max(0, wanted - serving.length);
    const started = await Promise.allSettled(Array.from({ length: missing }, () => this.#nodes.start()));
    for (const result of started) if (result.status === 'rejected') throw result.reason;
  }

  /** How many nodes the load needs. Ignores the minimum that `--copies` sets, because `--min` may be below it. */
  async #nodesForLoad(urls: readonly string[]): Promise<WantedNodes['load']> {
    for (const node of urls) {
      try {
        return (await getCluster({ node, apiKey: this.#options.apiKey })).wanted.load;
      } catch (error) {
        // a node that cannot be reached may have just ended, so ask the next one
        if (!(error instanceof CommandError && error.code === 'unreachable')) throw error;
      }
    }
    return { nodes: urls.length, why: 'no node answers' };
  }
}
