/**
 * The first of the table's two layers: for each slot, a fixed order of all members, live or failed. When a node crashes or
 * comes back, only the second layer, in table.ts, is computed again.
 */
import { remember } from '../../../base/remember.js';
import { assert } from '../../runtime/errors.js';
import type { LoadBounds } from './assignment.js';
import { solveAssignment } from './assignment-solver.js';
import { CandidateLists } from './candidates.js';
import { baseOrders, NodeRanking } from './node-ranking.js';
import { COST_SCALE } from './scores.js';
import { overSlots, type Steps } from './steps.js';
import type { TableMember, TableParameters } from './types.js';
import { ZoneInterleaver } from './zones.js';

/**
 * The solver first gets this many candidates for each slot: the nodes on which the slot has the lowest cost (scores.ts). If
 * they do not suffice to prove the assignment optimal, the solver gets twice as many. That is rare unless each node has only a
 * few slots.
 */
const DEPTH_INITIAL = 16;
/** While nodes join or leave, a node alternates between up to four tables (placement.ts). */
const LAYOUTS_KEPT = 4;

export interface Layout {
  readonly ranking: NodeRanking;
  /** slots × copies: the first nodes of each slot's order, −1 if there are too few nodes. */
  readonly firstNodes: Int16Array;
}

/** The most recently used layouts, and the candidate lists that make it cheap to compute the next one. */
export class LayoutCache {
  #candidates: CandidateLists | undefined;
  /** At most `LAYOUTS_KEPT`, the most recently used last. */
  readonly #layouts = new Map<string, Layout>();
  /** The layout being computed. The candidate lists are shared, so a caller that needs another layout finishes this one first. */
  #computation: Steps<void> | null = null;

  /** `key` must change whenever `parameters` or `members` change, except for the members' `live`. */
  *layout(parameters: TableParameters, members: readonly TableMember[], key: string): Steps<Layout> {
    while (!this.#layouts.has(key)) {
      this.#computation ??= this.#compute(parameters, members, key);
      const step = this.#computation.next();
      if (step.done === true) this.#computation = null;
      else yield step.value;
    }
    const layout = this.#layouts.get(key)!;
    this.#layouts.delete(key); // so that the layout becomes the most recently used
    this.#layouts.set(key, layout);
    return layout;
  }

  *#compute(parameters: TableParameters, members: readonly TableMember[], key: string): Steps<void> {
    if (this.#candidates?.scores.slots !== parameters.slots) this.#candidates = new CandidateLists(parameters.slots);
    const layout = yield* computeLayout(parameters, members, this.#candidates);
    remember(this.#layouts, key, layout, LAYOUTS_KEPT);
  }
}

function* computeLayout(
  parameters: TableParameters,
  members: readonly TableMember[],
  candidates: CandidateLists,
): Steps<Layout> {
  const bounds = loadBounds(parameters, members);
  for (let depth = Math.min(DEPTH_INITIAL, members.length); ; depth = Math.min(depth * 2, members.length)) {
    yield* candidates.update(members, depth);
    const { nodes, costs, stride } = candidates;
    const problem = { slots: parameters.slots, stride, depth, nodes, costs, bounds };
    const assignment = yield* solveAssignment(problem);
    if (assignment === undefined) {
      assert(depth < members.length, 'the load bounds can be met if all nodes are candidates');
      continue;
    }
    const interleaver = new ZoneInterleaver(members.map((member) => member.zone));
    const ranking = new NodeRanking(yield* baseOrders(problem, assignment), assignment.prices, candidates, interleaver);
    const holderCount = Math.min(parameters.copies, members.length);
    return { ranking, firstNodes: yield* firstNodesOf(ranking, parameters, holderCount, depth) };
  }
}

/** The first `count` nodes of each slot's order. */
function* firstNodesOf(
  ranking: NodeRanking,
  { slots, copies }: TableParameters,
  count: number,
  depth: number,
): Steps<Int16Array> {
  const firstNodes = new Int16Array(slots * copies).fill(-1);
  yield* overSlots(slots, depth + count, (from, to) => {
    for (let slot = from; slot < to; slot++) {
      let prefix = ranking.candidatePrefix(slot);
      // the prefix is too short if the next zone has no candidate left; then take the first longer prefix that suffices
      if (prefix.length < count) for (prefix of ranking.longerPrefixes(slot)) if (prefix.length >= count) break;
      assert(prefix.length >= count, 'the whole order of a slot has all nodes');
      for (let i = 0; i < count; i++) firstNodes[slot * copies + i] = prefix[i]!;
    }
  });
  return firstNodes;
}

/** How many slots each node may own: its share minus and plus the tolerance, rounded down and up. */
export function loadBounds({ slots, loadTolerance }: TableParameters, members: readonly TableMember[]): LoadBounds {
  const total = members.reduce((sum, member) => sum + member.weight, 0);
  const exactLow = Float64Array.from(members, ({ weight }) => ((slots * weight) / total) * (1 - loadTolerance));
  const exactHigh = Float64Array.from(members, ({ weight }) => ((slots * weight) / total) * (1 + loadTolerance));
  return {
    exactLow,
    exactHigh,
    low: Int32Array.from(exactLow, Math.floor),
    high: Int32Array.from(exactHigh, Math.ceil),
    // a node loses about one slot if its price rises by this much (see `tunedPrices`)
    priceSteps: Float64Array.from(members, ({ weight }) => COST_SCALE / (slots * weight)),
  };
}
