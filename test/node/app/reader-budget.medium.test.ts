/** Readers in the app's process that stall, with the smallest budget. test/node/small-heap.long.test.ts checks their memory. */
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { channelOf, createPubSub } from '../../../lib/adapters/graphql/index.js';
import { type Node, toEventStream } from '../../../lib/index.js';
import { startNode, until, within } from '../running.js';

const MiB = 1024 * 1024;
const PADDING = 'x'.repeat(50_000);
/** This many messages fill a quarter of the budget. */
const QUARTER = 40;

type Padded = [n: number, padding: string];
/** Resolves with the number of the next message. */
type Next = () => Promise<number>;

const numbers = (count: number): number[] => Array.from({ length: count }, (_, n) => n);
const sessionsOf = (node: Node): number => node.core.cluster().nodes[0]!.connections;
const start = (t: ExecutionContext, history = 1_000): Promise<Node> =>
  startNode(t, { clientMemory: 8 * MiB, history, historyBytes: 32 * MiB, slots: 16 });

async function publish(node: Node, channel: string, count: number): Promise<void> {
  for (const n of numbers(count)) await node.publish(channel, [n, PADDING]);
}

/** Begins to read, but takes only the first message. */
function stalled(read: Next): Next {
  const first = [read()];
  return () => first.pop() ?? read();
}

function loopOver(messages: AsyncIterable<{ data: unknown }>): Next {
  const loop = messages[Symbol.asyncIterator]();
  return stalled(async () => ((await loop.next()).value.data as Padded)[0]);
}

async function take(next: Next, count: number): Promise<number[]> {
  const taken: number[] = [];
  while (taken.length < count) taken.push(await within(next(), `message ${taken.length}`));
  return taken;
}

const READERS: Record<string, (node: Node, name: string) => { channel: string; next: Next }> = {
  'loops over channels': (node, channel) => ({ channel, next: loopOver(node.subscribe(channel, { after: 'start' })) }),
  'loops over patterns': (node, channel) => ({
    channel,
    next: loopOver(node.subscribe({ match: `${channel}*` }, { after: 'start' })),
  }),
  'GraphQL subscriptions'(node, trigger) {
    const payloads = createPubSub(node).asyncIterableIterator<Padded>(trigger, { after: 'start' });
    return { channel: channelOf(trigger), next: stalled(async () => (await payloads.next()).value[0]) };
  },
  'event streams'(node, channel) {
    const reader = toEventStream(node, channel, new Request('http://127.0.0.1/'), { after: 'start' }).body!.getReader();
    const read = async (): Promise<number> => {
      const found = /"data":\[(\d+)/.exec(Buffer.from((await reader.read()).value!).toString());
      return found ? Number(found[1]) : read();
    };
    return { channel, next: stalled(read) };
  },
};

for (const [kind, open] of Object.entries(READERS)) {
  test(`stalled ${kind} that exceed the budget together get each message once and in order`, async (t) => {
    const node = await start(t);
    const readers = numbers(6).map((n) => open(node, `room:${n}`));
    for (const { channel } of readers) await publish(node, channel, QUARTER);
    for (const { next } of readers) t.deepEqual(await take(next, QUARTER), numbers(QUARTER));
  });
}

test('the loop that has been stalled longest gets a gap, while a slow one keeps more than the history has', async (t) => {
  const node = await start(t, 5);
  const [asleep, slow] = ['a', 'b'].map((channel) => loopOver(node.subscribe(channel))) as [Next, Next];
  await publish(node, 'a', 3 * QUARTER);
  await publish(node, 'b', 1.5 * QUARTER);
  t.deepEqual(await take(slow, 1.5 * QUARTER), numbers(1.5 * QUARTER));
  await t.throwsAsync(take(asleep, 3 * QUARTER), { code: 'gap' });
});

test('the loops of one channel share its messages in memory, but each gets data of its own', async (t) => {
  const node = await start(t, 5);
  const loops = numbers(20).map(() => node.subscribe<Padded>('room')[Symbol.asyncIterator]());
  const firsts = loops.map((loop) => loop.next());
  await publish(node, 'room', QUARTER);
  await Promise.all(firsts);
  for (const loop of loops) (await loop.next()).value!.data[0]++;
  for (const loop of loops) {
    const next = async (): Promise<number> => (await loop.next()).value!.data[0];
    t.deepEqual(await take(next, QUARTER - 2), numbers(QUARTER).slice(2));
  }
  const [a, b] = [node.subscribe('other'), node.subscribe('other')].map((each) => each[Symbol.asyncIterator]());
  await Promise.all([a!.next(), b!.next(), node.publish('other', 0), node.publish('other', [1])]);
  t.not((await a!.next()).value!.data, (await b!.next()).value!.data);
});

test('a listener or a second loop beside a stalled loop gets no message twice', async (t) => {
  const node = await start(t);
  const heard: number[] = [];
  const withListener = loopOver(node.subscribe<Padded>('a').on('message', ({ data }) => heard.push(data[0])));
  const shared = node.subscribe('b');
  const [first, second] = [loopOver(shared), loopOver(shared)];
  const count = 5 * QUARTER;
  await publish(node, 'a', count);
  await publish(node, 'b', count);
  t.is(sessionsOf(node), 0);
  const taken = await Promise.all([withListener, first, second].map((next) => take(next, count)));
  t.deepEqual([...taken, heard], Array(4).fill(numbers(count)));
});

test('a listener continues where a loop has left a subscription that the budget had paused', async (t) => {
  const node = await start(t);
  const room = node.subscribe<Padded>('room');
  const loop = room[Symbol.asyncIterator]();
  await Promise.all([loop.next(), publish(node, 'room', 5 * QUARTER)]);
  t.is(sessionsOf(node), 0);
  await loop.return();
  const heard: number[] = [];
  room.on('message', ({ data }) => heard.push(data[0]));
  await until(() => heard.length >= 5 * QUARTER - 1, 'the other messages');
  t.deepEqual(heard, numbers(5 * QUARTER).slice(1));
});

test('bytes that have waited for a loop are of the same class as others', async (t) => {
  const node = await start(t);
  const room = node.subscribe('room');
  const loop = room[Symbol.asyncIterator]();
  const first = loop.next();
  await once(room, 'subscribed');
  for (const _ of numbers(2)) await node.publish('room', Buffer.from('hi'));
  t.deepEqual((await loop.next()).value!.data, (await first).value!.data);
});
