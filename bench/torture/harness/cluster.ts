/** Starts, restarts and drains the nodes of a run, and asks their HTTP API whether they agree on the table. */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterInfo } from '../../../lib/core/cluster/cluster-info.js';
import { removeDirectory, temporaryDirectory } from '../../harness/servers.js';
import type { Place, TortureNetwork } from './network.js';
import { type NodeSettings, TortureNode } from './node-process.js';

const REQUEST_TIMEOUT_MS = 2_000;
const POLL_INTERVAL_MS = 50;
/** Far longer than healthy nodes need. */
const AGREE_TIMEOUT_MS = 30_000;
const DRAIN_TIMEOUT_MS = 90_000;

export interface TortureClusterOptions {
  readonly network: TortureNetwork;
  /** Options of `halod start` for every node. */
  readonly options: readonly string[];
  /** The nodes keep their history on disk, beside their keys. */
  readonly onDisk?: boolean | undefined;
  /** Whether the nodes log everything, for debugging; true by default, but costs CPU time. */
  readonly isVerbose?: boolean;
  readonly onLog?: NodeSettings['onLog'];
}

/** Waits for a result of `probe` other than undefined or false. After the timeout it throws an error that ends with `why()`. */
export async function until<T>(
  what: string,
  timeoutMs: number,
  probe: () => Promise<T | undefined> | T | undefined,
  why: () => string = () => '',
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const result = await probe();
    if (result !== undefined && result !== false) return result;
    if (performance.now() > deadline) throw new Error(`${what}: not within ${timeoutMs / 1_000} s ${why()}`.trim());
    await pause(POLL_INTERVAL_MS);
  }
}

/** A node's view of the cluster; undefined if it does not answer. */
export async function viewOf(url: string): Promise<ClusterInfo | undefined> {
  try {
    const response = await fetch(`${url}/v1/cluster`, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
    return response.ok ? ((await response.json()) as ClusterInfo) : undefined;
  } catch {
    return undefined;
  }
}

export class TortureCluster {
  /** By name. A restarted node replaces the former one. */
  readonly nodes = new Map<string, TortureNode>();
  readonly network: TortureNetwork;
  /** Of all nodes that were ever started. */
  readonly namesById = new Map<string, string>();
  /** Where a node keeps its files. A scenario may replace this before the first node starts. */
  machineOf = (name: string): Pick<NodeSettings, 'options' | 'environment'> => {
    const path = join(this.#directory, name);
    return { options: this.#settings.onDisk ? ['--data', path] : ['--key-file', `${path}.key`] };
  };
  readonly #settings: TortureClusterOptions;
  readonly #directory = temporaryDirectory();
  readonly #places = new Map<string, Place>();

  constructor(settings: TortureClusterOptions) {
    this.network = settings.network;
    this.#settings = settings;
  }

  /** The nodes that run and are not paused. */
  get live(): TortureNode[] {
    return [...this.nodes.values()].filter((node) => node.isLive);
  }

  /** URLs of all nodes that were ever started and not removed: what an application would be configured with. */
  get urls(): string[] {
    return [...this.nodes.values()].map((node) => node.url);
  }

  /** Starts the nodes `n1`, `n2` and so on, one after the other, and waits until all agree on the table. */
  async startAll(count: number, release?: string): Promise<void> {
    for (let i = 1; i <= count; i++) await this.start(`n${i}`, [], release);
    await this.untilAgreed();
  }

  /** Starts a node, or restarts it with the same identity. `release`: the folder of another release of halod. */
  async start(name: string, extraOptions: readonly string[] = [], release?: string): Promise<TortureNode> {
    let place = this.#places.get(name);
    if (place === undefined) {
      place = this.network.addNodePlace(name);
      this.#places.set(name, place);
    }
    const seeds = this.urls.filter((url) => url !== this.nodes.get(name)?.url).flatMap((url) => ['--seed', url]);
    const { options, isVerbose, onLog } = this.#settings;
    const machine = this.machineOf(name);
    const allOptions = [...machine.options, ...seeds, ...options, ...extraOptions];
    const node = await TortureNode.start({ ...machine, place, options: allOptions, release, isVerbose, onLog });
    this.nodes.set(name, node);
    this.namesById.set(node.id, name);
    return node;
  }

  node(name: string): TortureNode {
    const node = this.nodes.get(name);
    if (node === undefined) throw new Error(`no node ${name}`);
    return node;
  }

  /** Asks a node to leave. Returns how many ms that took. @throws if it does not exit with 0 */
  async drain(name: string): Promise<number> {
    const node = this.node(name);
    const startedAt = performance.now();
    node.signal('SIGTERM');
    const exit = await Promise.race([node.exited, pause(DRAIN_TIMEOUT_MS, 'a timeout', { ref: false })]);
    if (exit !== 0) throw new Error(`${name} ended its drain with ${exit}:\n${node.log.slice(-5).join('\n')}`);
    return performance.now() - startedAt;
  }

  /** Forgets a node that has left for good. */
  remove(name: string): void {
    this.nodes.delete(name);
  }

  /**
   * Waits until all live nodes have the same table, in which each of them owns slots and no other node does. `among`: only
   * these nodes, such as one side of a partition.
   */
  async untilAgreed(timeoutMs = AGREE_TIMEOUT_MS, among?: readonly TortureNode[]): Promise<ClusterInfo> {
    let views: readonly (ClusterInfo | undefined)[] = [];
    return until(
      'all nodes agree',
      timeoutMs,
      async () => {
        const nodes = among ?? this.live;
        views = await Promise.all(nodes.map((node) => viewOf(node.url)));
        const first = views[0];
        if (first === undefined) return undefined;
        const ids = new Set(nodes.map((node) => node.id));
        const isSame = views.every((view) => view !== undefined && view.iteration === first.iteration);
        return isSame && views.every((view) => consistsOf(view!, ids)) ? first : undefined;
      },
      () => views.map((view) => view && `${view.self}: ${view.iteration} ${view.nodes.map(describe)}`).join('; '),
    );
  }

  async close(): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.kill()));
    this.network.close();
    removeDirectory(this.#directory);
  }
}

/** Whether exactly these nodes own slots, and as many nodes are alive. */
function consistsOf(view: ClusterInfo, ids: ReadonlySet<string>): boolean {
  const owners = view.nodes.filter((node) => node.slots > 0);
  const alive = view.nodes.filter((node) => node.state === 'alive');
  return owners.length === ids.size && alive.length === ids.size && owners.every((node) => ids.has(node.id));
}

function describe({ id, state, slots }: ClusterInfo['nodes'][number]): string {
  return `${id.slice(0, 4)} ${state} ${slots}`;
}
