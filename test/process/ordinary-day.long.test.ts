/** What real processes with the default timing print while nothing is wrong. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { eventually, KEY, PATIENCE_MS, siteAt } from '../examples/framework-site.js';
import { call, post, until, within } from '../node/running.js';
import { QuietLog } from '../quiet-log.js';

const APP = fileURLToPath(new URL('ordinary-app.js', import.meta.url));
const MAIN = fileURLToPath(new URL('../../lib/cli/main.js', import.meta.url));
const WITH_KEY = { authorization: `Bearer ${KEY}` };

const KINDS = {
  'embedded nodes': { args: [APP], path: '/halod' },
  'nodes of halod start': { args: [MAIN, 'start', '--no-data', '--port'], path: '' },
};

function startInstance(t: ExecutionContext, args: readonly string[], port: number, seeds: readonly number[]) {
  const env = {
    HALOD_SEED: seeds.map((seed) => `127.0.0.1:${seed}`).join(),
    HALOD_API_KEY: KEY,
    HALOD_TOKEN_SECRET: 'the token secret of this test, which is long enough',
    HALOD_LOG: 'node',
    NO_COLOR: '1',
  };
  const log = new QuietLog();
  const child = spawn(process.execPath, [...args, String(port)], { env, stdio: ['ignore', 'ignore', 'pipe'] });
  t.teardown(() => child.kill('SIGKILL'));
  log.watch(child.stderr);
  let stderr = '';
  child.stderr.on('data', (text) => (stderr += text));
  const closed = once(child, 'close');
  return {
    log,
    logged: (pattern: RegExp) => until(() => pattern.test(stderr), String(pattern), PATIENCE_MS),
    stop: () => child.kill('SIGTERM') && within(closed, 'the end after SIGTERM', PATIENCE_MS),
  };
}

for (const [kind, { args, path }] of Object.entries(KINDS)) {
  test.serial(`two ${kind} print no warning when one starts late, and both are restarted in turn`, async (t) => {
    t.timeout(900_000);
    const first = await freePort(2);
    const ports = [first, first + 1];
    const untilBothServe = async (): Promise<void> => {
      for (const port of ports)
        await eventually('readiness', async () => (await call(siteAt(port), `${path}/readyz`)).status === 200);
    };

    const instances = [startInstance(t, args, first, ports)];
    await instances[0]!.logged(/waits for the other nodes of its cluster/);
    instances.push(startInstance(t, args, first + 1, ports));
    await untilBothServe();
    await eventually('a publish', async () => {
      return (await post(siteAt(first), `${path}/v1/publish`, { channel: 'news', data: 1 }, WITH_KEY)).status === 200;
    });
    const loadsRoute = path !== '';
    if (loadsRoute) await eventually('the route', () => fetch(siteAt(first).url));

    for (const [index, port] of ports.entries()) {
      await untilBothServe();
      await instances[index]!.stop();
      instances.push(startInstance(t, args, port, ports));
    }
    await untilBothServe();
    for (const { log } of instances) log.check(t);
  });
}
