/** Measures how fast the simulator runs a large cluster without faults, and whether a second run gives the same trace. */
import { SimCluster } from '../../test/sim/membership/cluster.js';

export interface Speed {
  readonly virtualMs: number;
  /** Of the full run, including the creation of the cluster. */
  readonly cpuMs: number;
  readonly events: number;
  /** Repeating the first `COMPARED_TRACE_MS` gave the same trace. */
  readonly sameHash: boolean;
}

const COMPARED_TRACE_MS = 60_000;

export function measureSpeed(size: number, virtualMs: number): Speed {
  const startWorld = () => {
    const cluster = new SimCluster({ seed: 1, size, startAsMembers: true });
    cluster.startWithFullViews(0); // 0 ms: settling is part of the measured run
    cluster.world.run(COMPARED_TRACE_MS);
    return cluster.world;
  };
  const cpuBefore = process.cpuUsage();
  const world = startWorld();
  const hash = world.trace.hash;
  world.run(virtualMs); // in total
  const { user, system } = process.cpuUsage(cpuBefore);
  const sameHash = startWorld().trace.hash === hash;
  return { virtualMs, cpuMs: (user + system) / 1_000, events: world.trace.eventCount, sameHash };
}
