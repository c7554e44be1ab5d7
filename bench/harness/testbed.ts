/**
 * The environment of one run: a new cluster, the processes of the load generator (one publishes, one reads), and a temporary
 * directory. `mark` and `since` measure deliveries and the CPU time of servers, generator and other processes.
 */
import { cpus } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { killChildren, type RunningProcess } from '../../lib/cli/start/processes.js';
import type { ClusterLayout, ComparedSystem, StartedCluster } from '../peers/system.js';
import type { ChannelKind } from '../peers/wires/wire.js';
import { type Faults, missingOf } from './checker.js';
import { cpuMsOf, machineBusyMs, pssBytesOf } from './proc.js';
import type { LoadPublisher, PublisherSetup } from './publisher.js';
import type { Readers } from './readers.js';
import { type Remote, type RemoteProcess, startRemote } from './remote.js';
import { killTree, pidsOf, removeDirectory, temporaryDirectory } from './servers.js';
import { sum } from './stats.js';

export interface TestbedSetup extends ClusterLayout, Pick<PublisherSetup, 'apps' | 'isBehindBalancer'> {
  readonly kind: ChannelKind;
  readonly readers: number;
  /** By default one for each reader. */
  readonly channels?: number;
  readonly payloadBytes: number;
  readonly wantsAcks?: boolean;
  /** Environment variables for the servers. */
  readonly environment?: Readonly<Record<string, string>>;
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
  /** By process. */
  readonly nodesMs: readonly number[];
  readonly brokersMs: readonly number[];
  readonly generatorsMs: readonly number[];
  readonly machineMs: number;
}

type Generator = readonly [publisher: RemoteProcess<LoadPublisher>, readers: RemoteProcess<Readers>];

const CONNECT_TIMEOUT = { baseMs: 30_000, perReaderMs: 10 } as const;
const CONNECT_AT_ONCE = 50;
const LAST_DELIVERY_TIMEOUT_MS = 3_000;

/** Every process that `start` runs inherits these variables. */
async function withEnvironment<T>(variables: Readonly<Record<string, string>>, start: () => Promise<T>): Promise<T> {
  const before = { ...process.env };
  Object.assign(process.env, variables);
  try {
    return await start();
  } finally {
    for (const name of Object.keys(variables)) delete process.env[name];
    Object.assign(process.env, before);
  }
}

async function startGenerator(setup: PublisherSetup & TestbedSetup): Promise<Generator> {
  const starting = startRemote<LoadPublisher>(new URL('./publisher.js', import.meta.url), setup);
  const publisher = await connectedWithin(CONNECT_TIMEOUT.baseMs, 'the publisher', starting);
  return [publisher, await startRemote<Readers>(new URL('./readers.js', import.meta.url), setup)];
}

function connectedWithin<T>(timeoutMs: number, who: string, connecting: Promise<T>): Promise<T> {
  const timeout = pause(timeoutMs, undefined, { ref: false }).then(() => {
    throw new Error(`${who} did not connect within ${timeoutMs / 1e3} s`);
  });
  return Promise.race([connecting, timeout]);
}

export class Testbed {
  readonly system: ComparedSystem;
  readonly cluster: StartedCluster;
  readonly #directory: string;
  readonly #processes: Generator;
  readonly #setup: TestbedSetup;

  private constructor(
    system: ComparedSystem,
    setup: TestbedSetup,
    directory: string,
    cluster: StartedCluster,
    processes: Generator,
  ) {
    this.system = system;
    this.#setup = setup;
    this.#directory = directory;
    this.cluster = cluster;
    this.#processes = processes;
  }

  static async open(system: ComparedSystem, nodes: number, setup: TestbedSetup): Promise<Testbed> {
    const directory = temporaryDirectory();
    try {
      const cluster = await withEnvironment(setup.environment ?? {}, () =>
        system.start(system.isClustered ? nodes : 1, directory, setup),
      );
      const generator = await startGenerator({
        wire: system.wire,
        endpoints: cluster.endpoints,
        channels: setup.readers,
        wantsAcks: false,
        progressPath: join(directory, 'progress.sock'),
        ...setup,
      });
      return new Testbed(system, setup, directory, cluster, generator);
    } catch (error) {
      killChildren();
      throw error;
    }
  }

  get publisher(): Remote<LoadPublisher> {
    return this.#processes[0].object;
  }

  get readers(): Remote<Readers> {
    return this.#processes[1].object;
  }

  get serverPids(): number[] {
    return this.#servers.flatMap(pidsOf);
  }

  /** Memory of all servers. */
  get serverBytes(): number {
    return pssBytesOf(this.serverPids);
  }

  /** Connects all readers, and gives the servers a second to settle. */
  async connectAll(): Promise<void> {
    const { readers } = this.#setup;
    const timeoutMs = CONNECT_TIMEOUT.baseMs + CONNECT_TIMEOUT.perReaderMs * readers;
    await connectedWithin(timeoutMs, 'the readers', this.readers.connect(0, readers, CONNECT_AT_ONCE));
    await pause(1_000);
  }

  async mark(): Promise<Mark> {
    const { nodes, brokers = [] } = this.cluster;
    return {
      ...(await this.readers.mark()),
      nodesMs: nodes.map((node) => cpuMsOf(pidsOf(node))),
      brokersMs: brokers.map((broker) => cpuMsOf(pidsOf(broker))),
      generatorsMs: [process, ...this.#processes].map(({ pid }) => cpuMsOf([pid])),
      machineMs: machineBusyMs(),
    };
  }

  /** Returns the figures since the mark. `…Micros` are CPU time per delivery, and `…Cores` the mean number of busy cores. */
  async since(from: Mark) {
    const to = await this.mark();
    const seconds = (to.atMicros - from.atMicros) / 1e6;
    const delivered = to.delivered - from.delivered;
    const microsPerDelivery = (cores: number) => (cores * seconds * 1e6) / delivered;
    const coresOf = (key: 'nodesMs' | 'brokersMs' | 'generatorsMs') =>
      to[key].map((ms, index) => (ms - from[key][index]!) / 1e3 / seconds);
    const [nodes, brokers, generators] = [coresOf('nodesMs'), coresOf('brokersMs'), coresOf('generatorsMs')];
    const serverCores = sum(nodes) + sum(brokers);
    const hostCores = (to.machineMs - from.machineMs) / 1e3 / seconds;
    return {
      seconds,
      perSecond: delivered / seconds,
      serverMs: serverCores * seconds * 1e3,
      serverMicros: microsPerDelivery(serverCores),
      brokerMicros: microsPerDelivery(sum(brokers)),
      generatorMicros: microsPerDelivery(sum(generators)),
      serverCores,
      serverCoresMax: Math.max(...nodes, ...brokers),
      nodeCoresMean: sum(nodes) / nodes.length,
      generatorCores: sum(generators),
      generatorCoresMax: Math.max(...generators),
      otherCores: Math.max(0, hostCores - serverCores - sum(generators)),
      idleHostCores: Math.max(0, cpus().length - hostCores),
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

  /** Stops publishing, waits for messages in flight, and compares the sent messages with the delivered ones. */
  async outcome(silenceMaxMs = LAST_DELIVERY_TIMEOUT_MS): Promise<RunOutcome> {
    await this.publisher.stop();
    const { sentPerChannel, sent, acked, unacked, problems, lateP99Ms } = await this.publisher.state(silenceMaxMs);
    const received = await this.#received(sentPerChannel, silenceMaxMs);
    const missing = missingOf(received.progress, sentPerChannel);
    const withoutAck = new Set(unacked.map(({ channel, sequence }) => `${channel} ${sequence}`));
    const ackedLost = missing.filter(({ channel, sequence }) => !withoutAck.has(`${channel} ${sequence}`)).length;
    const ended = this.#servers.filter((server) => !server.running());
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

  /** Waits for the messages in flight, and returns the results of all readers. */
  async #received(sentPerChannel: Int32Array, silenceMaxMs: number) {
    const { readers, channels = readers } = this.#setup;
    if (readers > 0) await this.readers.awaitDelivered((sum([...sentPerChannel]) * readers) / channels, silenceMaxMs);
    return this.readers.results();
  }

  get #servers(): readonly RunningProcess[] {
    const { nodes, brokers = [] } = this.cluster;
    return [...nodes, ...brokers];
  }
}
