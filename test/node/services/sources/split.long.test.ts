/** A source while the network between its nodes is split, with real processes in network namespaces. */
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { sourcesAt } from '../../../../bench/sources/faults.js';
import { type Order, RedisQueue } from '../../../../bench/sources/queues.js';
import { ARE_INSTALLED, HOW_TO_INSTALL, startRedis } from '../../../../bench/sources/servers.js';
import { TortureCluster, until } from '../../../../bench/torture/harness/cluster.js';
import { NamespaceNetwork, namespacesWork } from '../../../../bench/torture/harness/namespaces.js';
import type { TortureNode } from '../../../../bench/torture/harness/node-process.js';
import { connect } from '../../../../lib/client/index.js';
import { orders } from '../../../connectors/reading.js';
import { testsThatNeed } from '../../../needs.js';

const testWithSplit = testsThatNeed(ARE_INSTALLED && namespacesWork(), `install iproute2, and ${HOW_TO_INSTALL}`);
const PATIENCE_MS = 40_000;
/** What the other side has stored would arrive within this time after the nodes agree. */
const SETTLE_MS = 2_000;

const numbers = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

/** Cuts the source's node off while 100 entries are written. Returns what a reader on each side gets, and the history. */
async function split(t: ExecutionContext, nodeCount: number) {
  const network = new NamespaceNetwork();
  const queue = new RedisQueue(await startRedis([network.outsideHost]));
  t.teardown(() => queue.close());
  await queue.connect();
  const source = { ...(await queue.create('split')), url: queue.url.replace('127.0.0.1', network.outsideHost) };
  const options = ['--preset', 'local', '--relay', '--sources', JSON.stringify([source])];
  const cluster = new TortureCluster({ network, options });
  t.teardown(() => cluster.close());
  await cluster.startAll(nodeCount);
  const [status] = await sourcesAt(cluster.urls[0]!);
  const lone = cluster.live.find(({ id }) => id === status!.node)!;
  const others = cluster.live.filter((node) => node !== lone);
  const [atLone, atOthers] = [readAt(t, lone), readAt(t, others[0]!)];
  const write = async (from: number, readers: readonly number[][]): Promise<void> => {
    await queue.write('split', orders(...numbers(from, from + 100)));
    await until(`entry ${from + 99}`, PATIENCE_MS, () => readers.every((received) => received.includes(from + 99)));
  };
  await write(0, [atLone, atOthers]);
  for (const other of others) {
    network.cut(lone.place, other.place);
    network.cut(other.place, lone.place);
  }
  await write(100, nodeCount === 2 ? [atLone, atOthers] : [atOthers]);
  const atLoneWhileSplit = [...atLone];
  network.heal();
  await cluster.untilAgreed(PATIENCE_MS);
  await write(200, [atLone, atOthers]);
  await pause(SETTLE_MS);
  const { messages } = (await (await fetch(`${lone.url}/v1/history/to:0?limit=1000`)).json()) as {
    messages: { data: Order }[];
  };
  return { atLone, atOthers, atLoneWhileSplit, history: messages.map(({ data }) => data.n) };
}

function readAt(t: ExecutionContext, node: TortureNode): number[] {
  const client = connect(node.url);
  t.teardown(() => client.close());
  const received: number[] = [];
  client
    .subscribe<Order>('to:0', { after: 'start' })
    .on('message', ({ data }) => received.push(data.n))
    .on('gap', () => received.push(-1));
  return received;
}

testWithSplit('a node that is cut off from two others stops reading, and they continue where it was', async (t) => {
  const all = numbers(0, 300);
  t.deepEqual(await split(t, 3), { atLone: all, atOthers: all, atLoneWhileSplit: numbers(0, 100), history: all });
});

testWithSplit('two sides that both accept publishes both read, and readers get each entry once', async (t) => {
  const all = numbers(0, 300);
  t.deepEqual(await split(t, 2), { atLone: all, atOthers: all, atLoneWhileSplit: numbers(0, 200), history: all });
});
