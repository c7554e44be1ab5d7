/** A placeholder that names an array, and data that does not fit into a checkpoint. */
import { randomUUID } from 'node:crypto';
import test from 'ava';
import type { Node } from '../../../../lib/index.js';
import { startNode, until } from '../../running.js';
import { collect, List, numbers, onDisk, statusWhen, warningsOf } from './list.js';

const FAILED = '#failed:source:list';

/** The channels for which the node has accepted a message of the source. After `count` publishes, none is answered. */
function watchPublishes(node: Node, count = Number.POSITIVE_INFINITY): { sent: string[]; stored: string[] } {
  const publish = node.core.publish.bind(node.core);
  const [sent, stored] = [[] as string[], [] as string[]];
  node.core.publish = (request, now) => {
    if (sent.push(request.channel) > count) return;
    const done: typeof request.done = (result) => {
      if (result.ok) stored.push(request.channel);
      request.done(result);
    };
    publish({ ...request, done }, now);
  };
  return { sent, stored };
}

test('an entry goes once to the channel of each distinct element, in order with other entries', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source('{shop}:{to}')] });
  const { stored } = watchPublishes(node);
  list.add({ shop: 'tea', to: ['a', 7, 'a', '7', true] }, { shop: 'tea', to: [] });
  list.entries.push('{"shop":"tea","to":[12345678901234567891,"a"]}');
  list.add({ shop: 'tea', to: 'last' });
  await until(() => stored.includes('tea:last'));
  t.deepEqual(stored.toSorted(), ['tea:12345678901234567891', 'tea:7', 'tea:a', 'tea:a', 'tea:last', 'tea:true']);
  t.like((await node.history('tea:a')).messages, [{ id: 'list:1' }, { id: 'list:3' }]);
  t.like(await statusWhen(node, ({ lag }) => lag === 0), { skipped: 0 });
});

test('an entry with an unusable array goes to no channel, and becomes one dead letter', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source('{shop}{to}')], messageSize: 1_000_000 });
  warningsOf(node);
  const { stored } = watchPublishes(node);
  const letters = collect(node, FAILED) as { reason: string }[];
  const arrays = [['a', null], ['a', ['b']], ['a', 'b\nc'], numbers(0, 50_000)];
  list.add(...arrays.map((to) => ({ shop: 'tea:', to })), { shop: ['tea:'], to: ['a'] });
  await until(() => letters.length === 5);
  const reasons = [
    /^an element of its field to is null or empty$/,
    /^an element of its field to is not a text/,
    /channel/,
    /^it names 50000 channels, but only about \d+ fit; split it/,
    /^its fields shop and to are arrays, but only one may be$/,
  ];
  for (const [i, reason] of reasons.entries()) t.regex(letters[i]!.reason, reason);
  t.deepEqual(new Set(stored), new Set([FAILED, 'tea:a']));
  t.like(await node.history('tea:a', { after: 'start' }), { messages: { length: 0 }, deleted: { length: 3 } });
});

test('each channel that refuses an entry gets a dead letter, also if the data has the largest size', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source('{to}')], messageSize: 1_000_000 });
  warningsOf(node);
  const ended = numbers(0, 3).map((n) => `over:${n}`);
  for (const channel of ended) await node.publish(channel, null, { end: true });
  const [received, letters] = [collect(node, 'out'), collect(node, FAILED) as { channel: string }[]];
  list.add({ to: [...ended, 'out'], text: '"'.repeat(499_000) }, { to: [...ended, 'out'] });
  await until(() => received.length === 2 && letters.length === 6);
  t.deepEqual(
    letters.map(({ channel }) => channel),
    [...ended, ...ended],
  );
});

test('5,000 channels each get an entry once, although the node stops halfway', async (t) => {
  const list = new List();
  const users = numbers(0, 5_000).map(() => randomUUID());
  const options = onDisk(t, { sources: [list.source('to:{users}')] });
  const source = {
    name: 'list',
    channel: 'to:{users}',
    async *read(position: unknown) {
      if (position === undefined)
        yield { entries: [{ id: '1', json: JSON.stringify('x'.repeat(500)), fields: { users }, position: 1 }] };
    },
  };
  const first = await startNode(t, { ...options, sources: [source] });
  const before = watchPublishes(first, 2_000);
  await until(() => before.stored.length === 2_000);
  await first.close({ drain: false });

  list.failure = new Error('down');
  const second = await startNode(t, options);
  warningsOf(second);
  const after = watchPublishes(second);
  await until(() => after.stored.includes(`to:${users.at(-1)}`));
  const histories = await Promise.all(users.map((user) => second.history(`to:${user}`)));
  t.true(histories.every(({ messages }) => messages.length === 1 && messages[0]!.data === 'x'.repeat(500)));
});

test('data with a key of its own survives a stop while its message gets a new number', async (t) => {
  const list = new List();
  const largest = '"'.repeat(499_999);
  const options = onDisk(t, { sources: [list.source()], messageSize: 1_000_000 });
  const first = await startNode(t, options);
  // the owner asks for a new number, and the node stops after the next checkpoint
  let isRenumbered = false;
  let hasStalled = false;
  first.core.publish = (request) => {
    if (!isRenumbered) request.done({ ok: false, code: 'publisher-unknown', message: '' });
    isRenumbered = true;
  };
  const setKey = first.core.setKeyAsOwner.bind(first.core);
  first.core.setKeyAsOwner = (request, now) => {
    if (hasStalled) return;
    const isLast = isRenumbered && request.key!.startsWith('checkpoint');
    const stall = (): void => {
      hasStalled = true;
    };
    setKey(isLast ? { ...request, done: stall } : request, now);
  };
  list.add(largest);
  await until(() => hasStalled);
  await first.close({ drain: false });

  list.add('next');
  const received = collect(await startNode(t, options), 'out');
  await until(() => received.includes('next'));
  t.true(received.length === 2 && received[0] === largest);
});
