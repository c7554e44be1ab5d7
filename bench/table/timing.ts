/**
 * Measures the time to compute a table: without a cache, and after a join, a leave, a crash and the return of the crashed node.
 * This is the CPU time of all threads of the process, garbage collector included. Other work on the machine hardly affects it.
 */
import { LayoutCache } from '../../lib/core/cluster/table/layout.js';
import { buildTable } from '../../lib/core/cluster/table/table.js';
import type { TableMember } from '../../lib/core/cluster/table/types.js';
import { SeededRandom } from '../../test/sim/world-random.js';
import { percentile } from '../harness/stats.js';
import { drawNode, drawNodes, memberOf } from './algorithms.js';

export const CHANGES = ['join', 'leave', 'crash', 'return'] as const;

/** In ms. `cold` is the shortest of three runs without a cache; the others are medians. */
export type TimingFigures = Readonly<Record<(typeof CHANGES)[number] | 'cold', number>>;

export function measureTiming(slots: number, nodeCount: number, runs: number): TimingFigures {
  const random = new SeededRandom(slots + nodeCount);
  const samples = { join: [] as number[], leave: [] as number[], crash: [] as number[], return: [] as number[] };
  let cache = new LayoutCache();
  const timed = (members: readonly TableMember[]): number => {
    const from = process.cpuUsage();
    buildTable({ slots, copies: 3, loadTolerance: 0 }, members, cache);
    const { user, system } = process.cpuUsage(from);
    return (user + system) / 1_000;
  };
  let members = drawNodes(random, nodeCount).map(memberOf);
  const coldTimes = Array.from({ length: 3 }, () => {
    cache = new LayoutCache();
    return timed(members);
  });
  for (let run = 0; run < runs; run++) {
    const newcomer = memberOf(drawNode(random));
    samples.join.push(timed([...members, newcomer]));
    const leaver = random.below(nodeCount);
    members = [...members.filter((_, index) => index !== leaver), newcomer];
    samples.leave.push(timed(members));
    const dead = random.below(nodeCount);
    samples.crash.push(timed(members.map((member, index) => ({ ...member, live: index !== dead }))));
    samples.return.push(timed(members));
  }
  const median = (change: (typeof CHANGES)[number]) => percentile(samples[change], 0.5);
  const [join, leave, crash, back] = CHANGES.map(median);
  return { cold: Math.min(...coldTimes), join: join!, leave: leave!, crash: crash!, return: back! };
}
