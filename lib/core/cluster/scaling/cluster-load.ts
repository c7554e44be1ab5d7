/**
 * How many nodes the cluster needs. Every node gets the load of all others, and computes two numbers: how many nodes
 * were needed throughout `riseMs`, which ignores a burst of reconnecting clients, and how many would have been enough,
 * with some headroom. It keeps the highest value of each in the last `fallMs`. Nodes exchange these numbers too and use
 * the highest, so that all nodes, even one that has just joined, give the same answer.
 */
import type { NodeId } from '../../../wire/ids.js';
import type { NodeUse, UseReport } from '../../../wire/peer/load-report.js';
import { explain } from './explain.js';
import { FILL_AFTER_SHRINKING, neededNodes } from './needed-nodes.js';
import type { ScalingOptions } from './options.js';
import { SlidingMax } from './sliding-max.js';

/** A count of nodes, here and on the wire, while the load has not been recorded for long enough. */
const UNKNOWN = 0;

/** The size that the cluster asks for, which an autoscaler can apply. */
export interface WantedNodes {
  /** The number of nodes. It is never less than the option `copies`. */
  readonly nodes: number;
  /** The reason for that number, in words. */
  readonly why: string;
  /** The nodes that the load alone needs, which may be fewer than `copies`. */
  readonly load: { readonly nodes: number; readonly why: string };
  /** Estimated share of all slots and clients that move if the cluster changes to this number of nodes. */
  readonly moves: number;
}

export class ClusterLoad {
  readonly #self: NodeId;
  readonly #options: ScalingOptions;
  readonly #copies: number;
  /** The latest report of each node, including this one. */
  readonly #reports = new Map<NodeId, UseReport>();
  /** A sliding minimum of the nodes needed in the last `riseMs`, kept as the maximum of the negated numbers. */
  readonly #negatedNeeds: SlidingMax;
  /** The highest value of that minimum in the last `fallMs`. */
  readonly #lasting: SlidingMax;
  /** The number of nodes that would have been enough, with some headroom, throughout the last `fallMs`. */
  readonly #enough: SlidingMax;
  #ownCounts = { nodesNeeded: UNKNOWN, nodesEnough: UNKNOWN };
  #recordedSince: number | null = null;

  constructor(self: NodeId, options: ScalingOptions, copies: number) {
    this.#self = self;
    this.#options = options;
    this.#copies = copies;
    this.#negatedNeeds = new SlidingMax(options.riseMs);
    this.#lasting = new SlidingMax(options.fallMs);
    this.#enough = new SlidingMax(options.fallMs);
  }

  get ownReport(): UseReport | undefined {
    return this.#reports.get(this.#self);
  }

  onReport(from: NodeId, report: UseReport): void {
    this.#reports.set(from, report);
  }

  /**
   * This node's report for the others. `used` is in the units of `targets`, not a fraction of them. `loadedNodes`: the nodes
   * that share the load, including this one.
   */
  report(used: NodeUse, loadedNodes: readonly NodeId[], now: number): UseReport {
    const { targets } = this.#options;
    const use = {
      clients: used.clients / targets.clients,
      cpu: used.cpu / targets.cpu,
      traffic: used.traffic / targets.traffic,
      history: used.history / targets.history,
    };
    const uses = loadedNodes.map((id) => (id === this.#self ? use : this.#reports.get(id)?.use));
    // while the report of a node is missing, the sum would be too low
    if (uses.every((each) => each !== undefined)) this.#record(uses, now);
    const loaded = new Set(loadedNodes);
    for (const id of this.#reports.keys()) if (!loaded.has(id)) this.#reports.delete(id);
    const report = { use, ...this.#ownCounts };
    this.#reports.set(this.#self, report);
    return report;
  }

  /** Equal on all nodes with the same reports. `live`: the live nodes that are not leaving. */
  wanted(live: readonly NodeId[]): WantedNodes {
    const reports = live.flatMap((id) => this.#reports.get(id) ?? []);
    const atLeast = Math.max(1, ...reports.map((report) => report.nodesNeeded));
    const enough = Math.max(UNKNOWN, ...reports.map((report) => report.nodesEnough));
    // keep the current size, unless the load needs more nodes, or fewer have been enough for `fallMs`
    const needed = Math.max(atLeast, enough === UNKNOWN ? live.length : Math.min(live.length, enough));
    const uses = reports.map((report) => report.use);
    const finding = { nodes: needed, uses, live: live.length, copies: this.#copies };
    const load = { nodes: needed, why: explain(finding) };
    const nodes = Math.max(needed, this.#copies);
    const why =
      nodes === needed
        ? explain(finding, this.#copies)
        : `each message should be kept on ${nodes} nodes, and the load needs no more`;
    return { nodes, why, load, moves: Math.abs(nodes - live.length) / Math.max(nodes, live.length) };
  }

  #record(uses: readonly NodeUse[], now: number): void {
    const { riseMs, fallMs } = this.#options;
    this.#recordedSince ??= now;
    const recordedMs = now - this.#recordedSince;
    const neededNow = neededNodes(uses, this.#copies);
    const lasting = -this.#negatedNeeds.add(-neededNow, now);
    const atLeast = this.#lasting.add(recordedMs < riseMs ? UNKNOWN : lasting, now);
    const enough = this.#enough.add(neededNodes(uses, this.#copies, FILL_AFTER_SHRINKING), now);
    this.#ownCounts = { nodesNeeded: atLeast, nodesEnough: recordedMs < fallMs ? UNKNOWN : enough };
  }
}
