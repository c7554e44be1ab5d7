/** `halod start` is closed, `halod dev` stays on this machine, and nodes without secrets share one through their user's home. */
import { readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { devCommand, nodeCommand, startNodeProcess } from '../../lib/cli/start/processes.js';
import { call } from '../node/running.js';
import { makeDirectory } from './backups.js';
import { run } from './running.js';

async function startWith(t: ExecutionContext, command: string[], environment: Record<string, string> = {}) {
  const node = await startNodeProcess(command, { environment, readyTimeoutMs: 90_000 });
  t.teardown(() => node.kill('SIGKILL'));
  return node;
}

test('halod start refuses to run without credentials, and prints the commands that mend it', async (t) => {
  const { code, stderr } = await run(['start', '--port', String(await freePort())]);
  t.is(code, 2);
  t.regex(stderr, /openssl rand -hex 32 > key.*halod start --api-key-file key.*halod dev.*--insecure/s);
});

test('halod dev refuses an address that other machines can reach', async (t) => {
  t.regex((await run(['dev', '--advertise', 'http://halod.example'])).stderr, /halod dev is only for this one/);
});

test('with only an API key, halod start lets visitors read just the public channels', async (t) => {
  const flags = ['--api-key', 'the key of this test', '--anonymous', 'news:*', '--anonymous', '1', '--no-data'];
  const node = await startWith(t, nodeCommand([...flags, '--port', String(await freePort())]));
  const statusOf = async (name: string) => (await call(node, `/v1/history/${name}?user=alice`)).status;
  t.deepEqual(await Promise.all(['news:1', '1', 'room', '@alice'].map(statusOf)), [200, 200, 403, 403]);
});

test('nodes that start together in one home share a private secret, which others lack', async (t) => {
  const [home, otherHome] = [await makeDirectory(t), await makeDirectory(t)];
  const first = await freePort(2);
  const seeds = ['--seed', `127.0.0.1:${first},127.0.0.1:${first + 1}`];
  const [node] = await Promise.all(
    [first, first + 1].map((port) =>
      startWith(t, devCommand(['--port', String(port), ...seeds]), { HOME: home, USERPROFILE: home }),
    ),
  );
  t.is((await call(node!, '/v1/cluster')).body.nodes.length, 2);
  t.deepEqual(await readdir(home), ['.halod-secret']);
  if (process.platform !== 'win32') t.is((await stat(join(home, '.halod-secret'))).mode & 0o777, 0o600);

  const joinFrom = (HOME: string) => startWith(t, devCommand(['--port', '0', ...seeds]), { HOME, USERPROFILE: HOME });
  await t.throwsAsync(joinFrom(otherHome), { message: /one user on one machine, .*1\.0\.0 only with --insecure/ });
  await writeFile(join(otherHome, '.halod-secret'), '');
  await t.throwsAsync(joinFrom(otherHome), { message: /is damaged|one user on one machine/ });
});

test('a node without a usable home starts alone', async (t) => {
  const HOME = join(await makeDirectory(t), 'missing');
  t.is(
    (await call(await startWith(t, devCommand(['--port', '0']), { HOME, USERPROFILE: HOME }), '/readyz')).status,
    200,
  );
});

test('a node with --insecure joins both its like and the nodes of its user, so that a cluster can drop the option', async (t) => {
  const [home, otherHome] = [await makeDirectory(t), await makeDirectory(t)];
  const startIn = (HOME: string, ...flags: string[]) =>
    startWith(t, nodeCommand(['--port', '0', ...flags]), { HOME, USERPROFILE: HOME });
  const insecure = await startIn(home, '--insecure');
  const stranger = await startIn(otherHome, '--insecure', '--seed', insecure.url);
  stranger.kill('SIGTERM');
  await stranger.exited;
  const secure = await startIn(home, '--seed', insecure.url);
  t.is((await call(await startIn(home, '--insecure', '--seed', secure.url), '/readyz')).status, 200);
});
