import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import test, { type ExecutionContext } from 'ava';
import { MAIN } from '../../lib/cli/start/processes.js';
import { createToken } from '../../lib/node/access/auth/create-token.js';
import { deriveKey } from '../../lib/node/access/auth/limited-key.js';
import { call, startNode } from '../node/running.js';
import { type Running, run, start } from './running.js';

const [OLD, NEW] = ['the-old-secret-of-a-test', 'the-new-secret-of-a-test'];

async function fileWith(t: ExecutionContext, text: string): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-reload-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  await writeFile(join(folder, 'file'), text);
  return join(folder, 'file');
}

async function nextEvent(node: Running, name: string) {
  return JSON.parse(await node.line((line) => line.includes(`"event":"${name}"`)));
}

function startProcess(t: ExecutionContext, args: string[], environment: Record<string, string> = {}): Running {
  const node = start([...args, '--port', '0', '--json'], { environment });
  t.teardown(() => {
    node.kill('SIGTERM');
    return node.ended.then(() => undefined);
  });
  return node;
}

async function statusWith(url: string, bearer: string): Promise<number> {
  return (await call({ url }, '/v1/cluster', { headers: { authorization: `Bearer ${bearer}` } })).status;
}

test.serial('SIGHUP replaces the API key, the token secret and the cluster secret', async (t) => {
  const [file, tokens] = [await fileWith(t, OLD), await fileWith(t, OLD)];
  const config = await fileWith(t, JSON.stringify({ 'cluster-secret': OLD }));
  const node = startProcess(t, ['start', '--api-key-file', file, '--token-secret-file', tokens, '--config', config]);
  const { url } = await nextEvent(node, 'ready');
  const statusesOf = async (secret: string): Promise<number[]> => {
    const credentials = [secret, deriveKey(secret, ['metrics']), tokenOf[secret]!];
    return Promise.all(credentials.map((bearer) => statusWith(url, bearer)));
  };
  const tokenOf: Record<string, string> = {
    [OLD]: await createToken({ user: 'a', secret: OLD }),
    [NEW]: await createToken({ user: 'a', secret: NEW }),
  };
  t.deepEqual(
    [await statusesOf(OLD), await statusesOf(NEW)],
    [
      [200, 200, 200],
      [401, 401, 401],
    ],
  );

  await Promise.all([writeFile(file, NEW), writeFile(tokens, NEW)]);
  await writeFile(config, JSON.stringify({ 'cluster-secret': NEW }));
  node.kill('SIGHUP');
  t.deepEqual((await nextEvent(node, 'reloaded')).changed, ['cluster-secret', 'api-key', 'token-secret']);
  t.deepEqual(
    [await statusesOf(OLD), await statusesOf(NEW)],
    [
      [401, 401, 401],
      [200, 200, 200],
    ],
  );
  const joined = await startNode(t, { seeds: [url], apiKey: NEW, clusterSecret: NEW, tokenSecret: NEW });
  t.is(joined.core.cluster().nodes.length, 2);
  const refused = await run(['start', '--port', '0', '--seed', url, '--api-key', NEW, '--cluster-secret', OLD]);
  t.regex(refused.stderr, /wrong-secret/);
});

test('a reload that fails keeps the old secrets, and says why', async (t) => {
  const config = await fileWith(t, JSON.stringify({ 'api-key': OLD }));
  const node = startProcess(t, ['start', '--config', config]);
  const { url } = await nextEvent(node, 'ready');
  const faults = [
    ['{"api-key":', /could not reload the secrets.*--config/],
    ['{"api-key":"short"}', /at least 8 bytes/],
    ['{"api-key-file":"/no/such/file"}', /no\/such\/file/],
    ['{}', /--api-key can only be turned on or off with a restart/],
    [JSON.stringify({ 'api-key': OLD, history: 5 }), /does not change --history/],
  ] as const;
  for (const [text, reason] of faults) {
    await writeFile(config, text);
    node.kill('SIGHUP');
    t.regex((await nextEvent(node, 'warning')).message, reason);
    t.is(await statusWith(url, OLD), 200);
  }
});

test.serial('SIGHUP reaches every worker', async (t) => {
  const file = await fileWith(t, OLD);
  const group = startProcess(t, ['start', '--workers', '2', '--api-key-file', file]);
  const { workers } = await nextEvent(group, 'ready');
  await writeFile(file, NEW);
  group.kill('SIGHUP');
  for (const _ of workers) await nextEvent(group, 'reloaded');
  for (const { url } of workers) t.deepEqual([await statusWith(url, OLD), await statusWith(url, NEW)], [401, 200]);
});

test.serial('SIGHUP reaches every node of halod cluster', async (t) => {
  const file = await fileWith(t, OLD);
  const cluster = startProcess(t, ['cluster', '2'], { HALOD_API_KEY_FILE: file });
  const nodes = [await nextEvent(cluster, 'ready'), await nextEvent(cluster, 'ready')];
  await writeFile(file, NEW);
  cluster.kill('SIGHUP');
  await cluster.logged(/(?:node \d reloaded .*changed: api-key\n.*){2}/s);
  for (const { url } of nodes) t.deepEqual([await statusWith(url, OLD), await statusWith(url, NEW)], [401, 200]);
});

test('halod channels shows a channel without its messages to a key that may only inspect', async (t) => {
  const node = await startNode(t, { apiKey: OLD });
  await node.publish('room', 'private');
  const { code, stdout } = await run([
    'channels',
    'room',
    '--node',
    node.url,
    '--api-key',
    deriveKey(OLD, ['inspect']),
  ]);
  t.is(code, 0);
  t.regex(stdout, /1 message/);
  t.notRegex(stdout, /private/);
});

test('SIGHUP during the start is handled once the node serves', async (t) => {
  // the warning about this variable is the first sign of life
  const node = startProcess(t, ['start'], { HALOD_API_KEY: `${NEW},${OLD}` });
  await node.logged(/HALOD_API_KEY looks like a list, but counts as one secret/);
  node.kill('SIGHUP');
  const { url } = await nextEvent(node, 'ready');
  t.deepEqual((await nextEvent(node, 'reloaded')).changed, []);
  t.deepEqual([await statusWith(url, `${NEW},${OLD}`), await statusWith(url, NEW)], [200, 401]);
});

test('a variable holds one secret per line', async (t) => {
  const environment = { HALOD_API_KEY: `${NEW}\r\n${OLD}\n`, HALOD_TOKEN_SECRET: `${NEW}\n\n${OLD}` };
  const { url } = await nextEvent(startProcess(t, ['start'], environment), 'ready');
  const token = (await run(['token', '--user', 'a'], { environment })).stdout.trim();
  for (const bearer of [NEW, OLD, token, await createToken({ user: 'a', secret: OLD })])
    t.is(await statusWith(url, bearer), 200);
  t.is((await run(['status', '--node', url], { environment })).code, 0);
});

test('halod key prints a key for the given rights, but not from a limited key', async (t) => {
  const made = await run(['key', '--api-key', OLD, '--allow', 'metrics', 'read:a*', '--allow', 'inspect']);
  t.is(made.stdout, `${deriveKey(OLD, ['metrics', 'read:a*', 'inspect'])}\n`);
  t.is((await run(['key', '--api-key', made.stdout.trim(), '--allow', 'metrics'])).code, 2);
  t.is((await run(['key', '--api-key', OLD, '--allow', 'admin'])).code, 2);
  t.regex((await run(['key', '--api-key', OLD, '--allow', 'publish:a*,read:a*'])).stderr, /its own argument/);
});

for (const workers of ['1', '2']) {
  test.serial(`with --workers ${workers}, a node serves on when its output cannot be written`, async (t) => {
    const args = [MAIN, 'start', '--port', '0', '--json', '--workers', workers];
    const child = spawn(process.execPath, args, { env: { HALOD_LOG: '*' } });
    t.teardown(() => void child.kill('SIGKILL'));
    const [ready] = await once(createInterface({ input: child.stdout }), 'line');
    child.stdout.destroy();
    child.stderr.destroy();
    // a reload writes to stdout, and a drain to both
    child.kill('SIGHUP');
    t.is((await call(JSON.parse(ready), '/readyz')).status, 200);
    child.kill('SIGTERM');
    t.deepEqual(await once(child, 'exit'), [0, null]);
  });
}
