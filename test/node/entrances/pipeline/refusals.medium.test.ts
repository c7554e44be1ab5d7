/** What a refusal by `onPublish` means for a client's other messages, and for retries. The nodes have no API key. */

import { setTimeout as pause } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { HalodError } from '../../../../lib/base/errors.js';
import { connect } from '../../../../lib/client/index.js';
import type { CreateNodeOptions } from '../../../../lib/node/create-node.js';
import type { Node } from '../../../../lib/node/node.js';
import { post, startCluster, startNode } from '../../running.js';

const start = (t: ExecutionContext, options: CreateNodeOptions) => startNode(t, options);
const stored = async (node: Node, channel = 'room') =>
  (await node.history(channel, { limit: 1_000 })).messages.map(({ data }) => data);
const outcomeOf = (published: Promise<unknown>) =>
  published.then(
    () => 'stored',
    ({ code, message }: HalodError) => `${code}: ${message}`,
  );
const NUMBERS = Array.from({ length: 60 }, (_, i) => i);
const isBad = (n: number) => n % 7 === 0;
const EXPECTED = NUMBERS.map((n) => (isBad(n) ? `refused: not ${n}` : 'stored'));

function clientOf(t: ExecutionContext, nodes: Node[], transport: 'websocket' | 'sse' | 'poll' = 'websocket') {
  const client = connect(
    nodes.map(({ url }) => url),
    { user: 'ann', transports: [transport] },
  );
  t.teardown(() => client.close());
  return client;
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}, a slow hook sees each message once and in order, and a refusal costs no other`, async (t) => {
    const seen: number[] = [];
    const node = await start(t, {
      onPublish: async ({ user }, _, n) => {
        seen.push(n);
        await pause(n % 3);
        if (isBad(n)) throw new HalodError('refused', `not ${n}`);
        return { data: `${user} ${n}` };
      },
    });
    const client = clientOf(t, [node], transport);
    t.deepEqual(await Promise.all(NUMBERS.map((n) => outcomeOf(client.publish('room', n)))), EXPECTED);
    t.deepEqual(
      await stored(node),
      NUMBERS.filter((n) => !isBad(n)).map((n) => `ann ${n}`),
    );
    t.deepEqual(seen, NUMBERS);
  });
}

test('when the node dies within the hook, retries bring the same ids, and each message is stored once or refused', async (t) => {
  const ids = new Map<number, Set<string>>();
  let dying: Promise<void> | undefined;
  const options: CreateNodeOptions = {
    onPublish: async (_who, _channel, n, { id }) => {
      ids.set(n, (ids.get(n) ?? new Set<string>()).add(id));
      if (n === 11) dying ??= home.close({ drain: false });
      await dying;
      await pause(1);
      if (isBad(n)) throw new HalodError('refused', `not ${n}`);
    },
  };
  const nodes = await startCluster(t, 3, options);
  const home = nodes.find(({ id }) => id === nodes[0]!.core.locate('@ann').owner.id)!;
  const client = clientOf(t, nodes);
  t.deepEqual(await Promise.all(NUMBERS.map((n) => outcomeOf(client.publish('room', n)))), EXPECTED);
  const { messages } = await nodes.find((node) => node !== home)!.history<number>('room');
  t.deepEqual(
    messages.map(({ data }) => data),
    NUMBERS.filter((n) => !isBad(n)),
  );
  for (const { id, data } of messages) t.deepEqual([...ids.get(data)!], [id]);
});

test('a retry of a stored message succeeds even if the app refuses it now', async (t) => {
  const saved = new Set<string>();
  const node = await start(t, {
    onPublish: (_who, _channel, _data, { id }) => {
      if (saved.has(id)) throw new HalodError('refused', 'seen before');
      saved.add(id);
    },
  });
  for (const fields of [{ id: 'a' }, { publisher: 'publisher', seq: 1 }]) {
    const first = await post(node, '/v1/publish', { channel: 'room', data: 1, ...fields });
    const retry = await post(node, '/v1/publish', { channel: 'room', data: 1, ...fields, ageMs: 5 });
    t.like(retry, { status: 200, body: first.body });
  }
  const other = await post(node, '/v1/publish', { channel: 'other', data: 1, id: 'a' });
  t.like(other, { status: 422, body: { error: { code: 'refused', message: 'seen before', retry: false } } });
  t.deepEqual([await stored(node), await stored(node, 'other')], [[1, 1], []]);
  t.false(node.core.channels.store.keys.wasUsed);
});
