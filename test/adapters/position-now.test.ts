/** Where a subscription starts if the app cannot wait for it. */
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { positionNow } from '../../lib/adapters/position-now.js';
import type { Node } from '../../lib/index.js';
import { startNode } from '../node/running.js';

// The tests are serial, because on a busy machine, nodes that share an event loop delay each other beyond timeouts.

async function dataAfter(node: Node, after: string): Promise<unknown[]> {
  return (await node.history('room', { after })).messages.map(({ data }) => data);
}

test.serial('a message from after the call is included, even if a new owner dates its messages ahead', async (t) => {
  const node = await startNode(t);
  const { publish } = node;
  node.publish = async (channel: string) => {
    node.publish = publish;
    await node.publish('room', 'new');
    const { store } = node.core.channels;
    store.closed.raiseFloor(store.stampAt(performance.now() + 900));
    return node.publish(channel, null);
  };
  t.deepEqual(await dataAfter(node, await positionNow(node, 'room')), ['new']);
});

test.serial('an old message is left out, even if the first answer of the cluster is slow', async (t) => {
  const node = await startNode(t);
  await node.publish('room', 'old');
  await delay(1_200);
  const { publish } = node;
  node.publish = async (channel: string) => {
    node.publish = publish;
    return delay(1_500, await node.publish(channel, null));
  };
  t.deepEqual(await dataAfter(node, await positionNow(node, 'room')), []);
});
