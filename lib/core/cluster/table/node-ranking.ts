/**
 * For each slot, the order in which nodes replace each other when some fail. It only depends on the provisioned members: those
 * with a place in the table, including failed ones.
 *
 * Base order: the assigned owner, then the slot's other candidates (its cheapest nodes), then all others, both by cost
 * + price. The cost comes from a hash of node and slot; the price is higher if too many slots prefer the node
 * (docs/design/table.md). Then zones are interleaved (zones.ts). Because the order is fixed, a crash moves only the
 * slots of the dead node, each to the next node.
 */
import type { Assignment, AssignmentProblem } from './assignment.js';
import type { CandidateLists } from './candidates.js';
import type { ScoreKeys, Scores } from './scores.js';
import { overSlots, type Steps } from './steps.js';
import type { ZoneInterleaver } from './zones.js';

/** If a slot's candidates do not yield enough holders, this many more nodes are ranked, and all only if that is not enough. */
const EXTRA_NODES = 48;

/** slots × depth: the candidates of each slot in base order. */
export function* baseOrders(problem: AssignmentProblem, { owners, prices }: Assignment): Steps<Int16Array> {
  const { slots, stride, depth, nodes, costs } = problem;
  const base = new Int16Array(slots * depth);
  const values = new Float64Array(depth);
  yield* overSlots(slots, depth, (from, to) => {
    for (let slot = from; slot < to; slot++) {
      const start = slot * depth;
      for (let i = 0; i < depth; i++) {
        const node = nodes[slot * stride + i]!;
        const value = node === owners[slot] ? Number.NEGATIVE_INFINITY : costs[slot * stride + i]! + prices[node]!;
        // insertion sort: the owner first, then by cost + price, then by index
        let at = i;
        for (; at > 0; at--) {
          const isAfterNode = values[at - 1]! > value || (values[at - 1] === value && base[start + at - 1]! > node);
          if (!isAfterNode) break;
          values[at] = values[at - 1]!;
          base[start + at] = base[start + at - 1]!;
        }
        values[at] = value;
        base[start + at] = node;
      }
    }
  });
  return base;
}

export class NodeRanking {
  readonly interleaver: ZoneInterleaver;
  readonly #scores: Scores;
  readonly #keys: readonly ScoreKeys[];
  readonly #prices: Float64Array;
  readonly #depth: number;
  /** The result of `baseOrders`. Invariant: it never changes, nor do `#keys` and `#prices`, because tables share a ranking. */
  readonly #base: Int16Array;
  /** Views of one scratch array, indexed by length, so that `candidatePrefix` allocates nothing. */
  readonly #prefixes: readonly Int16Array[];

  constructor(base: Int16Array, prices: Float64Array, { scores, keys }: CandidateLists, interleaver: ZoneInterleaver) {
    this.interleaver = interleaver;
    this.#scores = scores;
    this.#keys = keys;
    this.#prices = prices;
    this.#depth = base.length / scores.slots;
    this.#base = base;
    const scratch = new Int16Array(this.#depth);
    this.#prefixes = Array.from({ length: this.#depth + 1 }, (_, length) => scratch.subarray(0, length));
  }

  /** The prefix of the slot's order that its candidates determine. It is cheap to compute, but the next call overwrites it. */
  candidatePrefix(slot: number): Int16Array {
    const out = this.#prefixes[this.#depth]!;
    return this.#prefixes[this.interleaver.interleave(this.#base, slot * this.#depth, this.#depth, out)]!;
  }

  /** Ever longer prefixes of the slot's order, each slower to compute than the one before. The last is the whole order. */
  *longerPrefixes(slot: number): Generator<Int16Array> {
    const candidates = this.#base.subarray(slot * this.#depth, (slot + 1) * this.#depth);
    // if a zone has no candidate, `candidatePrefix` ends before any zone repeats, so first add all nodes of such zones
    const otherZones = this.interleaver.nodesOfOtherZones(candidates);
    if (otherZones.length > 0) yield this.#orderWith(slot, candidates, otherZones, otherZones.length);
    const others = this.#nodesExcept(candidates);
    if (others.length > EXTRA_NODES) yield this.#orderWith(slot, candidates, others, EXTRA_NODES);
    yield this.#orderWith(slot, candidates, others, others.length);
  }

  /** The whole order. It computes the scores of all nodes, so use it only for single slots. */
  wholeOrder(slot: number): Int16Array {
    const candidates = this.#base.subarray(slot * this.#depth, (slot + 1) * this.#depth);
    const others = this.#nodesExcept(candidates);
    return this.#orderWith(slot, candidates, others, others.length);
  }

  #nodesExcept(excluded: Int16Array): number[] {
    const others: number[] = [];
    for (let node = 0; node < this.#keys.length; node++) if (!excluded.includes(node)) others.push(node);
    return others;
  }

  /** The prefix of the order that the candidates and the `count` cheapest of the `others` determine. */
  #orderWith(slot: number, candidates: Int16Array, others: readonly number[], count: number): Int16Array {
    const base = new Int16Array(candidates.length + count);
    const values = new Float64Array(base.length);
    base.set(candidates);
    let length = candidates.length;
    for (const node of others) {
      const value = this.#scores.cost(this.#keys[node]!, slot) + this.#prices[node]!;
      if (length === base.length && value >= values[length - 1]!) continue;
      // if `base` is full, its last node is dropped
      if (length < base.length) length++;
      let at = length - 1;
      // `others` are in ascending order, so at equal cost the lower index comes first.
      for (; at > candidates.length && values[at - 1]! > value; at--) {
        values[at] = values[at - 1]!;
        base[at] = base[at - 1]!;
      }
      values[at] = value;
      base[at] = node;
    }
    const out = new Int16Array(length);
    return out.subarray(0, this.interleaver.interleave(base, 0, length, out));
  }
}
