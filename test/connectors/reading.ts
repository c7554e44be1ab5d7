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
import type { SourceStatus } from '../../lib/node/services/sources/status.js';
import { buildRelease, isInCheckout, RELEASES } from '../compat/releases.js';
import { testsThatNeed } from '../needs.js';
import { Embedded } from './embedded.js';

const PATIENCE_MS = 90_000;

export const testWithServers = testsThatNeed(ARE_INSTALLED, HOW_TO_INSTALL);

/** Orders for the channel `to:0`. */
export const orders = (...numbers: number[]): Order[] => numbers.map((n) => ({ to: 0, n }));

export const numbers = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

/** The first release with sources. */
const RC_2 = RELEASES.find(({ version }) => version === '1.0.0-rc.2')!;
/** Without history, a channel does not recognise a message that is repeated. */
export const NO_HISTORY = { flags: ['--channels', '{"to:*":{"history":0}}'] };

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
  readonly deletedIds = new Set<string | null>();
  readonly #cluster: TortureCluster;

  /** `release`: the folder of the release that runs until `whileStopped`. */
  static async start(
    t: ExecutionContext,
    source: SourceOptions,
    { flags = [], release }: { flags?: readonly string[]; release?: string } = {},
  ): Promise<Reading> {
    const options = ['--sources', JSON.stringify([source]), '--port', String(await freePort()), ...flags];
    const cluster = new TortureCluster({ network: new LoopbackNetwork(), options, onDisk: true });
    t.teardown(() => cluster.close());
    const client = connect((await cluster.start('n1', [], release)).url);
    t.teardown(() => client.close());
    const reading = new Reading(cluster);
    client
      .subscribe<Order>('to:0', { after: 'start' })
      .on('message', ({ data }) => reading.received.push(data))
      .on('deleted', ({ id }) => reading.deletedIds.add(id));
    await new Promise((resolve) => client.on('subscribed', resolve));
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

  /** Resolves with the dead letters of the source, once it has this many. */
  deadLetters(source: string, count: number): Promise<Record<string, unknown>[]> {
    return until('the dead letters', PATIENCE_MS, async () => {
      const answer = await fetch(`${this.url}/v1/history/%23failed:source:${source}`);
      const { messages } = (await answer.json()) as { messages: { data: Record<string, unknown> }[] };
      return messages.length >= count ? messages.map(({ data }) => data) : undefined;
    });
  }

  statusWhen(isWanted: (status: SourceStatus) => boolean): Promise<SourceStatus> {
    let all: SourceStatus[] = [];
    const find = async (): Promise<SourceStatus | undefined> => {
      all = await sourcesAt(this.url);
      return all.find(isWanted);
    };
    return until('the status', PATIENCE_MS, find, () => JSON.stringify(all));
  }

  /** Resolves with the error of the status, once it matches. */
  async error(pattern: RegExp, wanted: SourceStatus['state'] = 'retrying'): Promise<string> {
    return (await this.statusWhen(({ state, error }) => state === wanted && pattern.test(error ?? ''))).error!;
  }

  async whileStopped(act: () => Promise<unknown>): Promise<void> {
    await this.#cluster.node('n1').kill();
    await act();
    await this.#cluster.start('n1');
  }
}

/** The tests for the servers that keep the position themselves. */
export function testSavedPosition(queue: () => TestedQueue): void {
  for (const start of ['beginning', 'now'] as const) {
    testWithServers(`a restart without data repeats and skips nothing, with start: ${start}`, async (t) => {
      const source = { ...(await queue().create(`from_${start}`)), start } as SourceOptions;
      for (const n of [1, 3, 5]) {
        const reader = await Embedded.start(t, source);
        await queue().write(source.name, orders(n));
        t.deepEqual(await reader.upTo(n), n === 1 ? [1] : [n - 1, n]);
        await reader.node.close({ drain: n === 1 });
        await queue().write(source.name, orders(n + 1));
      }
    });
  }
}

/** The tests that are the same for all servers. */
export function testAsEverySource(queue: () => TestedQueue): void {
  testWithServers('start: now skips the entries from before the node started, and only the first time', async (t) => {
    const source = { ...(await queue().create('newest')), start: 'now' } as SourceOptions;
    await queue().write('newest', orders(1, 2));
    const reading = await Reading.start(t, source);
    await queue().write('newest', orders(3));
    await reading.upTo(3);
    await reading.whileStopped(() => queue().write('newest', orders(4)));
    t.deepEqual(await reading.upTo(4), [3, 4]);
    t.like(await reading.statusWhen(({ lag }) => lag === 0), { losses: 0 });
  });

  testWithServers('start: now skips nothing of a queue that is created after the node has started', async (t) => {
    const source = JSON.stringify(await queue().create('present')).replaceAll('present', 'future');
    const reader = await Embedded.start(t, { ...JSON.parse(source), start: 'now' });
    await queue().create('future');
    await queue().write('future', orders(1));
    t.deepEqual(await reader.upTo(1), [1]);
  });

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
    'nothing is skipped for a field that no entry has, and a parameter that is ignored is named',
    async (t) => {
      const source = (await queue().create('misspelled')) as SourceOptions & { url: string };
      await queue().write('misspelled', orders(...numbers(0, 50)));
      const reading = await Reading.start(t, { ...source, url: `${source.url}?pool=5`, channel: 'to:{txt}' });
      await reading.error(/needs \{txt\}/);
      t.like(await reading.statusWhen(() => true), { skipped: 0 });
      t.regex(reading.log, /the parameter pool of the URL is ignored/);
      await queue().write('misspelled', [{ to: 0, n: 50, txt: 0 } as Order]);
      t.deepEqual(await reading.upTo(50), [50]);
      await reading.statusWhen(({ skipped }) => skipped === 50);
    },
  );

  testWithServers('an entry may be as large as --message-size', async (t) => {
    const reading = await Reading.start(t, await queue().create('sized'), { flags: ['--message-size', '500kB'] });
    await queue().write('sized', [{ to: 0, n: 1, text: 'x'.repeat(500_000) }]);
    await queue().write('sized', [{ to: 0, n: 2, text: 'x'.repeat(499_000) }]);
    t.deepEqual(await reading.upTo(2), [2]);
  });

  testWithServers('an entry that is too large becomes one dead letter with its beginning, across a kill', async (t) => {
    const reading = await Reading.start(t, await queue().create('letters'));
    const tooLarge = (n: number): Order => ({ to: 0, n, text: 'a b, '.repeat(40_000) });
    await queue().write('letters', [tooLarge(1), ...orders(2)]);
    await reading.upTo(2);
    await reading.whileStopped(() => queue().write('letters', [tooLarge(3), ...orders(4)]));
    t.deepEqual(await reading.upTo(4), [2, 4]);
    const letters = await reading.deadLetters('letters', 2);
    t.is(letters.length, 2);
    t.deepEqual(
      [...reading.deletedIds],
      letters.map(({ id }) => id),
    );
    for (const [i, letter] of letters.entries()) {
      t.like(letter, { reason: 'data is larger than 65536 bytes', truncated: true });
      t.regex(letter['text'] as string, new RegExp(`"n":${2 * i + 1},.*"text":"(a b, ){13000}`));
    }
  });

  testsThatNeed(ARE_INSTALLED && isInCheckout(RC_2), `${HOW_TO_INSTALL}, in a full clone`)(
    'a position of 1.0.0-rc.2 is continued',
    async (t) => {
      const reading = await Reading.start(t, await queue().create('upgraded'), { release: await buildRelease(RC_2) });
      // the channel would drop a repeated message, but an entry that is skipped again is counted again
      await queue().write('upgraded', [...orders(1), { to: 0, n: 0, text: 'x'.repeat(70_000) }, ...orders(2)]);
      await reading.upTo(2);
      await reading.whileStopped(() => queue().write('upgraded', orders(3)));
      await reading.upTo(3);
      await reading.whileStopped(() => queue().write('upgraded', orders(4)));
      t.deepEqual(await reading.upTo(4), [1, 2, 3, 4]);
      t.like(await reading.statusWhen(({ lag }) => lag === 0), { skipped: 1, losses: 0 });
    },
  );

  testWithServers(
    '100,000 entries arrive once and in order through kills, a join, a drain, a pause, a failover and restarts',
    async (t) => {
      t.timeout(900_000);
      const outcome = await runFaults(queue(), 100_000, t.log);
      t.deepEqual(outcome, { received: 100_000, lost: 0, repeated: 0, outOfOrder: 0, gaps: 0 });
    },
  );
}
