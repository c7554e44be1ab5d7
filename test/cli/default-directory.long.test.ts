/** `halod start` stores on disk by default, and never serves beside data that it leaves unread. */
import { readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { createToken } from '../../lib/index.js';
import { emptyFolder } from '../compat/stored.js';
import { call, post } from '../node/running.js';
import { type Ended, start } from './running.js';

const SECRET = 'the secret of this test, which is long enough';
const headers = { authorization: `Bearer ${SECRET}` };
const environment = { HALOD_API_KEY: SECRET, HALOD_TOKEN_SECRET: SECRET, HALOD_SLOTS: '16' };

/** Starts nodes one after the other, on one port and in one working directory. */
async function newMachine(t: ExecutionContext) {
  const [cwd, port] = [await emptyFolder(t), await freePort(3)];
  const launch = (flags: readonly string[]) => {
    const node = start(['start', '--port', String(port), '--json', ...flags], { cwd, environment });
    t.teardown(() => node.kill('SIGKILL'));
    return node;
  };
  return {
    cwd,
    directory: join(cwd, '.halod', String(port)),
    url: `http://127.0.0.1:${port}`,
    refusal: (...flags: string[]): Promise<Ended> => launch(flags).ended,
    async whileServing(flags: readonly string[], act: () => Promise<unknown>): Promise<void> {
      const node = launch(flags);
      await node.line((line) => line.includes('"event":"ready"'));
      await act().finally(() => node.kill('SIGTERM'));
      t.is((await node.ended).code, 0);
    },
  };
}

const setKey = (machine: { url: string }) =>
  post(machine, '/v1/publish', { channel: 'room', key: 'topic', data: 'Dinner' }, headers);
const hasKey = async (machine: { url: string }): Promise<boolean> =>
  JSON.stringify((await call(machine, '/v1/state/room', { headers })).body).includes('Dinner');

test.serial('a restart with the defaults keeps a key, a job and a revocation, which git ignores', async (t) => {
  const machine = await newMachine(t);
  const token = await createToken({ user: 'carol', secret: SECRET, channels: { sub: ['room'] } });
  await machine.whileServing([], async () => {
    await setKey(machine);
    const json = { ...headers, 'content-type': 'application/json' };
    await call(machine, '/v1/groups/billing', { method: 'PUT', headers: json, body: '{"match":"order:*"}' });
    await post(machine, '/v1/publish', { channel: 'order:1', data: 'charge' }, headers);
    await post(machine, '/v1/revoke', { user: 'carol' }, headers);
  });
  await machine.whileServing([], async () => {
    t.true(await hasKey(machine));
    const batch = await post(machine, '/v1/groups/billing/next', { wait: 30 }, headers);
    t.like(batch.body, { messages: [{ data: 'charge' }] });
    t.is((await call(machine, `/v1/history/room?token=${token}`)).status, 401);
  });
  t.is(await readFile(join(machine.directory, '.gitignore'), 'utf8'), '*\n');
});

test.serial('with --no-data, neither a node nor its workers write a file', async (t) => {
  const machine = await newMachine(t);
  await machine.whileServing(['--no-data'], () => setKey(machine));
  await machine.whileServing(['--no-data', '--workers', '2'], () => setKey(machine));
  t.deepEqual(await readdir(machine.cwd), []);
});

test.serial('a default directory that cannot be written stops the start, with the remedy', async (t) => {
  const machine = await newMachine(t);
  await writeFile(join(machine.cwd, '.halod'), '');
  const { code, stdout } = await machine.refusal();
  t.is(code, 2);
  t.regex(stdout, /cannot write to .*\.halod.*set --data to a directory.*or to false/);
});

test.serial('a start that would leave the default directory unread is refused until that is moved', async (t) => {
  const machine = await newMachine(t);
  await machine.whileServing([], () => setKey(machine));
  for (const flags of [['--no-data'], ['--data', 'elsewhere']])
    t.regex((await machine.refusal(...flags)).stdout, /an earlier start on this port stored data in .*\.halod/);
  await machine.whileServing(['--data', machine.directory], async () => t.true(await hasKey(machine)));
  await rename(machine.directory, join(machine.cwd, 'elsewhere'));
  await machine.whileServing(['--data', 'elsewhere'], async () => t.true(await hasKey(machine)));
});

test.serial('more workers read the data of a single node, and fewer workers are refused', async (t) => {
  const machine = await newMachine(t);
  await machine.whileServing([], () => setKey(machine));
  await machine.whileServing(['--workers', '2'], async () => t.true(await hasKey(machine)));
  const { code, stdout } = await machine.refusal();
  t.is(code, 2);
  t.regex(stdout, /no node would read .*worker-2.*earlier number/);
});
