/** `halod_gaps_total` for readers of channels. test/node/services/groups/groups.medium.test.ts covers patterns and groups. */
import { once } from 'node:events';
import test from 'ava';
import type { Node } from '../../../../lib/node/node.js';
import { call, startNode, TestStream, until } from '../../running.js';

async function gapsOf(node: Node): Promise<number> {
  return Number(/^halod_gaps_total (\d+)/m.exec((await call(node, '/metrics')).body)![1]);
}

test('a gap in a channel without readers is not counted', async (t) => {
  const node = await startNode(t);
  await node.publish('room', 1);
  node.core.channels.store.addGap('room', performance.now());
  await node.publish('room', 2);
  t.is(await gapsOf(node), 0);
});

test('each reader that resumes too late counts as one gap', async (t) => {
  const node = await startNode(t, { history: 1 });
  const { position } = await node.publish('room', 0);
  for (const n of [1, 2, 3]) await node.publish('room', n);
  const query = `channel=room&after=${position}`;

  t.true((await call(node, `/v1/poll?${query}`)).body.gap);
  t.is(await gapsOf(node), 1);

  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?${query}`, { accept: 'text/event-stream' });
  await until(() => stream.events.some(({ event }) => event === 'gap'), 'the gap');
  t.is(await gapsOf(node), 2);

  await once(node.subscribe('room', { after: position }), 'gap');
  t.is(await gapsOf(node), 3);
});
