/** The load of groups and patterns during an upgrade: each release has a publisher, a worker and a reader of all jobs. */
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { until } from '../../bench/torture/harness/cluster.js';
import type * as currentLibrary from '../../lib/client/index.js';
import { PATIENCE_MS } from '../process/started.js';

const CHANNELS = 20;

/** Returns a function that stops the load, and checks that every worker and reader has done its part. */
export async function startJobs(t: ExecutionContext, libraries: readonly (typeof currentLibrary)[], urls: string[]) {
  const apps = libraries.map(({ publisher }) => publisher(urls));
  const clients = libraries.map(({ connect }, i) => connect(urls, { user: `job-reader-${i}` }));
  const done = apps.map(() => new Set<unknown>());
  const workers = apps.map((app, i) => app.consume('work', { match: 'job:*' }, ({ data }) => void done[i]!.add(data)));
  const read = clients.map((client) => {
    const seen: unknown[] = [];
    const jobs = client.subscribe({ match: 'job:*' }, { after: 'start' });
    jobs.on('message', ({ data }) => seen.push(data)).on('gap', ({ reason }) => seen.push(`gap ${reason}`));
    return seen;
  });
  const published: number[] = [];
  let isStopped = false;
  t.teardown(async () => {
    isStopped = true;
    await Promise.all(workers.map((worker) => worker.close()));
    await Promise.all([...apps, ...clients].map((client) => client.close()));
  });
  await Promise.all(workers.map((worker) => worker.ready()));
  const publishing = (async () => {
    for (let n = 0; !isStopped; n++) {
      await apps[n % apps.length]!.publish(`job:${n % CHANNELS}`, n);
      published.push(n);
      // this sets the rate of the load
      await pause(20);
    }
  })().catch((error) => t.fail(`a job was not published: ${error}`));

  return async (): Promise<void> => {
    isStopped = true;
    await publishing;
    await until('all jobs are done', PATIENCE_MS, () => published.every((n) => done.some((jobs) => jobs.has(n))));
    await until('all jobs are read', PATIENCE_MS, () => read.every((seen) => seen.includes(published.at(-1))));
    for (const seen of read) t.deepEqual(seen, published);
    t.true(done.every((jobs) => jobs.size > 0));
  };
}
