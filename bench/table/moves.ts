/** Measures how many slots a join and a planned leave move, and how many of these move between nodes that stay. */
import { SeededRandom } from '../../test/sim/world-random.js';
import { mean } from '../harness/stats.js';
import { type Algorithm, drawNodes } from './algorithms.js';

export interface MoveFigures {
  /** Slots that moved ÷ the fewest possible: the newcomer's or the leaver's share. */
  readonly timesMinimum: number;
  /** Slots that moved between two nodes that stayed. */
  readonly superfluous: number;
}

export interface JoinLeaveFigures {
  readonly join: MoveFigures;
  readonly leave: MoveFigures;
}

interface Moves {
  readonly moved: number;
  readonly superfluous: number;
}

/** Compares the owners of all slots before and after a join or leave of `changedNode`. */
function movesBetween(before: Int32Array, after: Int32Array, changedNode: number): Moves {
  let moved = 0;
  let superfluous = 0;
  for (let slot = 0; slot < before.length; slot++) {
    if (before[slot] === after[slot]) continue;
    moved++;
    if (before[slot] !== changedNode && after[slot] !== changedNode) superfluous++;
  }
  return { moved, superfluous };
}

/** Removes a node. The last one takes its place in the list, because jump hash can only shorten the list at the end. */
export function without(nodes: readonly number[], index: number): number[] {
  const rest = [...nodes];
  rest[index] = rest.at(-1)!;
  rest.pop();
  return rest;
}

function figuresOf(samples: readonly Moves[], minimum: number): MoveFigures {
  return {
    timesMinimum: mean(samples.map(({ moved }) => moved)) / minimum,
    superfluous: mean(samples.map(({ superfluous }) => superfluous)),
  };
}

/** In each run, one node joins a cluster of `nodeCount`, and one leaves the same cluster. */
export function measureMoves(algorithm: Algorithm, slots: number, nodeCount: number, runs: number): JoinLeaveFigures {
  // an arbitrary seed, different for each size
  const random = new SeededRandom(slots * 7 + nodeCount);
  const joins: Moves[] = [];
  const leaves: Moves[] = [];
  for (let run = 0; run < runs; run++) {
    const place = algorithm.placer(slots);
    const [newcomer, ...nodes] = drawNodes(random, nodeCount + 1) as [number, ...number[]];
    const before = place(nodes);
    joins.push(movesBetween(before, place([...nodes, newcomer]), newcomer));
    const leaver = random.below(nodeCount);
    if (nodeCount > 1) leaves.push(movesBetween(before, place(without(nodes, leaver)), nodes[leaver]!));
  }
  return { join: figuresOf(joins, slots / (nodeCount + 1)), leave: figuresOf(leaves, slots / nodeCount) };
}
