/** Workers that start together with their cluster, as in an app's first deploy. */
import { createServer } from 'node:http';
import test from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { createNode } from '../../../../lib/node/create-node.js';
import { startNode, until } from '../../running.js';

const JOBS = { match: 'job:*' };

test('jobs that are published while the cluster forms reach a worker that was started before them', async (t) => {
  const ports = [await freePort(), await freePort()];
  const seeds = ports.map((port) => `127.0.0.1:${port}`);
  const handled = new Set<unknown>();
  await Promise.all(
    ports.map(async (port) => {
      const server = createServer();
      const node = await createNode({ server, seeds, slots: 64 });
      t.teardown(() => node.close({ drain: false }).then(() => void server.close()));
      node.consume('work', JOBS, ({ data }) => handled.add(data), { onError: () => undefined });
      server.listen(port, '127.0.0.1');
      for (let i = 0; i < 5; i++) await node.publish(`job:${i}`, `${port}-${i}`);
    }),
  );
  await t.notThrowsAsync(until(() => handled.size === 10, 'all jobs'));
});

test('a new group leaves out a message from just before its worker was started', async (t) => {
  const node = await startNode(t, { slots: 64 });
  for (let i = 0; i < 20; i++) {
    await node.publish(`job:${i}`, 'before');
    const handled: unknown[] = [];
    const worker = node.consume(`work-${i}`, { channels: [`job:${i}`] }, ({ data }) => handled.push(data));
    // the worker's first call is then late, and has to look back
    if (i % 2 === 1) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3);
    await worker.ready();
    await node.publish(`job:${i}`, 'after');
    await until(() => handled.length > 0);
    await worker.close();
    t.deepEqual(handled, ['after']);
  }
});
