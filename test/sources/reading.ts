/** A `halod start` that reads one source from a real server, and a client of the channel `to:0`. */
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { runFaults, sourcesAt } from '../../bench/sources/faults.js';
import type { Order, TestedQueue } from '../../bench/sources/queues.js';
import { ARE_INSTALLED, HOW_TO_INSTALL } from '../../bench/sources/servers.js';
import { TortureCluster, until } from '../../bench/torture/harness/cluster.js';
import { LoopbackNetwork } from '../../bench/torture/harness/network.js';
import { connect } from '../../lib/client/index.js';
import type { SourceOptions } from '../../lib/index.js';
import type { SourceStatus } from '../../lib/node/sources/status.js';
import { testsThatNeed } from '../needs.js';

const PATIENCE_MS = 40_000;

export const testWithServers = testsThatNeed(ARE_INSTALLED, HOW_TO_INSTALL);

/** Orders for the channel `to:0`. */
export const orders = (...numbers: number[]): Order[] => numbers.map((n) => ({ to: 0, n }));

/** Starts the server once for all tests of a file. The returned function gives it. */
export function shareQueue<Q extends TestedQueue>(open: () => Promise<Q>): () => Q {
  let queue: Q | undefined;
  test.before(async () => {
    if (ARE_INSTALLED) queue = await open();
  });
  test.after.always(() => queue?.close());
  return () => queue!;
}

export class Reading {
  readonly received: Order[] = [];
  readonly #cluster: TortureCluster;

  static async start(t: ExecutionContext, source: SourceOptions): Promise<Reading> {
    const options = ['--sources', JSON.stringify([source]), '--port', String(await freePort())];
    const cluster = new TortureCluster({ network: new LoopbackNetwork(), options, onDisk: true });
    t.teardown(() => cluster.close());
    const client = connect((await cluster.start('n1')).url);
    t.teardown(() => client.close());
    const reading = new Reading(cluster);
    client.subscribe<Order>('to:0', { after: 'start' }).on('message', ({ data }) => reading.received.push(data));
    return reading;
  }

  private constructor(cluster: TortureCluster) {
    this.#cluster = cluster;
  }

  get url(): string {
    return this.#cluster.urls[0]!;
  }

  /** What the node has printed lately. */
  get log(): string {
    return this.#cluster.node('n1').log.join('\n');
  }

  /** Resolves with the numbers of all orders so far, once the one with this number has arrived. */
  async upTo(n: number): Promise<number[]> {
    await until(
      `order ${n}`,
      PATIENCE_MS,
      () => this.received.some((order) => order?.n === n),
      () => this.log,
    );
    return this.received.map((order) => order?.n);
  }

  statusWhen(isWanted: (status: SourceStatus) => boolean): Promise<SourceStatus> {
    let all: SourceStatus[] = [];
    const find = async (): Promise<SourceStatus | undefined> => {
      all = await sourcesAt(this.url);
      return all.find(isWanted);
    };
    return until('the status', PATIENCE_MS, find, () => JSON.stringify(all));
  }

  async whileStopped(act: () => Promise<unknown>): Promise<void> {
    await this.#cluster.node('n1').kill();
    await act();
    await this.#cluster.start('n1');
  }
}

/** The tests that are the same for all servers. */
export function testAsEverySource(queue: () => TestedQueue): void {
  testWithServers('a refused login is retried and shown, without the password', async (t) => {
    const source = await queue().create('refused');
    const url = (source as { url: string }).url.replace('sesame', 'hunter2');
    const reading = await Reading.start(t, { ...source, url } as SourceOptions);
    const { error } = await reading.statusWhen(({ state }) => state === 'retrying');
    t.regex(error!, /password|authentication/i);
    await until('the warning', PATIENCE_MS, () => reading.log.includes('trying again'));
    t.notRegex(error + reading.log, /hunter2/);
  });

  testWithServers(
    '100,000 entries arrive once and in order through kills, a join, a drain, a pause and restarts',
    async (t) => {
      t.timeout(300_000);
      const outcome = await runFaults(queue(), 100_000, t.log);
      t.deepEqual(outcome, { received: 100_000, lost: 0, repeated: 0, outOfOrder: 0, gaps: 0 });
    },
  );
}
