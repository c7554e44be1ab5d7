/** Embedded nodes that cannot start yet, or that stop although their app has not closed them. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../../bench/harness/servers.js';
import { completeOptions } from '../../../lib/config/complete.js';
import { createNode } from '../../../lib/index.js';
import { waitForPredecessor } from '../../../lib/node/lifecycle/predecessor.js';
import { makeDirectory } from '../../cli/backups.js';
import { call, startNode } from '../running.js';

const createApp = (): Server => createServer((_request, response) => void response.end());

async function checkRefusedUntilReplaced(t: ExecutionContext, server: Server): Promise<void> {
  t.teardown(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const path of ['livez', 'readyz', 'metrics']) t.is((await call({ url }, `/halod/${path}`)).status, 503);
  t.is((await call({ url }, '/')).status, 200);
  const next = await createNode({ server });
  t.is((await call(next, '/livez')).status, 200);
  await next.close();
}

test('a node that could not start names the cause, and fails its health checks', async (t) => {
  const [data, server] = [await makeDirectory(t), createApp()];
  await startNode(t, { data });
  const node = await createNode({ server, data });
  server.listen(0, '127.0.0.1');
  await Promise.all([once(node, 'failed'), t.throwsAsync(node.publish('a', 1), { message: /used by another/ })]);
  await checkRefusedUntilReplaced(t, server);
});

for (const [when, steps, options] of [
  ['cannot open its files', 'server.listen(0, HOST);', { assets: 'no such directory' }],
  [
    'fails while it joins',
    `node.on('warning', () => {}).once('state', () => (node.core.flush = () => { throw new Error('broken') }));
     server.listen(0, HOST);`,
    { seeds: ['127.0.0.1:SEED'] },
  ],
  [
    'has a worker without `data`',
    `server.listen(FREE, HOST);
     await node.history('news');
     process.env.NODE_ENV = '';
     node.consume('work', { match: 'job:*' }, () => {});`,
    {},
  ],
] as const)
  test(`a node that ${when} ends an app that only logs uncaught errors`, async (t) => {
    const seed = createApp().listen(0, '127.0.0.1');
    t.teardown(() => seed.close().closeAllConnections());
    await once(seed, 'listening');
    const app = `
      import { createServer } from 'node:http';
      import { createNode } from ${JSON.stringify(new URL('../../../lib/index.js', import.meta.url))};
      process.on('unhandledRejection', () => {}).on('uncaughtException', () => {});
      const server = createServer();
      const node = await createNode({ server, ...${JSON.stringify(options)} });
      const [HOST, FREE] = ['127.0.0.1', ${await freePort()}];
      ${steps}`.replace('SEED', String((seed.address() as AddressInfo).port));
    const ended = promisify(execFile)(process.execPath, ['--input-type=module', '-e', app], { timeout: 90_000 });
    await t.throwsAsync(ended, {
      code: 1,
      message: /halod: the node cannot start: .*(no such directory|broken|`data`)/,
    });
  });

test('a node that fails later names the cause, and fails its health checks', async (t) => {
  const server = createApp().listen(0, '127.0.0.1');
  const node = await createNode({ server });
  node.on('warning', () => undefined);
  node.core.flush = () => {
    throw new Error('broken');
  };
  await once(node, 'closed');
  await t.throwsAsync(node.publish('a', 1), { code: 'draining', message: /broken/ });
  await checkRefusedUntilReplaced(t, server);
});

for (const option of ['data', 'adminPort']) {
  test(`a worker waits until its predecessor has released ${option}`, async (t) => {
    const data = await makeDirectory(t);
    const adminPort = await freePort();
    const old = await startNode(t, { data, adminPort });
    const options = option === 'data' ? { data } : { adminPort };
    await waitForPredecessor(completeOptions(options), {
      isClosed: () => false,
      onWait: () => void old.close(),
      onLongWait: () => undefined,
    });
    await t.notThrowsAsync(startNode(t, options));
  });
}
