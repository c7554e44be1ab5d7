/** The systemd unit, read as the oldest systemd that it names would read it. */
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { nodeCommand, startNodeProcess } from '../../lib/cli/processes.js';
import { call } from '../node/running.js';

const unit = (await readFile('examples/deploy/halod.service', 'utf8')).replaceAll('\\\n', ' ').replace(/^#.*/gm, '');

function valuesOf(setting: string): string[] {
  return Array.from(unit.matchAll(new RegExp(`^${setting}=(.*)`, 'gm')), ([, value]) => value!);
}

test('the unit uses no specifier that systemd 247 lacks, such as %d', (t) => {
  // systemd ignores a setting with an unknown specifier
  t.deepEqual(unit.match(/%./g), ['%S']);
});

test('the command of the unit starts a node with the secrets that systemd provides', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const credentials = join(folder, 'credentials');
  await mkdir(credentials);
  for (const value of valuesOf('LoadCredential'))
    await writeFile(join(credentials, value.split(':')[0]!), `${randomBytes(32).toString('hex')}\n`);
  const words = valuesOf('ExecStart')[0]!
    .replace(/\$\{CREDENTIALS_DIRECTORY\}/g, credentials)
    .split(/ +/);
  t.deepEqual(words.slice(0, 3), ['/usr/bin/env', 'halod', 'start']);
  t.deepEqual(
    words.filter((word) => word.startsWith('--')),
    ['--cluster-secret-file', '--api-key-file', '--token-secret-file'],
  );
  const node = await startNodeProcess(nodeCommand([...words.slice(3), '--port', '0']));
  t.teardown(async () => {
    node.kill('SIGKILL');
    await node.exited;
  });
  const key = (await readFile(join(credentials, 'api'), 'utf8')).trim();
  t.is((await call(node, '/v1/cluster')).status, 401);
  t.is((await call(node, '/v1/cluster', { headers: { authorization: `Bearer ${key}` } })).status, 200);
});
