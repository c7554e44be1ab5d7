/** A node in memory joins a cluster whose nodes have more memory for history. */
import test from 'ava';
import { createNode } from '../../lib/index.js';
import { call, startNode, untilSettled } from './running.js';

const MiB = 2 ** 20;

test('a smaller node refuses to join while the waiting jobs do not fit there, and an equal one joins', async (t) => {
  const old = await startNode(t, { historyMemory: 64 * MiB });
  const worker = old.consume('mail', { match: 'job:*' }, () => undefined);
  await worker.ready();
  await worker.close();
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
