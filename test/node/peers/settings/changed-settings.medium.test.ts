/** Settings that must be equal on all nodes can be changed while all nodes are stopped. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { call, post, startNode, untilSettled } from '../../running.js';

test('nodes that restart with other --copies and --acks keep their history', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'halod-settings-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  const ports = [await freePort(), await freePort(), await freePort()];
  const placeOf = (i: number) => ({ data: join(directory, String(i)), port: ports[i]!, insecure: true });

  const first = await startNode(t, { ...placeOf(0), copies: 2, acks: 1 });
  const others = [1, 2].map((i) => startNode(t, { ...placeOf(i), copies: 2, acks: 1, seeds: [first.url] }));
  const nodes = [first, ...(await Promise.all(others))];
  await untilSettled(nodes);
  const messages = Array.from({ length: 50 }, (_, i) => ({ channel: `room:${i}`, data: i }));
  t.is((await post(first, '/v1/publish', { messages })).status, 200);
  const seeds = nodes.map(({ url }) => url);
  await Promise.all(nodes.map((node) => node.close()));

  const restarted = await Promise.all(seeds.map((_, i) => startNode(t, { ...placeOf(i), seeds, copies: 3, acks: 2 })));
  await untilSettled(restarted);
  for (const { channel, data } of messages) {
    const { body } = await call(restarted[1]!, `/v1/history/${encodeURIComponent(channel)}`);
    t.deepEqual(
      body.messages.map((message: { data: number }) => message.data),
      [data],
      channel,
    );
  }
  const { copies } = (await post(restarted[2]!, '/v1/publish', { channel: 'room:1', data: 'hi' })).body;
  // both other nodes may confirm in the same turn
  t.true(copies >= 2, 'the new --acks');
});
