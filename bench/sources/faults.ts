/** Writes to a source while its node is killed, paused and drained and its server fails over, and checks what the callback of a client gets. */
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '../../lib/client/index.js';
import type { SourceStatus } from '../../lib/node/services/sources/status.js';
import { freePort } from '../harness/servers.js';
import { TortureCluster, until } from '../torture/harness/cluster.js';
import { LoopbackNetwork } from '../torture/harness/network.js';
import type { TortureNode } from '../torture/harness/node-process.js';
import type { Order, TestedQueue } from './queues.js';

export interface FaultsOutcome {
  readonly received: number;
  readonly lost: number;
  readonly repeated: number;
  readonly outOfOrder: number;
  readonly gaps: number;
}

const NAME = 'faults';
const CHANNELS = 20;
const WRITE_ENTRIES = 500;
/** The entries that are delivered just before a failover, and that the new server lacks. */
const UNREPLICATED_ENTRIES = 40;
const PATIENCE_MS = 60_000;
/** Repetitions would arrive within this time after the last entry. */
const SETTLE_MS = 1_500;

export async function sourcesAt(url: string): Promise<SourceStatus[]> {
  return ((await (await fetch(`${url}/v1/sources`)).json()) as { sources: SourceStatus[] }).sources;
}

/** `report` is called with each fault. */
export async function runFaults(
  queue: TestedQueue,
  entries: number,
  report: (line: string) => void,
): Promise<FaultsOutcome> {
  // readers that connect again must find everything in the history, or they would rightly report gaps
  const history = ['--history', String(entries), '--history-bytes', '64MiB'];
  const options = ['--preset', 'local', ...history, '--sources', JSON.stringify([await queue.create(NAME)])];
  const cluster = new TortureCluster({ network: new LoopbackNetwork(), options, onDisk: true, isVerbose: false });
  try {
    return await new FaultRun(queue, cluster, report).run(entries);
  } finally {
    await cluster.close();
  }
}

class FaultRun {
  readonly #queue: TestedQueue;
  readonly #cluster: TortureCluster;
  readonly #report: (line: string) => void;
  /** A node keeps its port, so that clients and former members find it again. */
  readonly #ports = new Map<string, number>();
  readonly #seen = new Set<number>();
  readonly #lastOfChannel = new Map<string, number>();
  readonly #counts = { repeated: 0, outOfOrder: 0, gaps: 0 };
  #written = 0;
  #writing = Promise.resolve();
  #onReceived = (): void => undefined;

  constructor(queue: TestedQueue, cluster: TortureCluster, report: (line: string) => void) {
    this.#queue = queue;
    this.#cluster = cluster;
    this.#report = report;
  }

  async run(entries: number): Promise<FaultsOutcome> {
    for (const name of ['n1', 'n2', 'n3']) await this.#start(name);
    await this.#cluster.untilAgreed();
    const client = connect(this.#cluster.urls);
    try {
      for (let to = 0; to < CHANNELS; to++) {
        const subscription = client.subscribe<Order>(`to:${to}`, { after: 'start' });
        subscription.on('message', ({ channel, data }) => this.#onMessage(channel, data));
        subscription.on('gap', () => this.#counts.gaps++);
      }
      const faults = this.#faults();
      for (const [i, [name, fault]] of faults.entries()) {
        const node = await this.#nodeOfSource();
        await this.#writeUntilFlowing(Math.round((entries * (i + 1)) / faults.length));
        this.#report(`${name}, with ${this.#seen.size} received`);
        await fault(node);
        await this.#writing;
        if (!(await this.#catchUp())) break;
      }
      await pause(SETTLE_MS);
      return { received: this.#seen.size, lost: entries - this.#seen.size, ...this.#counts };
    } finally {
      await client.close();
    }
  }

  /** Each fault gets the node that runs the source, and ends with a cluster of at least three nodes. */
  #faults(): (readonly [string, (node: TortureNode) => Promise<unknown>])[] {
    const cluster = this.#cluster;
    const kill = async (node: TortureNode): Promise<void> => {
      await node.kill();
      await cluster.untilAgreed();
      await this.#start(node.name);
    };
    const suspend = async (node: TortureNode): Promise<void> => {
      node.signal('SIGSTOP');
      await cluster.untilAgreed();
      await this.#nodeOfSource();
      node.signal('SIGCONT');
    };
    const restartSource = async (): Promise<void> => {
      await this.#writing;
      await this.#queue.server.kill();
      await this.#queue.server.start();
      await this.#queue.connect();
    };
    const failOver = async (): Promise<void> => {
      await this.#writing;
      await this.#queue.failOver(NAME, async () => {
        await this.#write(this.#written + UNREPLICATED_ENTRIES);
        await this.#catchUp();
      });
    };
    const restartCluster = async (): Promise<void> => {
      const nodes = cluster.live;
      await Promise.all(nodes.map((node) => node.kill()));
      await Promise.all(nodes.map((node) => this.#start(node.name)));
    };
    return [
      ...[1, 2, 3, 4, 5].map((n) => [`kill ${n} of its node`, kill] as const),
      ['a node joins', () => this.#start('n4')],
      ['its node drains', (node) => cluster.drain(node.name).then(() => cluster.remove(node.name))],
      ['the source is killed and restarts', restartSource],
      ['the source fails over to another server', failOver],
      ['its node is paused until another has replaced it', suspend],
      ['all nodes are killed and restart', restartCluster],
    ];
  }

  async #start(name: string): Promise<void> {
    const port = this.#ports.get(name) ?? (await freePort());
    this.#ports.set(name, port);
    await this.#cluster.start(name, ['--port', String(port)]);
  }

  async #nodeOfSource(): Promise<TortureNode> {
    await this.#cluster.untilAgreed();
    let status: SourceStatus | undefined;
    const find = async (): Promise<TortureNode | undefined> => {
      [status] = await sourcesAt(this.#cluster.live[0]!.url);
      return this.#cluster.live.find(({ id }) => id === status?.node && status.state === 'running');
    };
    return until('the source runs', PATIENCE_MS, find, () => JSON.stringify(status));
  }

  /** Begins to write up to `total` entries. Resolves when some have arrived, so that the fault meets others on their way. */
  async #writeUntilFlowing(total: number): Promise<void> {
    const enough = this.#written + (total - this.#written) * Math.random() * 0.4;
    const flowing = new Promise<void>((resolve) => {
      this.#onReceived = () => void (this.#seen.size > enough && resolve());
    });
    this.#writing = this.#write(total);
    // a failed write is thrown where `#writing` is awaited
    this.#writing.catch(() => undefined);
    await Promise.race([flowing, pause(PATIENCE_MS, undefined, { ref: false })]);
  }

  async #write(total: number): Promise<void> {
    while (this.#written < total) {
      const from = this.#written;
      this.#written = Math.min(total, from + WRITE_ENTRIES);
      await this.#queue.write(
        NAME,
        Array.from({ length: this.#written - from }, (_, i) => ({ to: (from + i) % CHANNELS, n: from + i })),
      );
    }
  }

  #catchUp(): Promise<boolean> {
    return until('all entries arrive', PATIENCE_MS, () => this.#seen.size >= this.#written).catch(async () => {
      this.#report(`stuck: ${JSON.stringify(await sourcesAt(this.#cluster.live[0]!.url))}`);
      return false;
    });
  }

  #onMessage(channel: string, { n }: Order): void {
    if (this.#seen.has(n)) this.#counts.repeated++;
    else if (n < (this.#lastOfChannel.get(channel) ?? -1)) this.#counts.outOfOrder++;
    this.#seen.add(n);
    this.#lastOfChannel.set(channel, n);
    this.#onReceived();
  }
}
