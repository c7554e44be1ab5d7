/** Measures how evenly an algorithm distributes the slots. */
import { SeededRandom } from '../../test/sim/world-random.js';
import { mean } from '../harness/stats.js';
import { type Algorithm, drawNodes } from './algorithms.js';

/** The number of slots that each node owns. */
export function loadsOf(owners: Int32Array, nodes: readonly number[]): number[] {
  const loads = new Map(nodes.map((node) => [node, 0]));
  for (const owner of owners) loads.set(owner, loads.get(owner)! + 1);
  return [...loads.values()];
}

export interface BalanceFigures {
  /** The most slots of a node − the fewest, in the worst run. */
  readonly spreadMax: number;
  /** The most slots of a node ÷ the mean, on average over the runs. */
  readonly maxToMean: number;
}

export function measureBalance(algorithm: Algorithm, slots: number, nodeCount: number, runs: number): BalanceFigures {
  const random = new SeededRandom(slots + nodeCount);
  const spreads: number[] = [];
  const ratios: number[] = [];
  for (let run = 0; run < runs; run++) {
    const nodes = drawNodes(random, nodeCount);
    const loads = loadsOf(algorithm.placer(slots)(nodes), nodes);
    spreads.push(Math.max(...loads) - Math.min(...loads));
    ratios.push((Math.max(...loads) * nodeCount) / slots);
  }
  return { spreadMax: Math.max(...spreads), maxToMean: mean(ratios) };
}
