/** Several processes of an example's server, which form a cluster. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { until } from '../../bench/torture/harness/cluster.js';
import { within } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';

export const KEY = 'the api key of this test';

export interface Instance {
  readonly process: ChildProcess;
  readonly port: number;
}

/** `example` is the name of its folder. */
export function startInstances(t: ExecutionContext, example: string, count = 3): Promise<Instance[]> {
  const server = fileURLToPath(new URL(`../../examples/${example}/server.js`, import.meta.url));
  return startServers(t, [process.execPath, server], count);
}

type Command = readonly [node: string, program: string];

export async function startServers(t: ExecutionContext, server: Command, count: number): Promise<Instance[]> {
  const first = await start(t, server, []);
  const instances = [first, ...(await Promise.all(Array.from({ length: count - 1 }, () => start(t, server, [first]))))];
  await untilConnected(instances);
  return instances;
}

async function start(t: ExecutionContext, [node, server]: Command, seeds: readonly Instance[]): Promise<Instance> {
  const env = {
    PORT: '0',
    HALOD_API_KEY: KEY,
    HALOD_CLUSTER_SECRET: 'the cluster secret of this test',
    HALOD_SEED: seeds.map(({ port }) => `127.0.0.1:${port}`).join(),
  };
  const child = spawn(node, [server], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  t.teardown(() => child.kill('SIGKILL'));
  const [line] = await within(once(child.stdout, 'data'), 'the URL', PATIENCE_MS);
  return { process: child, port: Number(new URL(String(line).trim()).port) };
}

/** Waits until each instance sees all others as alive. */
export async function untilConnected(instances: readonly Pick<Instance, 'port'>[]): Promise<void> {
  for (const { port } of instances) {
    await until('the instances are connected', PATIENCE_MS, async () => {
      const headers = { authorization: `Bearer ${KEY}` };
      const cluster = await (await fetch(`http://127.0.0.1:${port}/halod/v1/cluster`, { headers })).json();
      const alive = (cluster as { nodes: { state: string }[] }).nodes.filter(({ state }) => state === 'alive').length;
      return alive === instances.length;
    });
  }
}
