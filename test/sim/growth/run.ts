/** Runs a cluster through one demand, and checks that the number of nodes does not oscillate, fall short or waste nodes. */

import { REPORT_INTERVAL_MS as STEP_MS } from '../../../lib/core/cluster/peer-network.js';
import { SCALING_DEFAULTS } from '../scaling-defaults.js';
import { SeededRandom } from '../world-random.js';
import { COPIES, ScaledCluster } from './cluster.js';
import { DEMANDS, type Demand, type DemandName } from './demand.js';

/** The longest overload allowed. Growing takes time: the load must stay high for a while, nodes start, and clients move. */
const OVERLOAD_MAX_MS = 120_000;
/** The node hours used may be at most this many times the fewest possible. */
const WASTE_MAX = 1.6;
/** How often all nodes are asked how many are needed. The answers may differ, but not twice in a row. */
const COMPARE_INTERVAL_MS = 10_000;

export interface GrowthOutcome {
  readonly violations: readonly string[];
  readonly nodesMin: number;
  readonly nodesMax: number;
  readonly nodeHours: number;
  /** The fewest node hours possible if the demand were known in advance. */
  readonly leastNodeHours: number;
  /** How often the number of nodes changed. */
  readonly changes: number;
  /** How often the average client had to move because the number of nodes changed. */
  readonly movesPerClient: number;
  /** How often the number of nodes changed from growing to shrinking or back. */
  readonly reversals: number;
  /** The longest time for which the nodes needed more processor time than they have. */
  readonly overloadMs: number;
}

export function runGrowth(seed: number, name: DemandName): GrowthOutcome {
  const random = new SeededRandom(seed);
  return new GrowthRun(DEMANDS[name](random), random).run();
}

class GrowthRun {
  readonly #demand: Demand;
  readonly #cluster: ScaledCluster;
  readonly #violations = new Set<string>();
  /** Whether the number of nodes rose or fell when it last changed. */
  #lastDirection: 'up' | 'down' | undefined;
  /** Whether the nodes' answers differed when they were last compared. */
  #disagreed = false;
  #overloadSince = Number.POSITIVE_INFINITY;
  readonly #totals = {
    nodesMin: COPIES,
    nodesMax: 0,
    /** The number of nodes, summed over all steps. */
    nodeSteps: 0,
    leastNodeSteps: 0,
    changes: 0,
    movesPerClient: 0,
    reversals: 0,
    overloadMs: 0,
  };

  constructor(demand: Demand, random: SeededRandom) {
    this.#demand = demand;
    this.#cluster = new ScaledCluster(demand, random);
  }

  run(): GrowthOutcome {
    const { durationMs, reversalsMax } = this.#demand;
    while (this.#cluster.now < durationMs - STEP_MS) this.#step();
    const { nodeSteps, leastNodeSteps, ...totals } = this.#totals;
    if (totals.reversals > reversalsMax)
      this.#violations.add(`oscillates: ${totals.reversals} reversals, but the demand justifies ${reversalsMax}`);
    if (nodeSteps > WASTE_MAX * leastNodeSteps) this.#violations.add('wastes nodes');
    return {
      violations: [...this.#violations],
      ...totals,
      nodeHours: (nodeSteps * STEP_MS) / 3_600_000,
      leastNodeHours: (leastNodeSteps * STEP_MS) / 3_600_000,
    };
  }

  #step(): void {
    const before = this.#cluster.stayingCount;
    this.#cluster.step();
    const { stayingCount, nodeCount, now } = this.#cluster;
    const totals = this.#totals;
    totals.nodeSteps += nodeCount;
    totals.leastNodeSteps += Math.max(COPIES, Math.ceil(this.#demand.users(now) / SCALING_DEFAULTS.targets.clients));
    totals.nodesMin = Math.min(totals.nodesMin, stayingCount);
    totals.nodesMax = Math.max(totals.nodesMax, stayingCount);
    if (stayingCount !== before) this.#onChange(before, stayingCount);
    this.#checkAgreement(now);
    this.#checkOverload(now);
    if (stayingCount < COPIES) this.#violations.add('fewer nodes than copies');
  }

  #onChange(before: number, after: number): void {
    const direction = after > before ? 'up' : 'down';
    if (this.#lastDirection !== undefined && direction !== this.#lastDirection) this.#totals.reversals++;
    this.#lastDirection = direction;
    this.#totals.changes++;
    this.#totals.movesPerClient += Math.abs(after - before) / Math.max(after, before);
  }

  #checkAgreement(now: number): void {
    if (now % COMPARE_INTERVAL_MS >= STEP_MS) return;
    const answers = new Set(this.#cluster.wantedCounts());
    if (answers.size > 1 && this.#disagreed) this.#violations.add(`nodes disagree: ${[...answers].join(' or ')}`);
    this.#disagreed = answers.size > 1;
  }

  #checkOverload(now: number): void {
    const isOverloaded = this.#cluster.cpu > 1;
    this.#overloadSince = isOverloaded ? Math.min(this.#overloadSince, now) : Number.POSITIVE_INFINITY;
    const overloadMs = isOverloaded ? now - this.#overloadSince : 0;
    this.#totals.overloadMs = Math.max(this.#totals.overloadMs, overloadMs);
    if (overloadMs > OVERLOAD_MAX_MS) this.#violations.add('overloaded: too few nodes for too long');
  }
}
