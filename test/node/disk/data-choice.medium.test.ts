/** An app has to choose between a directory and memory in production, and before it creates a worker group. */
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../../bench/harness/servers.js';
import { resolveOptions } from '../../../lib/config/resolve.js';
import { type CreateNodeOptions, createNode, type Node, sharedNode } from '../../../lib/index.js';
import { emptyFolder } from '../../compat/stored.js';
import { call } from '../running.js';

const KEY = 'the key of this test';
const HOW = /`data: '\/var\/lib\/halod'`.*`data: false`.*HALOD_DATA/;

function setVariables(t: ExecutionContext, variables: Record<string, string>): void {
  const { env } = process;
  process.env = { ...env, ...variables };
  t.teardown(() => Object.assign(process, { env }));
}

async function start(t: ExecutionContext, options: CreateNodeOptions): Promise<Node> {
  const node = await createNode({ slots: 16, ...options });
  t.teardown(() => node.close({ drain: false }));
  return node;
}

async function listening(t: ExecutionContext, port: number) {
  const server = createServer().listen(port, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  return server;
}

async function createGroup(node: Node): Promise<void> {
  const worker = node.consume('work', { match: 'job:*' }, () => undefined);
  await worker.ready().finally(() => worker.close());
}

test.serial('in production, createNode refuses to start without a choice, and says how to choose', async (t) => {
  setVariables(t, { NODE_ENV: 'production', HALOD_DATA: '' });
  for (const options of [{ port: 0 }, { port: 0, data: undefined }, { port: 0, data: '' }, { port: 0, env: true }])
    await t.throwsAsync(createNode(options), { name: 'OptionError', message: HOW });
  await t.throwsAsync(createNode({ server: createServer() }), { message: HOW });
});

test.serial('a directory and false are choices, also from the environment', async (t) => {
  const data = await emptyFolder(t);
  setVariables(t, { NODE_ENV: 'production', HALOD_DATA: 'false' });
  t.is((await start(t, { port: 0, data: false })).options.data, '');
  t.is((await start(t, { port: 0, env: true })).options.data, '');
  setVariables(t, { HALOD_DATA: data });
  t.is((await start(t, { port: 0, env: true, data: false })).options.data, '');
  t.is((await start(t, { port: 0, env: true, data: undefined })).options.data, data);
});

test.serial('a build may load a shared node without a choice, which fails only once a server listens', async (t) => {
  setVariables(t, { NODE_ENV: 'production' });
  const port = await freePort();
  const node = await sharedNode({ port, handleSignals: false });
  t.teardown(() => node.close({ drain: false }));
  const failed = once(node, 'failed');
  await listening(t, port);
  t.regex((await failed)[0].message, HOW);
  await t.throwsAsync(node.publish('room', 1), { message: HOW });
});

test.serial('without NODE_ENV, a request cannot create a group without the choice, and the node goes on', async (t) => {
  setVariables(t, { NODE_ENV: '' });
  for (const place of [{ port: await freePort() }, { server: await listening(t, await freePort()) }]) {
    const node = await start(t, { ...place, apiKey: KEY });
    const put = { method: 'PUT', headers: { authorization: `Bearer ${KEY}` }, body: '{"match":"job:*"}' };
    const response = await fetch(`${node.url}/v1/groups/work`, {
      ...put,
      headers: { ...put.headers, 'content-type': 'application/json' },
    });
    t.regex((await response.json()).error.message, HOW);
    t.deepEqual((await call(node, '/v1/groups', { headers: put.headers })).body, { groups: [] });
  }
});

test.serial('without NODE_ENV and the choice, a worker of the app stops the node', async (t) => {
  setVariables(t, { NODE_ENV: '' });
  for (const isEarly of [true, false]) {
    const port = await freePort();
    const server = isEarly ? createServer() : await listening(t, port);
    t.teardown(() => void server.close());
    const node = await start(t, { server });
    if (isEarly) node.on('state', (state) => t.fail(`the node is ${state}`));
    const failed = once(node, 'failed');
    const consume = () => node.consume('work', { match: 'job:*' }, () => undefined);
    consume();
    if (isEarly) server.listen(port, '127.0.0.1');
    else t.throws(consume, { message: HOW });
    t.regex((await failed)[0].message, HOW);
    await t.throwsAsync(node.publish('job:1', 1), { message: HOW });
    t.is((await call({ url: `http://127.0.0.1:${port}/halod` }, '/readyz')).status, 503);
  }
});

test.serial('a group needs no choice on port 0, in development or in a test', async (t) => {
  setVariables(t, { NODE_ENV: 'staging' });
  await createGroup(await start(t, { port: await freePort(), data: false }));
  await createGroup(await start(t, { port: 0 }));
  await createGroup(await start(t, { server: await listening(t, 0) }));
  const { port } = (await listening(t, 0)).address() as { port: number };
  const shared = await sharedNode({ path: '/shared', port, slots: 16, handleSignals: false });
  t.teardown(() => shared.close({ drain: false }));
  await createGroup(shared);
  const node = await start(t, { port: await freePort() });
  for (const NODE_ENV of ['development', 'test']) {
    setVariables(t, { NODE_ENV });
    await t.notThrowsAsync(createGroup(node));
  }
});

test.serial('an app refuses a directory in which workers have stored data', async (t) => {
  const data = await emptyFolder(t);
  await mkdir(join(data, 'worker-1'));
  await writeFile(join(data, 'worker-1', 'revocations.json'), '');
  await t.throwsAsync(createNode({ port: 0, data }), { message: /no node would read .*worker-1/ });
});

test.serial('only halod start on a fixed port has a default directory, and any source may say no', async (t) => {
  const configFile = join(await emptyFolder(t), 'halod.json');
  await writeFile(configFile, '{"data": false}');
  const dataOf = async (flags: object, sources: object = {}): Promise<string> => {
    const given = new Map(Object.entries({ 'api-key': KEY, ...flags }));
    return (await resolveOptions({ launcher: 'start', flags: given, environment: {}, ...sources })).options.data;
  };
  t.is(await dataOf({ port: '7411' }), join('.halod', '7411'));
  t.is(await dataOf({ data: '' }, { environment: { HALOD_DATA: '' } }), join('.halod', '7400'));
  t.is(await dataOf({ data: '' }, { environment: { HALOD_DATA: '/data' } }), '/data');
  t.is(await dataOf({ data: false }, { environment: { HALOD_DATA: '/data' } }), '');
  t.is(await dataOf({}, { environment: { HALOD_DATA: 'false' } }), '');
  t.is(await dataOf({}, { configFile }), '');
  t.is(await dataOf({ port: '0' }), '');
  t.is(await dataOf({}, { launcher: 'dev' }), '');
});
