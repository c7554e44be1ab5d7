/** The systemd unit, read as the oldest systemd that it names would read it. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import test from 'ava';
import { nodeCommand, startNodeProcess } from '../../lib/cli/start/processes.js';
import { testOnUnix } from '../needs.js';
import { call } from '../node/running.js';

const unit = (await readFile('examples/deploy/halod.service', 'utf8')).replaceAll('\\\n', ' ').replace(/^#.*/gm, '');

function valuesOf(setting: string): string[] {
  return Array.from(unit.matchAll(new RegExp(`^${setting}=(.*)`, 'gm')), ([, value]) => value!);
}

test('the unit uses no specifier that systemd 247 lacks, such as %d', (t) => {
  // systemd ignores a setting with an unknown specifier
  t.deepEqual([...new Set(unit.match(/%./g))], ['%S', '%t']);
});

test('the unit allows netlink, which Node needs to list the addresses of the machine', (t) => {
  t.regex(valuesOf('RestrictAddressFamilies').join(' '), /\bAF_NETLINK\b/);
});

test('the unit restarts a node that a reload has ended before it could handle SIGHUP', (t) => {
  // `on-failure` excludes this signal
  t.deepEqual(valuesOf('RestartForceExitStatus'), ['SIGHUP']);
});

testOnUnix('the commands of the unit start a node with the secrets in /etc/halod, and reload them', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  await mkdir(join(folder, valuesOf('RuntimeDirectory')[0]!));
  const commandsOf = (setting: string): string[] =>
    valuesOf(setting).map((line) => line.replace(/^\+/, '').replaceAll('%t', folder).replaceAll('/etc/halod', folder));
  const writeSecret = async (name: string): Promise<string> => {
    const secret = randomBytes(32).toString('hex');
    await writeFile(join(folder, name), `${secret}\n`);
    return secret;
  };
  const [oldKey] = await Promise.all(['api', 'cluster', 'tokens'].map(writeSecret));
  for (const command of commandsOf('ExecStartPre')) execFileSync('sh', ['-c', command]);
  const words = commandsOf('ExecStart')[0]!.split(/ +/);
  t.deepEqual(words.slice(0, 3), ['/usr/bin/env', 'halod', 'start']);
  t.deepEqual(
    words.filter((word) => word.startsWith('--')),
    ['--cluster-secret-file', '--api-key-file', '--token-secret-file'],
  );
  const node = await startNodeProcess(nodeCommand([...words.slice(3), '--port', '0']), { readyTimeoutMs: 90_000 });
  t.teardown(async () => {
    node.kill('SIGKILL');
    await node.exited;
  });
  const statusWith = async (key: string): Promise<number> =>
    (await call(node, '/v1/cluster', { headers: { authorization: `Bearer ${key}` } })).status;
  t.is((await call(node, '/v1/cluster')).status, 401);
  t.is(await statusWith(oldKey!), 200);

  const newKey = await writeSecret('api');
  const env = { MAINPID: String(node.pid) };
  for (const command of commandsOf('ExecReload')) execFileSync('/bin/sh', ['-c', command], { env });
  for (let tries = 0; tries < 500 && (await statusWith(newKey)) !== 200; tries++) await pause(20);
  t.is(await statusWith(newKey), 200);
  t.is(await statusWith(oldKey!), 401);
});
