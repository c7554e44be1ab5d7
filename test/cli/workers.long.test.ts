/** `halod start --workers`: several nodes of one cluster behind one port, each in its own process. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { until as eventually } from '../../bench/torture/harness/cluster.js';
import { testsThatNeed } from '../needs.js';
import { until } from '../node/running.js';
import { publishWithRetries, sendAll } from '../process/publishing.js';
import { PATIENCE_MS } from '../process/started.js';

const MAIN = fileURLToPath(new URL('../../lib/cli/main.js', import.meta.url));

interface Ready {
  readonly url: string;
  readonly workers: readonly { id: string; url: string; pid: number }[];
}

async function startGroup(...flags: string[]): Promise<{ child: ChildProcess; ready: Ready }> {
  const child = spawn(process.execPath, [MAIN, 'dev', '--port', '0', '--json', '--slots', '64', ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  for await (const line of createInterface({ input: child.stdout! })) {
    const event = JSON.parse(line) as Ready & { event: string };
    if (event.event === 'ready') return { child, ready: event };
  }
  throw new Error('the group ended before it served');
}

/** Waits for the end, because workers write to their directories while they leave. */
async function stop(group: ChildProcess): Promise<void> {
  if (group.kill('SIGTERM')) await once(group, 'exit');
}

test.serial('workers are members of one cluster, serve one port, and leave together', async (t) => {
  const { child, ready } = await startGroup('--workers', '2', '--drain-timeout', '5s');
  t.teardown(() => child.kill('SIGKILL'));
  t.is(ready.workers.length, 2);
  // new connections go to the workers in turn
  const answers = await Promise.all(
    Array.from({ length: 8 }, async () => {
      const response = await fetch(`${ready.url}/v1/cluster`, { headers: { connection: 'close' } });
      return (await response.json()) as { self: string; nodes: { id: string }[] };
    }),
  );
  t.deepEqual([...new Set(answers.map((a) => a.self))].sort(), ready.workers.map((w) => w.id).sort());
  t.true(answers.every((a) => a.nodes.length === 2));
  const body = JSON.stringify({ channel: 'room', data: 1 });
  const headers = { 'content-type': 'application/json' };
  const published = await fetch(`${ready.url}/v1/publish`, { method: 'POST', headers, body });
  t.is(published.status, 200);
  child.kill('SIGTERM');
  const [code] = (await once(child, 'exit')) as [number];
  t.is(code, 0);
});

test.serial('a group that is drained through its port leaves as a whole', async (t) => {
  const data = await mkdtemp(join(tmpdir(), 'halod-workers-'));
  t.teardown(() => rm(data, { recursive: true, force: true }));
  const { child, ready } = await startGroup('--host', '::1', '--workers', '2', '--drain-timeout', '5s', '--data', data);
  t.teardown(() => child.kill('SIGKILL'));
  // the URL of an IPv6 address needs brackets
  t.regex(ready.url, /^http:\/\/\[::1\]:\d+$/);
  const ended = once(child, 'exit');
  const drain = spawn(process.execPath, [MAIN, 'drain', '--node', ready.url], { stdio: 'ignore' });
  const [code] = (await once(drain, 'exit')) as [number];
  t.is(code, 0);
  const locks = readdirSync(data, { recursive: true, encoding: 'utf8' }).filter((name) => name.includes('lock-'));
  t.deepEqual(locks, [], 'the directories of all workers are free when the command ends');
  t.is((await ended)[0], 0);
});

test.serial('a connection that was given to a worker which dies before it takes it goes to another one', async (t) => {
  const { child, ready } = await startGroup('--workers', '2');
  t.teardown(() => stop(child));
  const [healthy, dying] = ready.workers;
  process.kill(dying!.pid, 'SIGSTOP');
  const answers = Array.from({ length: 4 }, async () => {
    const response = await fetch(`${ready.url}/v1/cluster`, { headers: { connection: 'close' } });
    return ((await response.json()) as { self: string }).self;
  });
  let answered = 0;
  for (const answer of answers) void answer.then(() => answered++);
  await until(() => answered === 3, 'all requests but the one for the stopped worker').finally(() =>
    process.kill(dying!.pid, 'SIGKILL'),
  );
  t.deepEqual(await Promise.all(answers), Array(4).fill(healthy!.id));
});

test.serial('a worker that is killed is started again', async (t) => {
  const { child, ready } = await startGroup('--workers', '2');
  t.teardown(() => stop(child));
  process.kill(ready.workers[1]!.pid, 'SIGKILL');
  // without --data, the restarted worker has a new id
  const countOthers = async (): Promise<number> => {
    const response = await fetch(`${ready.workers[0]!.url}/v1/cluster`);
    const { nodes } = (await response.json()) as { nodes: { id: string; state: string }[] };
    return nodes.filter((n) => n.state === 'alive' && n.id !== ready.workers[1]!.id).length;
  };
  t.true(await eventually('two live workers', PATIENCE_MS, async () => (await countOthers()) === 2));
});

test.serial('if all workers are killed at once, those that replace them form one cluster', async (t) => {
  const { child, ready } = await startGroup('--workers', '2');
  t.teardown(() => stop(child));
  for (const { pid } of ready.workers) process.kill(pid, 'SIGKILL');
  const aliveNodes = async (): Promise<number> => {
    // a connection that a worker has taken is reset when it dies
    const response = await fetch(`${ready.url}/v1/cluster`, { headers: { connection: 'close' } }).catch(() => null);
    const cluster = (await response?.json()) as { nodes: { state: string }[] } | undefined;
    return cluster?.nodes.filter(({ state }) => state === 'alive').length ?? 0;
  };
  // new connections go to the workers in turn
  const seeEachOther = async (): Promise<boolean> => (await aliveNodes()) === 2 && (await aliveNodes()) === 2;
  t.true(await eventually('one cluster', PATIENCE_MS, seeEachOther));
});

for (const ports of ['the same ports', 'other fixed ports', 'any free ports']) {
  test.serial(`workers that were killed together still have their history after a restart on ${ports}`, async (t) => {
    // the two workers take the next ports
    const port = ports === 'any free ports' ? 0 : await freePort(3);
    const secondPort = ports === 'other fixed ports' ? await freePort(3) : port;
    const data = await mkdtemp(join(tmpdir(), 'halod-workers-'));
    t.teardown(() => rm(data, { recursive: true, force: true }));
    const first = await startGroup('--workers', '2', '--data', data, '--port', String(port));
    t.teardown(() => first.child.kill('SIGKILL'));
    const body = JSON.stringify({
      messages: Array.from({ length: 50 }, (_, i) => ({ channel: `room-${i}`, data: i })),
    });
    const headers = { 'content-type': 'application/json' };
    const published = await fetch(`${first.ready.url}/v1/publish`, { method: 'POST', headers, body });
    const { results } = (await published.json()) as { results: { copies?: number }[] };
    t.deepEqual(
      results.map(({ copies }) => copies),
      Array.from({ length: 50 }, () => 2),
    );
    const ended = once(first.child, 'exit');
    // all are paused first, so that none reacts to the death of another
    const pids = [first.child.pid!, ...first.ready.workers.map(({ pid }) => pid)];
    for (const pid of pids) process.kill(pid, 'SIGSTOP');
    for (const pid of pids.toReversed()) process.kill(pid, 'SIGKILL');
    await ended;
    const second = await startGroup('--workers', '2', '--data', data, '--port', String(secondPort));
    t.teardown(() => stop(second.child));
    t.deepEqual(second.ready.workers.map(({ id }) => id).sort(), first.ready.workers.map(({ id }) => id).sort());
    for (const { url } of second.ready.workers) {
      for (let i = 0; i < 50; i++) {
        const response = await fetch(`${url}/v1/history/room-${i}`);
        const { messages } = (await response.json()) as { messages: { data: number }[] };
        t.deepEqual(
          messages.map((message) => message.data),
          [i],
        );
      }
    }
  });
}

test.serial('--workers cannot be combined with --advertise', async (t) => {
  const child = spawn(process.execPath, [MAIN, 'start', '--workers', '2', '--advertise', 'http://x'], {
    stdio: 'ignore',
  });
  const [code] = (await once(child, 'exit')) as [number];
  t.is(code, 2);
});

test.serial('requests that have waited at the shared port through a stall are not carried out', async (t) => {
  const { child, ready } = await startGroup('--workers', '2');
  t.teardown(() => stop(child));
  const message = { channel: 'room', data: 1 };
  child.kill('SIGSTOP');
  const { answers } = await sendAll(ready.url, Array(200).fill(message));
  await new Promise((resolve) => setTimeout(resolve, 5_000));
  child.kill('SIGCONT');
  t.deepEqual(new Set((await answers).map(({ error }) => error?.code)), new Set(['none']));
  const history = await fetch(`${ready.workers[0]!.url}/v1/history/room`);
  t.deepEqual(((await history.json()) as { messages: unknown[] }).messages, []);
  t.is((await publishWithRetries(ready.url, { ...message, id: 'later' })).error, undefined);
});

const testOnLinux = testsThatNeed(process.platform === 'linux', 'run on Linux');

/** Returns as soon as the first worker's process exists, long before it serves. */
async function beginGroup(t: ExecutionContext) {
  const child = spawn(process.execPath, [MAIN, 'start', '--port', '0', '--json', '--workers', '2']);
  t.teardown(() => child.kill('SIGKILL'));
  const firstWorker = () => Number.parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'), 10);
  await until(() => firstWorker() > 0, 'the first worker', PATIENCE_MS);
  return { child, worker: firstWorker() };
}

testOnLinux('a group becomes ready although a worker has crashed during its start', async (t) => {
  const { child, worker } = await beginGroup(t);
  process.kill(worker, 'SIGKILL');
  const [line] = await once(createInterface({ input: child.stdout }), 'line', {
    signal: AbortSignal.timeout(PATIENCE_MS),
  });
  t.is(JSON.parse(line).workers.length, 2);
  child.kill('SIGTERM');
  await once(child, 'exit');
});

testOnLinux('a group that is stopped during its start ends without starting further workers', async (t) => {
  const { child } = await beginGroup(t);
  child.kill('SIGTERM');
  t.deepEqual(await once(child, 'exit', { signal: AbortSignal.timeout(PATIENCE_MS) }), [0, null]);
});
