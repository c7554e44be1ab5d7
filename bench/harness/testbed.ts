/**
 * The environment of one run: a new cluster, the two processes of the load generator (one publishes, one reads), and a temporary
 * directory. `mark` and `since` measure deliveries and the CPU time of servers, generator and other processes.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { killChildren, type RunningProcess } from '../../lib/cli/start/processes.js';
import type { ComparedSystem, StartedCluster } from '../peers/system.js';
import type { ChannelKind } from '../peers/wires/wire.js';
import { type Faults, missingOf } from './checker.js';
import { cpuMsOf, machineBusyMs, pssBytesOf, writesOf } from './proc.js';
import type { LoadPublisher, PublisherSetup } from './publisher.js';
import type { Readers } from './readers.js';
import { type Remote, type RemoteProcess, startRemote } from './remote.js';
import { killTree, pidsOf, removeDirectory, temporaryDirectory } from './servers.js';
import { sum } from './stats.js';

export interface TestbedSetup {
  readonly kind: ChannelKind;
  readonly readers: number;
  /** By default one for each reader. */
  readonly channels?: number;
  readonly payloadBytes: number;
  readonly wantsAcks?: boolean;
  readonly apps?: PublisherSetup['apps'];
  /** Extra command-line options for halod's nodes. */
  readonly options?: readonly string[];
  /** Options of Node.js itself, for servers that run on it. */
  readonly nodeJsOptions?: string;
}

export type Figures = Readonly<Record<string, number>>;

export interface RunOutcome {
  readonly figures: Figures;
  /** All must be 0 in a valid run, except `lost` for systems that do not guarantee delivery. */
  readonly faults: Faults & { readonly lost: number };
  readonly problems: readonly string[];
}

/** The deliveries, and the CPU time of the processes, up to a given moment. */
interface Mark {
  readonly delivered: number;
  readonly atMicros: number;
  /** By node. */
  readonly nodesMs: readonly number[];
  readonly brokerMs: number;
  readonly writes: number;
  readonly generatorMs: number;
  readonly machineMs: number;
}

const CONNECT_AT_ONCE = 50;
const LAST_DELIVERY_TIMEOUT_MS = 3_000;

export class Testbed {
  readonly system: ComparedSystem;
  readonly cluster: StartedCluster;
  readonly #directory: string;
  readonly #processes: readonly [RemoteProcess<LoadPublisher>, RemoteProcess<Readers>];
  readonly #setup: TestbedSetup;
  readonly #killed = new Set<RunningProcess>();

  private constructor(
    system: ComparedSystem,
    setup: TestbedSetup,
    directory: string,
    cluster: StartedCluster,
    processes: readonly [RemoteProcess<LoadPublisher>, RemoteProcess<Readers>],
  ) {
    this.system = system;
    this.#setup = setup;
    this.#directory = directory;
    this.cluster = cluster;
    this.#processes = processes;
  }

  static async open(system: ComparedSystem, nodes: number, setup: TestbedSetup): Promise<Testbed> {
    const directory = temporaryDirectory();
    const givenOptions = process.env['BENCH_NODE_OPTIONS'] ?? '';
    // every server that `system.start` runs gets these
    process.env['BENCH_NODE_OPTIONS'] = `${givenOptions} ${setup.nodeJsOptions ?? ''}`.trim();
    const starting = system.start(system.isClustered ? nodes : 1, directory, setup.options);
    const cluster = await starting
      .catch((error: unknown) => {
        killChildren();
        throw error;
      })
      .finally(() => {
        process.env['BENCH_NODE_OPTIONS'] = givenOptions;
      });
    const generatorSetup: PublisherSetup = {
      wire: system.wire,
      endpoints: cluster.endpoints,
      channels: setup.readers,
      wantsAcks: false,
      progressPath: join(directory, 'progress.sock'),
      ...setup,
    };
    const publisher = await startRemote<LoadPublisher>(new URL('./publisher.js', import.meta.url), generatorSetup);
    const readers = await startRemote<Readers>(new URL('./readers.js', import.meta.url), generatorSetup);
    return new Testbed(system, setup, directory, cluster, [publisher, readers]);
  }

  get publisher(): Remote<LoadPublisher> {
    return this.#processes[0].object;
  }

  get readers(): Remote<Readers> {
    return this.#processes[1].object;
  }

  /** Memory of all servers. */
  get serverBytes(): number {
    return pssBytesOf(this.#servers.flatMap(pidsOf));
  }

  /** Connects all readers, and gives the servers a second to settle. */
  async connectAll(): Promise<void> {
    await this.readers.connect(0, this.#setup.readers, CONNECT_AT_ONCE);
    await pause(1_000);
  }

  async mark(): Promise<Mark> {
    const { nodes, broker } = this.cluster;
    return {
      ...(await this.readers.mark()),
      nodesMs: nodes.map((node) => cpuMsOf(pidsOf(node))),
      brokerMs: broker === undefined ? 0 : cpuMsOf(pidsOf(broker)),
      writes: writesOf(this.#servers.flatMap(pidsOf)),
      generatorMs: cpuMsOf([process.pid, ...this.#processes.map(({ pid }) => pid)]),
      machineMs: machineBusyMs(),
    };
  }

  /** Returns the figures since the mark. `…Micros` are CPU time per delivery, and `…Cores` the mean number of busy cores. */
  async since(from: Mark) {
    const to = await this.mark();
    const seconds = (to.atMicros - from.atMicros) / 1e6;
    const delivered = to.delivered - from.delivered;
    const microsPerDelivery = (ms: number) => (ms * 1e3) / delivered;
    const nodeCores = to.nodesMs.map((ms, index) => (ms - from.nodesMs[index]!) / 1e3 / seconds);
    const brokerMs = to.brokerMs - from.brokerMs;
    const serverMs = sum(nodeCores) * 1e3 * seconds + brokerMs;
    const generatorMs = to.generatorMs - from.generatorMs;
    return {
      seconds,
      perSecond: delivered / seconds,
      serverMs,
      serverMicros: microsPerDelivery(serverMs),
      serverWrites: (to.writes - from.writes) / delivered,
      brokerMicros: microsPerDelivery(brokerMs),
      generatorMicros: microsPerDelivery(generatorMs),
      nodeCoresMax: Math.max(...nodeCores),
      nodeCoresMean: sum(nodeCores) / nodeCores.length,
      otherCores: Math.max(0, to.machineMs - from.machineMs - serverMs - generatorMs) / seconds / 1e3,
    };
  }

  /** Figures of the next `seconds`. `sample` adds latencies: of every delivery, or only of each message's last one. */
  async measure(seconds: number, sample?: 'each-reader' | 'last-reader'): Promise<Figures> {
    if (sample !== undefined) await this.readers.sample(sample);
    const from = await this.mark();
    await pause(seconds * 1e3);
    const figures = await this.since(from);
    return sample === undefined ? figures : { ...figures, ...(await this.readers.latencies()) };
  }

  async killNode(index: number): Promise<void> {
    const node = this.cluster.nodes[index]!;
    this.#killed.add(node);
    killTree(node);
  }

  /** Stops publishing, waits for messages in flight, and compares the sent messages with the delivered ones. */
  async outcome(silenceMaxMs = LAST_DELIVERY_TIMEOUT_MS): Promise<RunOutcome> {
    const { readers, channels = readers } = this.#setup;
    await this.publisher.stop();
    const { sentPerChannel, sent, acked, unacked, problems, lateP99Ms } = await this.publisher.state(silenceMaxMs);
    if (readers > 0) await this.readers.awaitDelivered((sent * readers) / channels, silenceMaxMs);
    const received = await this.readers.results();
    const missing = missingOf(received.progress, sentPerChannel);
    const withoutAck = new Set(unacked.map(({ channel, sequence }) => `${channel} ${sequence}`));
    const ackedLost = missing.filter(({ channel, sequence }) => !withoutAck.has(`${channel} ${sequence}`)).length;
    const ended = this.#servers.filter((server) => !server.running() && !this.#killed.has(server));
    return {
      figures: { sent, acked, ackedLost, lost: missing.length, lateP99Ms },
      faults: { lost: missing.length, ...received.faults },
      problems: [...received.problems, ...problems, ...ended.map(({ pid }) => `server process ${pid} ended by itself`)],
    };
  }

  async close(): Promise<void> {
    for (const remote of this.#processes) remote.end();
    for (const server of this.#servers) killTree(server);
    await Promise.all(this.#servers.map((server) => server.exited));
    removeDirectory(this.#directory);
  }

  get #servers(): readonly RunningProcess[] {
    const { nodes, broker } = this.cluster;
    return broker === undefined ? nodes : [...nodes, broker];
  }
}
