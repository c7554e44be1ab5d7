/**
 * The faults of faults.ts and those of storage-faults.ts, on a cluster in two zones that grows from three nodes to five and shrinks
 * again, with only the model's users.
 */
import { SeededRandom } from '../../../test/sim/world-random.js';
import { JUDGED_OPTIONS, JudgedUsers } from '../harness/judged-users.js';
import { Machines } from '../harness/machines.js';
import { UnreachedApp } from '../harness/unreached-app.js';
import type { TortureScenario } from '../scenario.js';
import { workOffBacklog } from './backlog.js';
import { Nemesis } from './nemesis.js';
import { StorageFaults } from './storage-faults.js';

const NODES = 3;
/** Little memory, so that journals are compacted often, but enough for all judged writes: the model excuses no eviction. */
const MEMORY_MIB = { min: 32, perMinute: 1.5 } as const;

export const judge: TortureScenario = {
  title: 'every operation under random faults on 3 to 5 nodes, judged by the model',
  // the nodes start once they have their machines
  testbed: { nodes: 0, options: JUDGED_OPTIONS },
  async run(testbed, { seed, say, minutes, faults }) {
    const { cluster, network } = testbed;
    const app = new UnreachedApp();
    const memoryMiB = Math.max(MEMORY_MIB.min, Math.ceil(minutes * MEMORY_MIB.perMinute));
    const machines = new Machines(cluster, memoryMiB, await app.listen(network.outsideHost));
    try {
      await cluster.startAll(NODES);
      const users = new JudgedUsers(testbed, new SeededRandom(seed, 2), app.reportedAt);
      const storage = new StorageFaults(cluster, machines, users, new SeededRandom(seed, 3));
      if (!network.canCut) say('without partitions, which need root');
      if (!storage.canFill) say('without full disks, which need root');
      const nemesis = new Nemesis(testbed, new SeededRandom(seed), users, storage.faults);
      await nemesis.run(performance.now() + minutes * 60_000, say, faults);
      machines.hasBallast = false;
      const { figures, failures } = await users.finish();
      const backlog = await workOffBacklog(cluster, memoryMiB * 2 ** 20, new SeededRandom(seed, 4));
      return {
        failures: [...storage.failures, ...failures, ...backlog.failures],
        figures: [...nemesis.figures, ...storage.figures, ...machines.figures, ...figures, ...backlog.figures],
      };
    } finally {
      await machines.close();
      app.close();
    }
  },
};
