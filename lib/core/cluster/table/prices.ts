/**
 * Initial prices for the assignment solver, which gives each slot to the node with the lowest cost + price. They are found in
 * rounds: raise the prices of nodes with too many slots, and lower those of nodes with too few.
 */
import type { AssignmentProblem, LoadBounds } from './assignment.js';
import { overSlots, type Steps } from './steps.js';

const ROUNDS_MAX = 10;

/** Index in `nodes` of the slot's candidate with the lowest cost + price; the first one if several are equal. */
export function cheapestEntry(
  { stride, depth, nodes, costs }: AssignmentProblem,
  prices: Float64Array,
  slot: number,
): number {
  const start = slot * stride;
  let best = start;
  let bestValue = costs[start]! + prices[nodes[start]!]!;
  for (let entry = start + 1; entry < start + depth; entry++) {
    // costs are in ascending order, and no price is negative
    if (costs[entry]! >= bestValue) break;
    const value = costs[entry]! + prices[nodes[entry]!]!;
    if (value >= bestValue) continue;
    best = entry;
    bestValue = value;
  }
  return best;
}

/**
 * Prices that nearly balance the loads. The solver works with any initial prices, but from good ones it has to move fewer slots
 * (16,384 slots, 1,000 nodes: 150 ms from zero prices, 17 ms from these). If a node has n slots too many or too few, a round
 * changes its price by n times its `priceSteps`, which should move n slots. Near the optimum, a node has slots · weight / (sum
 * of weights) slots, and on average each of them would cost 1/(sum of weights) more on its second cheapest node. So the node
 * loses about one slot if its price rises by 1/(slots · weight).
 */
export function* tunedPrices(input: AssignmentProblem): Steps<Float64Array> {
  const { slots, depth, nodes, bounds } = input;
  const nodeCount = bounds.low.length;
  const prices = new Float64Array(nodeCount);
  const loads = new Int32Array(nodeCount);
  for (let round = 0; round < ROUNDS_MAX; round++) {
    loads.fill(0);
    yield* overSlots(slots, depth, (from, to) => {
      for (let slot = from; slot < to; slot++) loads[nodes[cheapestEntry(input, prices, slot)]!]! += 1;
    });
    // few enough slots for the solver to move
    if (misplacedSlots(loads, bounds) <= 2 + nodeCount / 32) break;
    // smaller steps in each round, so that the prices converge
    const damping = 1.5 / (round + 2);
    let lowest = Number.POSITIVE_INFINITY;
    for (let node = 0; node < nodeCount; node++) {
      const load = loads[node]!;
      const nearestAllowed = Math.min(Math.max(load, bounds.exactLow[node]!), bounds.exactHigh[node]!);
      prices[node] = Math.floor(prices[node]! + (load - nearestAllowed) * bounds.priceSteps[node]! * damping);
      lowest = Math.min(lowest, prices[node]!);
    }
    // only their differences matter, and none may be negative
    for (let node = 0; node < nodeCount; node++) prices[node]! -= lowest;
  }
  return prices;
}

function misplacedSlots(loads: Int32Array, { low, high }: LoadBounds): number {
  return loads.reduce((sum, load, node) => sum + Math.max(0, load - high[node]!, low[node]! - load), 0);
}
