/** The option `channels`: history limits and presence for channels whose names match a pattern. */
import test from 'ava';
import { readChannelPatterns } from '../../lib/config/channel-rules.js';
import { completeOptions } from '../../lib/config/complete.js';
import { OptionError } from '../../lib/config/options.js';
import { resolveOptions } from '../../lib/config/resolve.js';
import type { Node } from '../../lib/node/node.js';
import { emptyFolder } from '../compat/stored.js';
import { call, post, startCluster, startNode, TestSocket, until } from './running.js';

const range = (n: number): number[] => Array.from({ length: n }, (_, i) => i);

/** Publishes `count` messages, the numbers from 0 or always `text`, and returns the history. */
async function publishAndRead(node: Node, channel: string, count: number, text = ''): Promise<unknown[]> {
  for (const data of range(count)) await post(node, '/v1/publish', { channel, data: text === '' ? data : text });
  const { body } = await call(node, `/v1/history/${channel}?limit=1000`);
  return body.messages.map(({ data }: { data: unknown }) => data);
}

test('a channel follows the narrowest rule that matches its name, or else the settings of the node', async (t) => {
  const channels = { 'typing:*': { history: 0 }, 'value:*': { history: 1 }, '*:long': { history: 8 } };
  const [node, other] = await startCluster(t, 2, { history: 4, channels });
  const reader = await new TestSocket(t, `${node!.url}/v1/ws?channel=typing:1&relay=1`).opened();
  await reader.waitFor('subscribed');
  t.deepEqual(await publishAndRead(node!, 'typing:1', 5), []);
  // messages that are not kept are still delivered
  await reader.waitFor('message', 5);
  t.deepEqual(await publishAndRead(other!, 'value:long', 5), [4]);
  t.deepEqual(await publishAndRead(node!, 'room:long', 9), range(9).slice(1), 'the last 8');
  t.deepEqual(await publishAndRead(node!, 'room', 9), range(9).slice(5), 'the last 4');
});

test('a start is refused if a rule would newly take a shorter limit from a wider one that has not changed', async (t) => {
  const data = await emptyFolder(t);
  const historyWith = async (channels: Record<string, object>): Promise<unknown[]> => {
    const node = await startNode(t, { data, channels: { '*:long': { history: 8 }, ...channels } });
    const history = await publishAndRead(node, 'room:1', 3);
    await node.close();
    return history;
  };
  await historyWith({ '*': { history: 2 }, 'room:*': { history: 1_000 } });
  await t.throwsAsync(historyWith({ '*': { history: 2 }, 'room:*': { presence: false } }), {
    code: 'bad-option',
    message: /"room:\*" would now take a shorter history from the rule "\*"/,
  });
  t.is((await historyWith({ '*': { history: 2 }, 'room:*': { history: 1_000 } })).length, 6);
  for (const length of [4, 4, 3]) t.is((await historyWith({ '*': { history: length }, 'room:*': {} })).length, length);
});

test('a rule does not switch off the settings of another, in either order', async (t) => {
  const rules = Object.entries({
    'room:*': { history: 2, keys: 1, presence: false },
    'room:help:*': { history: 3 },
    'room:old:*': { historyAge: '1d' },
  });
  for (const ordered of [rules, rules.toReversed()]) {
    const node = await startNode(t, { channels: Object.fromEntries(ordered) });
    t.deepEqual(await publishAndRead(node, 'room:help:1', 5), [2, 3, 4]);
    t.deepEqual(await publishAndRead(node, 'room:old:1', 5), [3, 4]);
    t.is((await call(node, '/v1/presence/room:help:1?user=bob')).status, 403);
    await node.publish('room:help:1', 1, { key: 'first' });
    await t.throwsAsync(node.publish('room:help:1', 2, { key: 'second' }), { code: 'keys-full' });
  }
});

test('clients cannot list the readers of a channel whose rule hides them', async (t) => {
  const node = await startNode(t, { channels: { 'secret:*': { presence: false } } });
  const reader = await new TestSocket(t, `${node.url}/v1/ws?user=alice`).opened();
  for (const channel of ['secret:1', 'room']) reader.send({ type: 'subscribe', channel, presence: {} });
  // both, and her own channel
  await reader.waitFor('subscribed', 3);
  t.is((await call(node, '/v1/presence/secret:1')).status, 403);
  t.deepEqual((await call(node, '/v1/presence/room')).body.users, ['alice']);
});

test('a rule that keeps more messages than the node also raises the limit in bytes, in proportion', async (t) => {
  const node = await startNode(t, { history: 10, historyBytes: 10_000, channels: { 'answer:*': { history: 30 } } });
  const text = 'x'.repeat(800);
  t.is((await publishAndRead(node, 'answer:1', 40, text)).length, 30);
  t.is((await publishAndRead(node, 'room', 40, text)).length, 10);
});

test('rules can be JSON text or objects in code, and a mistake is reported', async (t) => {
  const json = '{"answer:*": {"history": 20000, "history-age": "1d", "presence": false}}';
  const { options } = await resolveOptions({ launcher: 'dev', flags: new Map([['channels', json]]), environment: {} });
  const read = { pattern: 'answer:*', history: 20_000, historyAge: 86_400_000, presence: false };
  t.deepEqual(readChannelPatterns(options.channels), [read]);
  t.deepEqual(readChannelPatterns({ a: { historyAge: '1h', historyBytes: '2MiB' } }), [
    { pattern: 'a', historyAge: 3_600_000, historyBytes: 2 * 1_024 ** 2 },
  ]);
  const wrong = { 'a:*': { histroy: 5 }, b: { history: -1 }, c: 5, d: { historyAge: 'soon' } };
  for (const [pattern, rule] of Object.entries(wrong)) {
    const error = t.throws(() => completeOptions({ channels: { [pattern]: rule } as never }), {
      instanceOf: OptionError,
    });
    t.true(error.message.startsWith(`channels, "${pattern}"`), error.message);
  }
  t.throws(() => completeOptions({ channels: [] as never }), { instanceOf: OptionError });
});

test('a node warns about a member with different history limits, but still works with it', async (t) => {
  const first = await startNode(t, { channels: { a: { history: 5 } } });
  const warnings: string[] = [];
  first.on('warning', (text) => warnings.push(text));
  const second = await startNode(t, { seeds: [first.url] });
  await until(() => warnings.some((text) => text.startsWith(`${second.url} has other history limits`)), 'the warning');
  await until(() => first.core.cluster().nodes.every(({ state }) => state === 'alive'));
  t.is((await post(second, '/v1/publish', { channel: 'a', data: 1 })).body.copies, 2);
});
