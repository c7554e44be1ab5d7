/** Settings that must be equal on all nodes can be changed while all nodes are stopped. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { call, post, startNode, until } from '../running.js';

test('nodes that restart with other --copies and --acks keep their history', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'halod-settings-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  const dataOf = (i: number) => ({ data: join(directory, String(i)) });

  const first = await startNode(t, { ...dataOf(0), copies: 2, acks: 1 });
  const others = [1, 2].map((i) => startNode(t, { ...dataOf(i), copies: 2, acks: 1, seeds: [first.url] }));
  const nodes = [first, ...(await Promise.all(others))];
  const messages = Array.from({ length: 50 }, (_, i) => ({ channel: `room:${i}`, data: i }));
  t.is((await post(first, '/v1/publish', { messages })).status, 200);
  const seeds = nodes.map(({ url }) => url);
  await Promise.all(nodes.map((node) => node.close()));

  const restarted = await Promise.all(
    seeds.map((url, i) => startNode(t, { ...dataOf(i), port: Number(new URL(url).port), seeds, copies: 3, acks: 2 })),
  );
  await until(() =>
    restarted.every((node) => node.core.cluster().nodes.filter(({ state }) => state === 'alive').length === 3),
  );
  for (const { channel, data } of messages) {
    const { body } = await call(restarted[1]!, `/v1/history/${encodeURIComponent(channel)}`);
    t.deepEqual(
      body.messages.map((message: { data: number }) => message.data),
      [data],
      channel,
    );
  }
  t.is((await post(restarted[2]!, '/v1/publish', { channel: 'room:1', data: 'hi' })).body.copies, 2, 'the new --acks');
});
