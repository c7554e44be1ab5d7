/** `sharedNode` with plain servers in place of a framework. It sees all servers, so this file runs in a worker of its own. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { z } from 'zod';
import { createNode, type Node, type SharedNodeOptions, sharedNode } from '../../lib/index.js';
import { call, post, TestSocket, until, untilSettled } from './running.js';

const MODULE = new URL('../../lib/node/shared-node.js', import.meta.url).href;

interface App {
  readonly server: Server;
  readonly port: number;
  readonly url: string;
}

async function listen(t: ExecutionContext, listener?: RequestListener): Promise<App> {
  const server = createServer(listener ?? ((_, response) => response.writeHead(404).end())).listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return { server, port, url: `http://127.0.0.1:${port}/halod` };
}

async function share(t: ExecutionContext, options?: SharedNodeOptions): Promise<Node> {
  const node = await sharedNode(options);
  t.teardown(() => node.close({ drain: false }));
  return node;
}

function setVariable(t: ExecutionContext, name: string, value: string): void {
  process.env[name] = value;
  t.teardown(() => void delete process.env[name]);
}

test.serial('a node that is older than the server takes its first upgrade, and outlives its restart', async (t) => {
  const node = await share(t, { anonymous: ['news'] });
  const published = node.publish('news', 'early');
  const first = await listen(t);
  await published;
  const socket = await new TestSocket(t, `${first.url}/v1/ws`).opened();
  socket.ws.terminate();
  await once(first.server.close(), 'close');

  const second = await listen(t);
  t.is((await call(second, '/v1/history/news')).body.messages[0].data, 'early');
  await node.close();
  t.is((await call(second, '/livez')).status, 404);
  t.not(await share(t), node);
});

test.serial(
  'a node finds a server that has had no visitor, and does not block the app until its peer comes',
  async (t) => {
    const [own, other] = [await listen(t), await listen(t)];
    const node = await share(t, { seeds: [other.url], port: own.port });
    t.is((await call(other, '/livez')).status, 404);
    const peer = await createNode({ server: other.server });
    t.teardown(() => peer.close({ drain: false }));
    await untilSettled([node, peer]);
    t.is(node.url, own.url);
  },
);

test.serial('the request during which a framework loads the node is answered by the node', async (t) => {
  const app = await listen(t, async (_, response) => {
    await share(t, { usersMay: ['read:*', 'publish:*'], authenticate: () => ({ user: 'alice' }) });
    response.writeHead(404).end();
  });
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, redirect: 'follow' } as const;
  t.is((await call(app, '/v1/publish', { ...init, body: '{"channel":"news","data":1}' })).status, 200);
});

test.serial('all servers serve the path, and the one on PORT gives the node its address', async (t) => {
  const apps = [await listen(t), await listen(t), await listen(t)] as const;
  apps[2].server.unref();
  setVariable(t, 'PORT', String(apps[1].port));
  const node = await share(t);
  for (const app of apps) t.is((await call(app, '/livez')).status, 200);
  t.is(node.url, apps[1].url);
  t.not(await share(t, { path: '/other' }), node);
});

test.serial('a reload replaces hooks and schemas, and names the options that need a restart', async (t) => {
  const app = await listen(t);
  const version = (n: number): SharedNodeOptions => ({
    use: (request, _, next) => {
      request.user = `user${n}`;
      next();
    },
    usersMay: ['read:*', 'publish:*'],
    authenticate: ({ user }) => ({ user }),
    onPublish: ({ user }, _, data) => ({ data: `${user} ${data} hook${n}` }),
    channels: { news: { schema: z.string().transform(() => `schema${n}`) } },
  });
  const copy = (await import(`${MODULE}?copy`)) as { sharedNode: typeof sharedNode };
  const [node, same] = await Promise.all([share(t, version(1)), copy.sharedNode(version(1))]);
  t.is(same, node);
  await until(() => node.state === 'serving');
  const warnings: string[] = [];
  node.on('warning', (text) => text.includes('sharedNode') && warnings.push(text));
  const storedAfter = async (options: SharedNodeOptions): Promise<unknown> => {
    t.is(await copy.sharedNode(options), node);
    t.is((await post(app, '/v1/publish', { channel: 'news', data: '' })).status, 200);
    return (await node.history('news')).messages.at(-1)?.data;
  };

  t.is(await storedAfter({}), 'user1 schema1 hook1');
  t.is(await storedAfter(version(2)), 'user2 schema2 hook2');
  setVariable(t, 'NODE_ENV', 'production');
  t.is(await storedAfter(version(3)), 'user2 schema2 hook2');
  t.is(warnings.length, 0);
  await sharedNode({ ...version(2), history: 5, authorize: () => true });
  t.regex(warnings.join(), /the change of `history`, `authorize` .* restart/);
});

for (const [NODE_ENV, expected] of [
  ['development', ['edited', 'other']],
  ['production', ['edited', 'old', 'other']],
] as const)
  test.serial(`in ${NODE_ENV}, these workers get jobs after a second consume: ${expected.join(', ')}`, async (t) => {
    setVariable(t, 'NODE_ENV', NODE_ENV);
    await listen(t);
    const node = (await share(t, { data: false })).on('warning', () => undefined);
    const busy = new Set<string>();
    const finish = Promise.withResolvers<void>();
    const work = (group: string, name: string): Promise<void> =>
      node
        .consume(group, { match: 'job:*' }, () => busy.add(name) && finish.promise, { concurrency: 1, limit: 1 })
        .ready();
    await Promise.all([work('mail', 'old'), work('log', 'other')]);
    await work('mail', 'edited');
    await Promise.all([node.publish('job:1', 1), node.publish('job:2', 2)]);
    await until(() => expected.every((name) => busy.has(name)));
    finish.resolve();
    await node.close();
    t.deepEqual([...busy].sort(), expected);
  });

test.serial('after a call without options, a call with a login fails, and the node refuses all clients', async (t) => {
  const app = await listen(t);
  await (await share(t)).publish('room', 'private');
  await t.throwsAsync(sharedNode({ authenticate: () => null }), { message: /an earlier call had no options/ });
  t.is((await call(app, '/v1/history/room')).status, 503);
});

for (const [what, added, status] of [
  ['authorize', { authorize: () => false }, 503],
  ['anonymous: false', { anonymous: false }, 503],
  ['a schema', { channels: { room: { schema: z.string() } } }, 503],
  ['a secret in the environment', { env: true }, 503],
  ['a longer history', { history: 5_000 }, 200],
] as const)
  test.serial(`after a reload that adds ${what}, clients get ${status}`, async (t) => {
    const app = await listen(t);
    const node = (await share(t, { anonymous: true })).on('warning', () => undefined);
    await node.history('room');
    setVariable(t, 'HALOD_TOKEN_SECRET', 'the secret of this test');
    t.is(await sharedNode({ anonymous: true, ...added }), node);
    t.is((await call(app, '/v1/history/room')).status, status);
  });

test.serial('a failing async check of zod stores nothing, and leaves no unhandled rejection', async (t) => {
  const app = await listen(t);
  const schema = z.string().refine(() => Promise.reject(new Error('the database is down')));
  await share(t, {
    usersMay: ['read:*', 'publish:*'],
    authenticate: () => ({ user: 'alice' }),
    channels: { news: { schema } },
  });
  t.is((await post(app, '/v1/publish', { channel: 'news', data: '' })).body.error.code, 'unavailable');
});

test.serial('a call with a wrong option leaves the path free for the corrected one', async (t) => {
  const app = await listen(t);
  for (const wrong of [{ history: -1 }, { port: 0 }, { server: app.server }, { path: 'halod' }])
    await t.throwsAsync(sharedNode(wrong), { name: 'OptionError' });
  await share(t);
  t.is((await call(app, '/livez')).status, 200);
});

test.serial("the server through which Angular's build renders pages does not start the node", async (t) => {
  const node = await share(t);
  const renderer = createServer().unref().listen(0, '127.0.0.1');
  t.teardown(() => renderer.close());
  await once(renderer, 'listening');
  const app = await listen(t);
  await until(() => node.state === 'serving');
  t.is(node.url, app.url);
});

test.serial('a worker needs no `data` if the server that comes later listens on port 0', async (t) => {
  setVariable(t, 'NODE_ENV', 'staging');
  const worker = (await share(t)).consume('mail', { match: 'job:*' }, () => undefined);
  await listen(t);
  await t.notThrowsAsync(worker.ready());
});

test.serial('a build writes no file, dials no seed, handles no signal, and ends', async (t) => {
  const seed = await listen(t);
  seed.server.on('connection', () => t.fail('the build has dialled its seed'));
  const data = await mkdtemp(join(tmpdir(), 'halod-build-'));
  t.teardown(() => rm(data, { recursive: true }));
  const build = `
    const { sharedNode } = await import(${JSON.stringify(MODULE)});
    await sharedNode(${JSON.stringify({ data, seeds: [seed.url] })});
    process.env.NEXT_PHASE = 'phase-production-build';
    await sharedNode({ path: '/unchecked', history: -1 });
    process.on('exit', () => console.log('handlers: ' + process.listenerCount('SIGINT')));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', build], {
    timeout: 90_000,
  });
  t.is(stdout.trim(), 'handlers: 0');
  t.deepEqual(await readdir(data), []);
});
