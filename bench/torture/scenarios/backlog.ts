/**
 * Fills the memory with the work of a group that refuses publishers, kills a node, and only then starts a worker. It runs after the
 * model has judged the other channels, because the work evicts their messages.
 */
import type { ErrorBody } from '../../../lib/base/errors.js';
import { publisher } from '../../../lib/client/index.js';
import type { SeededRandom } from '../../../test/sim/world-random.js';
import { type TortureCluster, until } from '../harness/cluster.js';
import type { TortureNode } from '../harness/node-process.js';
import type { TortureOutcome } from '../harness/outcome.js';

const [GROUP, CHANNEL] = ['backlog', 'jobs'];
const JOB_BYTES = 50_000;
const WORK_TIMEOUT_MS = 90_000;

export async function workOffBacklog(
  cluster: TortureCluster,
  memoryBytes: number,
  random: SeededRandom,
): Promise<TortureOutcome> {
  const [victim, { url }] = random.shuffled(cluster.live) as [TortureNode, TortureNode];
  const reads = { channels: [CHANNEL] };
  const call = async (method: string, path: string, body: object): Promise<ErrorBody | undefined> => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${url}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
    return ((await response.json()) as { readonly error?: ErrorBody }).error;
  };
  const publish = (id: string) => call('POST', 'publish', { channel: CHANNEL, id, data: '.'.repeat(JOB_BYTES) });
  const [stored, done, failures] = [[], [], []] as [string[], string[], string[]];
  let refusal = await call('PUT', `groups/${GROUP}`, { ...reads, whenFull: 'refuse' });
  while (refusal === undefined && stored.length * JOB_BYTES < memoryBytes) {
    refusal = await publish(`${stored.length}`);
    if (refusal === undefined) stored.push(`${stored.length}`);
  }
  if (refusal?.code !== 'overloaded' || stored.length * JOB_BYTES < memoryBytes / 2)
    failures.push(`after ${stored.length} jobs the answer was: ${refusal?.message ?? 'stored'}`);
  await victim.kill();
  await cluster.start(victim.name, ['--port', `${victim.process.port}`]);
  const app = publisher(cluster.urls);
  app.consume(GROUP, reads, ({ id }) => done.push(id), { onGap: ({ reason }) => failures.push(`a gap: ${reason}`) });
  try {
    await until('a job is accepted again', WORK_TIMEOUT_MS, async () => (await publish('last')) === undefined);
    await until('the last job is done', WORK_TIMEOUT_MS, () => done.includes('last'));
  } catch (error) {
    failures.push((error as Error).message);
  }
  await app.close();
  if (done.join() !== [...stored, 'last'].join()) failures.push(`of ${stored.length} jobs, the worker got ${done}`);
  return {
    failures: failures.map((what) => `work-is-kept: ${what}`),
    figures: [{ name: 'jobs that waited when publishers were refused', value: stored.length }],
  };
}
