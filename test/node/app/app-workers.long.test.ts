/** Apps that run as several processes on one port, as under PM2, and calls that wait for a node that does not start. */
import { fork } from 'node:child_process';
import { createServer } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../../bench/harness/servers.js';
import { until } from '../../../bench/torture/harness/cluster.js';
import { survey } from '../../../lib/cli/backup/backup-survey.js';
import { createNode } from '../../../lib/index.js';

const PATIENCE_MS = 180_000;

/** The latest report of each worker, by process id: how many nodes it sees alive, and how many messages it has got. */
type Reports = Map<number, { alive: number; got: number }>;

function startApp(t: ExecutionContext, reports: Reports, port: number, workers: number, seeds: string[] = []): void {
  const args = [String(port), String(workers), ...seeds];
  const primary = fork(new URL('./app-worker.js', import.meta.url), args, { execArgv: [], stdio: 'ignore' });
  primary.on('message', ({ pid, alive, got }: { pid: number; alive: number; got: number }) =>
    reports.set(pid, { alive, got }),
  );
  t.teardown(() => primary.disconnect());
}

async function untilAll(reports: Reports, alive: number, got: number): Promise<void> {
  const isReached = (): boolean =>
    [...reports.values()].filter((r) => r.alive === alive && r.got === got).length === alive;
  await until(`${alive} workers with ${got} messages`, PATIENCE_MS, async () => isReached() || undefined);
}

test.serial('workers without seeds form one cluster, which notices when one of them dies', async (t) => {
  const reports: Reports = new Map();
  const port = await freePort();
  startApp(t, reports, port, 4);
  await untilAll(reports, 4, 4);
  const { reached } = await survey({ node: `http://127.0.0.1:${port}/halod`, apiKey: 'k'.repeat(32) });
  t.is(new Set(reached.map(({ source }) => source?.id)).size, 4, 'a backup reaches each worker');
  process.kill([...reports.keys()][0]!, 'SIGKILL');
  await t.notThrowsAsync(untilAll(reports, 3, 4));
});

test.serial('the workers of two servers with the same seeds form one cluster', async (t) => {
  const reports: Reports = new Map();
  const ports = [await freePort(), await freePort()];
  for (const port of ports)
    startApp(
      t,
      reports,
      port,
      3,
      ports.map((seed) => `localhost:${seed}`),
    );
  await t.notThrowsAsync(untilAll(reports, 6, 6));
});

test('calls of a node whose server never listens end with the reason', async (t) => {
  const node = await createNode({ server: createServer() });
  t.teardown(() => node.close());
  const calls = [node.publish('room', 1), node.history('room'), node.writable('room').getWriter().write(1)];
  await Promise.all(calls.map((call) => t.throwsAsync(call, { code: 'starting', message: /its server to listen/ })));
});
