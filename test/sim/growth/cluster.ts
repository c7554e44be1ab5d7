/**
 * A simulated cluster whose autoscaler gives it as many nodes as it asks for. Each node runs the product's own `ClusterLoad` and
 * receives the load reports of the others. Clients, processors and the autoscaler are simple models. Time advances in steps of
 * one report interval.
 */

import { REPORT_INTERVAL_MS as STEP_MS } from '../../../lib/core/cluster/peer-network.js';
import { ClusterLoad } from '../../../lib/core/cluster/scaling/cluster-load.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import type { UseReport } from '../../../lib/wire/peer/load-report.js';
import { SCALING_DEFAULTS } from '../scaling-defaults.js';
import type { SeededRandom } from '../world-random.js';
import type { Demand, DemandFault } from './demand.js';

/** Each message is on this many nodes, so the cluster never has fewer. */
export const COPIES = 3;
/** How often the autoscaler asks a node how many nodes the cluster needs. */
const SCALING_INTERVAL_MS = 15_000;
/** The time from the start of a node until it serves. */
const NODE_START_MS = 30_000;
const NODE_DRAIN_MS = 20_000;
/** Clients that a node accepts in one step, at 2,000 per second. */
const ADMITTED_PER_STEP = 2_000 * (STEP_MS / 1_000);
/** Share of the clients without a connection that try again in one step. */
const RETRYING_SHARE = 0.3;
/** A node closes a silently broken connection after this long, because its ping got no answer. */
const PING_TIMEOUT_MS = 35_000;
/** Share of a processor that a node needs: at rest, for each client, and for each new connection per second. */
const CPU = { base: 0.02, client: 5e-5, connect: 3e-4 } as const;

interface SimulatedNode {
  readonly id: NodeId;
  readonly load: ClusterLoad;
  readonly servesAt: number;
  /** Infinite until the node begins to leave. */
  stopsAt: number;
  clients: number;
  /** Connections that are broken, but count as clients until the node notices at `until`. */
  broken: { readonly until: number; readonly count: number }[];
  /** Demand for processor time, as a share of one processor. */
  cpu: number;
}

export class ScaledCluster {
  readonly #random: SeededRandom;
  readonly #demand: Demand;
  readonly #faults: DemandFault[];
  #nodes: SimulatedNode[] = [];
  /** Number of nodes started so far, for their ids. */
  #started = 0;
  /** Clients without a connection. */
  #offline = 0;
  now = 0;

  constructor(demand: Demand, random: SeededRandom) {
    this.#demand = demand;
    this.#random = random;
    this.#faults = [...demand.faults];
    for (let i = 0; i < COPIES; i++) this.#start(0);
  }

  /** What each serving node answers when asked how many nodes the cluster needs. */
  wantedCounts(): number[] {
    return this.#serving().map((node) => node.load.wanted(this.#stayingIds()).nodes);
  }

  /** Number of nodes, including those that are starting or leaving. */
  get nodeCount(): number {
    return this.#nodes.length;
  }

  /** Number of nodes that are not leaving. */
  get stayingCount(): number {
    return this.#nodes.filter((node) => node.stopsAt === Number.POSITIVE_INFINITY).length;
  }

  /** Average demand for processor time per node, as a share of one processor. Above 1, the nodes are overloaded. */
  get cpu(): number {
    const serving = this.#serving();
    return serving.reduce((sum, node) => sum + node.cpu, 0) / serving.length;
  }

  step(): void {
    this.now += STEP_MS;
    this.#nodes = this.#nodes.filter((node) => this.now < node.stopsAt);
    while (this.#faults[0] !== undefined && this.#faults[0].at <= this.now) this.#applyFault(this.#faults.shift()!);
    this.#connect();
    this.#report();
    if (this.now % SCALING_INTERVAL_MS < STEP_MS) this.#scale();
  }

  #start(servesAt: number): void {
    const id = `node-${++this.#started}` as NodeId;
    const load = new ClusterLoad(id, SCALING_DEFAULTS, COPIES);
    const stopsAt = Number.POSITIVE_INFINITY;
    this.#nodes.push({ id, load, servesAt, stopsAt, clients: 0, broken: [], cpu: 0 });
  }

  #serving(): SimulatedNode[] {
    return this.#nodes.filter((node) => this.now >= node.servesAt);
  }

  /** The ids of the serving nodes that are not leaving. */
  #stayingIds(): NodeId[] {
    return this.#serving()
      .filter((node) => node.stopsAt === Number.POSITIVE_INFINITY)
      .map((node) => node.id);
  }

  /** Spreads the clients evenly over the serving nodes that are not leaving. Each accepts new clients at a limited rate. */
  #connect(): void {
    const serving = this.#serving();
    const staying = serving.filter((node) => node.stopsAt === Number.POSITIVE_INFINITY);
    const connected = this.#demand.users(this.now) - this.#offline;
    const retrying = this.#offline * RETRYING_SHARE;
    this.#offline -= retrying;
    const share = (connected + retrying) / staying.length;
    for (const node of serving) {
      const target = staying.includes(node) ? share : 0;
      const clientsBefore = node.clients;
      node.clients = Math.min(target, clientsBefore + ADMITTED_PER_STEP);
      node.broken = node.broken.filter(({ until }) => this.now < until);
      // reconnecting clients cost processor time even where the number of clients does not rise
      const connects = Math.max(0, node.clients - clientsBefore, retrying / staying.length);
      node.cpu = CPU.base + CPU.client * node.clients + CPU.connect * (connects / (STEP_MS / 1_000));
    }
  }

  #applyFault({ kind }: DemandFault): void {
    const serving = this.#serving();
    if (kind === 'crash') {
      const node = this.#random.pick(serving);
      this.#offline += node.clients;
      this.#nodes = this.#nodes.filter((other) => other !== node);
      return this.#start(this.now + NODE_START_MS);
    }
    // 'silence'
    for (const node of serving) {
      const count = node.clients / 2;
      node.broken.push({ until: this.now + PING_TIMEOUT_MS, count });
      node.clients -= count;
      this.#offline += count;
    }
  }

  #report(): void {
    const serving = this.#serving();
    const ids = serving.map((node) => node.id);
    const reports: [NodeId, UseReport][] = serving.map((node) => {
      const clients = Math.round(node.clients + node.broken.reduce((sum, { count }) => sum + count, 0));
      const used = { clients, cpu: Math.min(1, node.cpu), traffic: 0, history: 0 };
      return [node.id, node.load.report(used, ids, this.now)];
    });
    for (const node of serving) for (const [id, report] of reports) if (id !== node.id) node.load.onReport(id, report);
  }

  /** Acts as the autoscaler: asks any node, starts all missing nodes, and removes surplus ones one at a time. */
  #scale(): void {
    const wanted = this.#random.pick(this.#serving()).load.wanted(this.#stayingIds()).nodes;
    for (let missing = wanted - this.stayingCount; missing > 0; missing--) this.#start(this.now + NODE_START_MS);
    const isOneLeaving = this.stayingCount < this.nodeCount;
    if (this.stayingCount <= wanted || isOneLeaving) return;
    const newest = this.#nodes.at(-1)!;
    newest.stopsAt = this.now + NODE_DRAIN_MS;
  }
}
