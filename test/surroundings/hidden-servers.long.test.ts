/** `sharedNode` where the process cannot list its servers: in the cluster mode of PM2, and in Bun. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { ROOT } from '../architecture/sources.js';
import { testsThatNeed } from '../needs.js';
import { call, until, within } from '../node/running.js';

const APP = fileURLToPath(new URL('late-node-app.js', import.meta.url));
const PM2 = join(ROOT, 'test/surroundings/guest/node_modules/pm2/bin/pm2-runtime');
const BUN = join(ROOT, 'test/surroundings/runtimes/node_modules/@oven/bun-linux-x64/bin/bun');
const pm2Test = testsThatNeed(existsSync(PM2), 'npm ci --prefix test/surroundings/guest');
const bunTest = testsThatNeed(existsSync(BUN), 'test/surroundings/runtimes/install');

type Variables = Record<string, string>;

function start(t: ExecutionContext, program: string, args: string[], variables: Variables) {
  const env = { ...process.env, PORT: undefined, DO_NOT_TRACK: '1', ...variables };
  const child = spawn(program, args, { env, detached: true });
  const closed = once(child, 'close');
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  t.teardown(async () => {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGKILL');
    await closed;
    if (!t.passed) t.log(output);
  });
  return {
    prints: (pattern: RegExp) => until(() => pattern.test(output), String(pattern), 120_000),
    history: () => call({ url: `http://127.0.0.1:${/port (\d+)/.exec(output)![1]}` }, '/halod/v1/history/news'),
    async terminate(): Promise<unknown> {
      child.kill('SIGTERM');
      return (await within(closed, 'the exit'))[0];
    },
  };
}

async function startInPm2(t: ExecutionContext, instances: number, variables: Variables) {
  const home = await mkdtemp(join(tmpdir(), 'halod-pm2-'));
  t.teardown(() => rm(home, { recursive: true }));
  // without this file and the variable, PM2 asks its makers' server for the newest version
  await writeFile(join(home, 'touch'), '');
  const settings = { PM2_HOME: home, PM2_DISABLE_VERSION_CHECK: 'true' };
  const config = join(home, 'apps.json');
  const app = { script: APP, instances, exec_mode: 'cluster', wait_ready: true, listen_timeout: 120_000 };
  await writeFile(config, JSON.stringify({ apps: [app] }));
  return start(t, process.execPath, [PM2, config], { ...settings, ...variables });
}

pm2Test('under PM2, the nodes of two processes start and form a cluster without a visitor', async (t) => {
  const app = await startInPm2(t, 2, { PORT: String(await freePort()) });
  await app.prints(/published.*published/s);
  t.is((await app.history()).body.messages.length, 2);
});

bunTest('in Bun, a node starts without a visitor, before or after its server listens', async (t) => {
  for (const variables of [{ NODE_FIRST: '1' }, { PORT: String(await freePort()) }] as Variables[]) {
    const app = start(t, BUN, [APP], variables);
    await app.prints(/published/);
    t.is((await app.history()).body.messages.length, 1);
    t.is(await app.terminate(), 0);
  }
});

for (const [where, testThere, startThere] of [
  ['under PM2', pm2Test, (t: ExecutionContext) => startInPm2(t, 1, {})],
  ['in Bun', bunTest, (t: ExecutionContext) => start(t, BUN, [APP], {})],
] as const)
  testThere(`${where}, a node that does not know its port asks for it, and starts with a request`, async (t) => {
    const app = await startThere(t);
    await app.prints(/set PORT or give sharedNode `port`/);
    t.is((await app.history()).status, 200);
    await app.prints(/published/);
  });
