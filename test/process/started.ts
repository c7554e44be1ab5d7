/** Starts clusters of real processes for a test, and closes them when it ends. */
import type { ExecutionContext } from 'ava';
import { TortureCluster, viewOf } from '../../bench/torture/harness/cluster.js';
import { LoopbackNetwork } from '../../bench/torture/harness/network.js';
import { TortureTestbed, type TortureTestbedSettings } from '../../bench/torture/harness/testbed.js';
import type { MemberState } from '../../lib/core/cluster/membership/types.js';

/** The deadline for each step of a test, far longer than any step takes. */
export const PATIENCE_MS = 30_000;

/** Creates a cluster without nodes. */
export function makeCluster(t: ExecutionContext, options: readonly string[] = []): TortureCluster {
  const cluster = new TortureCluster({ network: new LoopbackNetwork(), options: ['--preset', 'local', ...options] });
  t.teardown(() => cluster.close());
  return cluster;
}

export async function startCluster(
  t: ExecutionContext,
  count: number,
  options: readonly string[] = [],
): Promise<TortureCluster> {
  const cluster = makeCluster(t, options);
  await cluster.startAll(count);
  return cluster;
}

/** A cluster, and client processes that record what happens. */
export async function openTestbed(t: ExecutionContext, settings: TortureTestbedSettings): Promise<TortureTestbed> {
  const testbed = await TortureTestbed.open(settings);
  t.teardown(() => testbed.close());
  return testbed;
}

/** The state of node `id` in the view of the node at `url`. */
export async function stateOf(url: string, id: string): Promise<MemberState | undefined> {
  return (await viewOf(url))?.nodes.find((node) => node.id === id)?.state;
}
