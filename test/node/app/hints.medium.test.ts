/** What a node in an app's server says when it is set up or called wrongly. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import test, { type ExecutionContext } from 'ava';
import { warn } from '../../../lib/adapters/warn.js';
import { getCluster, openStream } from '../../../lib/cli/request.js';
import { publisher } from '../../../lib/client/index.js';
import { type CreateNodeOptions, createNode } from '../../../lib/node/create-node.js';
import { warnUnheard } from '../../../lib/reader/backlog.js';
import { call, startNode } from '../running.js';

/** The server does not listen yet, so the node has not started. */
async function embed(t: ExecutionContext, options: CreateNodeOptions = {}) {
  const server = createServer((_, response) => response.writeHead(404).end('{"error":"Not Found"}'));
  const node = await createNode({ server, ...options });
  t.teardown(() => node.close().then(() => server.close().closeAllConnections()));
  return { node, server, start: () => server.listen(0, '127.0.0.1') };
}

test('refusals name the option, the missing path and the missing login', async (t) => {
  const { node, start } = await embed(t, { anonymous: true, authenticate: () => null, authorize: () => false });
  start();
  await node.publish('room', 1);
  await t.throwsAsync(getCluster({ node: node.url }), { message: /has none.*\(in createNode: apiKey\)$/ });
  const { origin } = new URL(node.url);
  const needsPath = { message: (text: string) => text.endsWith(`--node ${origin}/halod`) };
  await t.throwsAsync(getCluster({ node: origin }), needsPath);
  await t.throwsAsync(openStream({ node: origin }, '/v1/backup'), needsPath);
  t.regex((await call(node, '/v1/history/room')).body.error.message, /does not allow it for an anonymous client/);
});

test('a server with a wrong API key hears of the key, however the app refuses it', async (t) => {
  const apps: CreateNodeOptions[] = [
    { authenticate: () => null },
    { authenticate: () => null, authorize: () => false },
    { authenticate: () => Promise.reject(Object.assign(new Error('no session'), { retry: false })) },
    { authorize: () => false },
  ];
  for (const options of apps) {
    const node = await createNode({ port: 0, apiKey: 'k'.repeat(40), ...options });
    t.teardown(() => node.close({ drain: false }));
    for (const channel of ['room', '#jobs', '@ann']) {
      const app = publisher(node.url, { apiKey: 'wrong' });
      t.teardown(() => app.close());
      await t.throwsAsync(app.publish(channel, 1), { message: /API key/ });
    }
  }
});

test('a start that fails after createNode has returned names the option too', async (t) => {
  const { node, start } = await embed(t, { assets: 'no such directory' });
  start();
  t.regex((await once(node, 'failed'))[0].message, /^--assets: .*\(in createNode: assets\)$/);
});

test.serial('a node that cannot list the interfaces says why its address is 127.0.0.1', async (t) => {
  const { networkInterfaces } = os;
  const replace = (list: typeof networkInterfaces): void => {
    os.networkInterfaces = list;
    syncBuiltinESMExports();
  };
  replace(() => {
    throw new Error('not permitted');
  });
  t.teardown(() => replace(networkInterfaces));
  const warningsAt = async (address: string, options: CreateNodeOptions = {}): Promise<string> => {
    const { node, server, start } = await embed(t, options);
    const warnings: string[] = [];
    node.on('warning', (text) => warnings.push(text));
    // the server only claims to listen at this address
    server.address = () => ({ address, family: 'IPv4', port: 7400 });
    start();
    await node.publish('room', 1);
    return warnings.join('\n');
  };
  t.regex(
    await warningsAt('0.0.0.0'),
    /^could not list the network interfaces \(not permitted\).*127\.0\.0\.1.*`advertise`/,
  );
  t.is(await warningsAt('0.0.0.0', { advertise: 'http://127.0.0.1:7400/halod' }), '');
  t.is(await warningsAt('127.0.0.1'), '');
});

test.serial("users' text is escaped in the warnings of adapters and subscriptions", async (t) => {
  const node = await startNode(t);
  const lines: string[] = [];
  const original = console.warn;
  console.warn = (_format, text) => void lines.push(text);
  node.on('warning', (text) => lines.push(text));
  warn(node, 'a\u202e: b\n\u2028');
  warnUnheard(new Error('b\n\u2028'), 'a\u202e');
  console.warn = original;
  t.deepEqual(lines, Array(2).fill('a\\u202e: b\\u000a\\u2028'));
});
