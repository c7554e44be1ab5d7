/** A node has less memory for history than the cluster's keys and jobs need. */
import test from 'ava';
import { createNode, type Node } from '../../lib/index.js';
import { emptyFolder } from '../compat/stored.js';
import { call, post, startNode, until, untilSettled } from './running.js';

const MiB = 2 ** 20;

async function createGroup(node: Node): Promise<void> {
  const worker = node.consume('mail', { match: 'job:*' }, () => undefined);
  await worker.ready();
  await worker.close();
}

test('a smaller node refuses to join while the waiting jobs do not fit there, and an equal one joins', async (t) => {
  const old = await startNode(t, { historyMemory: 64 * MiB });
  await createGroup(old);
  const seeds = [old.url];
  const small = await startNode(t, { seeds, historyMemory: 16 * MiB });
  await small.close();
  for (let i = 0; i < 400; i++) await old.publish(`job:${i % 20}`, '.'.repeat(50_000));

  await t.throwsAsync(createNode({ port: 0, seeds, historyMemory: 16 * MiB }), {
    code: 'bad-option',
    message: /waiting jobs do not fit into this node.* 16MiB, and other nodes have 64MiB/,
  });
  const equal = await startNode(t, { seeds, historyMemory: 64 * MiB });
  await untilSettled([old, equal]);
  await old.close();
  t.like((await call(equal, '/v1/groups/mail')).body, { lag: 400 });
});

test('a node whose keys take all its memory refuses jobs instead of dropping them', async (t) => {
  const data = await emptyFolder(t);
  const old = await startNode(t, { data, historyMemory: 64 * MiB });
  await createGroup(old);
  for (let i = 0; i < 400; i++) await old.publish(`state:${i % 20}`, '.'.repeat(50_000), { key: `${i}` });
  await old.close();

  const lowered = await startNode(t, { data, historyMemory: 16 * MiB });
  await until(() => lowered.core.channels.store.work.mayRefuse, 'the group to be full');
  t.like((await post(lowered, '/v1/publish', { channel: 'job:1', data: 1 })).body, { error: { code: 'overloaded' } });
});
