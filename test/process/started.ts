/** Starts clusters of real processes for a test, and closes them when it ends. */
import type { ExecutionContext } from 'ava';
import { TortureCluster } from '../../bench/torture/harness/cluster.js';
import { LoopbackNetwork } from '../../bench/torture/harness/network.js';
import { TortureTestbed, type TortureTestbedSettings } from '../../bench/torture/harness/testbed.js';

/** The deadline for each step of a test, far longer than any step takes. */
export const PATIENCE_MS = 90_000;

/** Creates a cluster without nodes. It has the default timing, because `--preset local` takes a stall of 1.5 s for a failure. */
export function makeCluster(t: ExecutionContext, options: readonly string[] = []): TortureCluster {
  const cluster = new TortureCluster({ network: new LoopbackNetwork(), options });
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
