/** The nodes of one run of a case, with the steady load beside it, and the measurement of the case's work. */
import { setTimeout as pause } from 'node:timers/promises';
import { type RemoteProcess, startRemote } from '../../harness/remote.js';
import { percentiles, sum } from '../../harness/stats.js';
import { TortureCluster, until } from '../../torture/harness/cluster.js';
import { LoopbackNetwork, loopbackPlace, type Place } from '../../torture/harness/network.js';
import type { TortureNode } from '../../torture/harness/node-process.js';
import type { SteadyLoad } from './steady-load.js';

const QUIET_MS = 1_500;
const PROBE_TIMEOUT_MS = 60_000;

export interface Measurement {
  /** Processor time of all nodes for one unit of the work, without what they use for the steady load alone. */
  readonly microsPerUnit: number;
  /** The most processor time that a node used in one turn of its event loop. */
  readonly longestTurnMs: number;
  /** From publish to delivery, of the steady load. */
  readonly worstDelayMs: number;
  readonly p99Ms: number;
  /** The same before the work began. */
  readonly quietP99Ms: number;
  readonly seconds: number;
}

/** What turn-probe.ts prints. */
interface Turns {
  readonly longestMs: number;
  readonly cpuMs: number;
}

class ProbedNetwork extends LoopbackNetwork {
  override readonly addNodePlace = (name: string): Place => {
    const { NODE_OPTIONS = '', BENCH_NODE_OPTIONS = '' } = process.env;
    const options = `${NODE_OPTIONS} ${BENCH_NODE_OPTIONS} --import=${new URL('turn-probe.js', import.meta.url)}`;
    return { ...loopbackPlace(name), prefix: ['env', `NODE_OPTIONS=${options}`] };
  };
}

export class ScaleBed {
  readonly cluster: TortureCluster;
  readonly #remotes: RemoteProcess<object>[] = [];

  constructor(options: readonly string[], onDisk: boolean | undefined) {
    this.cluster = new TortureCluster({ network: new ProbedNetwork(), options, onDisk, isVerbose: false });
  }

  /** Runs a module that calls `exposeToParent` in a process of its own, until the run ends. */
  async startRemote<T extends object>(
    module: URL,
    setup: unknown,
    prefix?: readonly string[],
  ): Promise<RemoteProcess<T>> {
    const remote = await startRemote<T>(module, setup, prefix);
    this.#remotes.push(remote);
    return remote;
  }

  /** A call of the app at the first node. Resolves with the answer's JSON. @throws if it is refused */
  async call<T>(method: string, path: string, body?: unknown): Promise<T> {
    const response = await fetch(this.cluster.urls[0] + path, {
      method,
      headers: { 'content-type': 'application/json' },
      body: body === undefined ? null : JSON.stringify(body),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return JSON.parse(text) as T;
  }

  /** Measures `work`, which resolves with the number of units that it has done. The steady load first runs alone for `quietMs`. */
  async measure(work: () => Promise<number>, quietMs = QUIET_MS): Promise<Measurement> {
    // Linux shares the cores among sessions first, so in this one the load would wait behind the readers of a room
    const module = new URL('steady-load.js', import.meta.url);
    const remote = await this.startRemote<SteadyLoad>(module, this.cluster.urls, ['setsid']);
    const load = remote.object;
    await load.start();
    // the first messages run code that is not compiled yet
    await pause(QUIET_MS);
    const lap = async () => ({ delaysMs: await load.takeDelaysMs(), ...(await this.#probe()) });
    const start = await lap();
    await pause(quietMs);
    const quiet = await lap();
    const units = await work();
    const busy = await lap();
    remote.end();
    const quietCores = (quiet.cpuMs - start.cpuMs) / (quiet.at - start.at);
    const workMs = busy.cpuMs - quiet.cpuMs - quietCores * (busy.at - quiet.at);
    const [p99Ms, worstDelayMs] = percentiles(busy.delaysMs, 0.99, 1);
    return {
      microsPerUnit: (workMs * 1e3) / units,
      longestTurnMs: busy.longestMs,
      worstDelayMs: worstDelayMs!,
      p99Ms: p99Ms!,
      quietP99Ms: percentiles(quiet.delaysMs, 0.99)[0]!,
      seconds: (busy.at - quiet.at) / 1e3,
    };
  }

  /** Starts one more node. Its start does not count as a turn, but its processor time counts as work. */
  async addNode(): Promise<TortureNode> {
    const node = await this.cluster.start(`n${this.cluster.nodes.size + 1}`);
    await turnsOf(node);
    return node;
  }

  async close(): Promise<void> {
    for (const remote of this.#remotes) remote.end();
    await this.cluster.close();
  }

  async #probe(): Promise<Turns & { readonly at: number }> {
    const at = performance.now();
    const all = await Promise.all(this.cluster.live.map(turnsOf));
    return { at, cpuMs: sum(all.map((t) => t.cpuMs)), longestMs: Math.max(...all.map((t) => t.longestMs)) };
  }
}

async function turnsOf(node: TortureNode): Promise<Turns> {
  const newest = () => node.log.findLast((line) => line.startsWith('{"event":"turns"'));
  // no two answers are the same, because the processor time rises
  const previous = newest();
  node.signal('SIGUSR2');
  await until(`${node.name} reports its turns`, PROBE_TIMEOUT_MS, () => newest() !== previous && newest());
  return JSON.parse(newest()!) as Turns;
}
