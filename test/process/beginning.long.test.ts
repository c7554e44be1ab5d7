/** Real processes that form a cluster together, or wait for the others after an outage. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { until, viewOf } from '../../bench/torture/harness/cluster.js';
import { TortureNode } from '../../bench/torture/harness/node-process.js';
import { PATIENCE_MS } from './started.js';

/** Prepares three nodes with the same list of seeds, like the pods of a StatefulSet. */
async function prepareNodes(t: ExecutionContext): Promise<{ readonly url: string; start(): Promise<TortureNode> }[]> {
  const directory = await mkdtemp(join(tmpdir(), 'halod-beginning-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  const ports = [await freePort(), await freePort(), await freePort()];
  const seeds = ports.flatMap((port) => ['--seed', `127.0.0.1:${port}`]);
  return ports.map((port, i) => ({
    url: `http://127.0.0.1:${port}`,
    start: async () => {
      const place = { name: `n${i}`, prefix: [], options: ['--port', String(port), '--insecure'] };
      const options = ['--data', join(directory, `n${i}`), '--slots', '64', ...seeds];
      const node = await TortureNode.start({ place, options });
      t.teardown(() => node.kill());
      return node;
    },
  }));
}

const statusOf = async (url: string, init?: RequestInit): Promise<number | undefined> => {
  try {
    return (await fetch(url, init)).status;
  } catch {
    return undefined;
  }
};

const publish = (url: string): Promise<Response> =>
  fetch(`${url}/v1/publish`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"channel":"room","data":1}',
  });

/** Resolves with the number of live members that each node sees. */
function untilOneCluster(nodes: readonly TortureNode[]): Promise<unknown[]> {
  return until('one cluster', PATIENCE_MS, async () => {
    const views = await Promise.all(nodes.map(({ url }) => viewOf(url)));
    const seen = views.map((view) => view?.nodes.filter(({ state }) => state === 'alive').length);
    return seen.every((count) => count === nodes.length) ? seen : undefined;
  });
}

test.serial('three processes that start together with the same seeds form one cluster', async (t) => {
  const prepared = await prepareNodes(t);
  const nodes = await Promise.all(prepared.map((node) => node.start()));
  t.deepEqual(await untilOneCluster(nodes), [3, 3, 3]);
});

test.serial('after an outage, the first node that restarts refuses publishes until a second one starts', async (t) => {
  const prepared = await prepareNodes(t);
  const nodes = await Promise.all(prepared.map((node) => node.start()));
  await untilOneCluster(nodes);
  await Promise.all(nodes.map((node) => node.kill()));
  const [first, second] = prepared as [(typeof prepared)[0], (typeof prepared)[0]];
  const started = first.start();
  await until('the first node answers', PATIENCE_MS, async () => (await statusOf(`${first.url}/livez`)) === 200);
  const refused = await until('a refusal', PATIENCE_MS, async () => {
    const response = await publish(first.url);
    return response.status === 503 ? ((await response.json()) as { error: { code: string } }) : undefined;
  });
  t.is(refused.error.code, 'starting');
  t.is(await statusOf(`${first.url}/readyz`), 503);
  await Promise.all([started, second.start()]);
  const accepted = await publish(first.url);
  t.is(accepted.status, 200);
  t.is(((await accepted.json()) as { copies: number }).copies, 2);
});
