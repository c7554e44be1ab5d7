/**
 * Computes the balanced assignment: each slot goes to one of its candidates, each node's load is within its bounds, and the
 * sum of costs is minimal. This is a minimum-cost flow problem, solved by successive shortest paths.
 *
 * Every node has a price, and a slot goes to the node with the lowest cost + price. A node with too many slots raises its
 * price until enough slots are cheaper on another node, directly or through a chain of moves. Prices keep all reduced costs
 * at or above zero, which Dijkstra's algorithm needs, and which proves that the result is optimal. All numbers are integers
 * that a double holds exactly, nodes are processed in index order, and no earlier assignment is used, so the result depends
 * only on the input.
 */
import { assert } from '../../runtime/errors.js';
import type { Assignment, AssignmentProblem } from './assignment.js';
import { NodeQueue } from './node-queue.js';
import { cheapestEntry, tunedPrices } from './prices.js';
import { ENTRIES_PER_COST, overSlots, type Steps } from './steps.js';

/** The optimum over all nodes; undefined if there are too few candidates to find it or to prove it. */
export function* solveAssignment(input: AssignmentProblem): Steps<Assignment | undefined> {
  const solver = new Solver(input, yield* tunedPrices(input));
  yield* solver.assignCheapest();
  const isBalanced = yield* solver.pushExcess();
  if (!isBalanced || !solver.provesOptimal()) return undefined;
  return { owners: solver.owners, prices: solver.prices };
}

const NONE = -1;

/**
 * Each node gets exactly `high` items: real slots, and at most high − low blanks (dummy items that cost nothing). So it
 * also has at least `low` slots, and there is only one kind of step: push items from nodes with too many to nodes with
 * room. A blank can move from any node to any other through a hub, which is an extra node in the search.
 */
class Solver {
  /** Invariant: after each push, every slot is on a candidate with the lowest cost + price. */
  readonly owners: Int16Array;
  /** Invariant: no price is negative, and prices only rise. */
  readonly prices: Float64Array;
  readonly #input: AssignmentProblem;
  /** The hub's index, which is also the number of nodes. */
  readonly #hub: number;
  /** By node. Invariant: 0 <= blanks <= blanksMax, which is high − low. */
  readonly #blanks: Int32Array;
  readonly #blanksMax: Int32Array;
  /** How many more items a node needs; negative if it has too many. Invariant: the sum is 0 once all items are assigned. */
  readonly #room: Int32Array;
  #hubPrice = 0;
  /** The cost of each slot on the node that owns it now. */
  readonly #ownCosts: Float64Array;
  // The slots of a node are a doubly linked list.
  readonly #firstSlot: Int32Array;
  readonly #nextSlot: Int32Array;
  readonly #previousSlot: Int32Array;
  // The state of one search, by node.
  readonly #distances: Float64Array;
  /** The slot that would move to the node; NONE for a blank. */
  readonly #viaSlot: Int32Array;
  readonly #previousNode: Int32Array;
  /** 1 if the distance is final. */
  readonly #settled: Uint8Array;
  readonly #reachedNodes: Int32Array;
  #reachedCount = 0;
  readonly #queue = new NodeQueue();

  constructor(input: AssignmentProblem, prices: Float64Array) {
    const { slots } = input;
    const { low, high } = input.bounds;
    const nodeCount = low.length;
    this.#input = input;
    this.#hub = nodeCount;
    this.owners = new Int16Array(slots);
    this.#blanks = new Int32Array(nodeCount);
    this.#blanksMax = high.map((bound, node) => bound - low[node]!);
    this.#room = high.slice();
    this.#ownCosts = new Float64Array(slots);
    this.#firstSlot = new Int32Array(nodeCount).fill(NONE);
    this.#nextSlot = new Int32Array(slots);
    this.#previousSlot = new Int32Array(slots);
    this.#distances = new Float64Array(nodeCount + 1).fill(Number.POSITIVE_INFINITY);
    this.#viaSlot = new Int32Array(nodeCount + 1);
    this.#previousNode = new Int32Array(nodeCount + 1);
    this.#settled = new Uint8Array(nodeCount + 1);
    this.#reachedNodes = new Int32Array(nodeCount + 1);
    this.prices = prices;
  }

  /** Gives each slot to its cheapest node, ignoring the bounds. Goes backwards, so that each node's list is in ascending order. */
  *assignCheapest(): Steps<void> {
    const { slots, depth, nodes, costs, bounds } = this.#input;
    yield* overSlots(slots, depth, (from, to) => {
      for (let slot = slots - 1 - from; slot >= slots - to; slot--) {
        const entry = cheapestEntry(this.#input, this.prices, slot);
        this.#assign(slot, nodes[entry]!, costs[entry]!);
      }
    });
    this.#assignBlanks(bounds.high.reduce((sum, bound) => sum + bound, 0) - slots);
  }

  /**
   * Blanks go to the nodes with the lowest prices. The hub gets the price at which they run out: nodes below it get as many as
   * they may have, nodes above it none, and nodes at that price share the rest, beginning with those that have room.
   */
  #assignBlanks(count: number): void {
    const byPrice = Array.from(this.prices, (_, node) => node).sort(
      (a, b) => this.prices[a]! - this.prices[b]! || a - b,
    );
    let left = count;
    for (let start = 0; start < byPrice.length;) {
      this.#hubPrice = this.prices[byPrice[start]!]!;
      let end = start;
      let space = 0;
      for (; end < byPrice.length && this.prices[byPrice[end]!] === this.#hubPrice; end++)
        space += this.#blanksMax[byPrice[end]!]!;
      const group = byPrice.slice(start, end);
      if (space >= left) {
        left = this.#giveBlanks(group, left, (node) => Math.max(0, this.#room[node]!));
        this.#giveBlanks(group, left);
        return;
      }
      left = this.#giveBlanks(group, left);
      start = end;
    }
  }

  /** Returns how many blanks are left. */
  #giveBlanks(group: readonly number[], count: number, atMost = (_node: number) => count): number {
    let left = count;
    for (const node of group) {
      const given = Math.min(left, this.#blanksMax[node]! - this.#blanks[node]!, atMost(node));
      this.#blanks[node]! += given;
      this.#room[node]! -= given;
      left -= given;
    }
    return left;
  }

  /** Pushes items from nodes with too many to nodes with room, along the cheapest paths. Returns false if a path is missing. */
  *pushExcess(): Steps<boolean> {
    const { slots, depth } = this.#input;
    for (let source = 0; source < this.#hub; source++) {
      while (this.#room[source]! < 0) {
        const target = this.#search(source);
        if (target === NONE) return false;
        this.#raisePrices(this.#distances[target]!);
        this.#moveAlongPath(target, source);
        // the search may have looked at all slots of each node that it reached
        const entries = (this.#reachedCount * slots * depth) / this.#hub;
        this.#resetSearch();
        yield entries / ENTRIES_PER_COST;
      }
    }
    const isFull = this.#room.every((room) => room === 0);
    assert(isFull, 'if no node has too many items, none has too few');
    return true;
  }

  /** Whether no slot could be cheaper on a node outside its candidates, which costs at least as much as the last candidate. */
  provesOptimal(): boolean {
    const { slots, stride, depth, costs } = this.#input;
    const nodeCount = this.#hub;
    if (depth >= nodeCount) return true;
    let lowestPrice = Number.POSITIVE_INFINITY;
    for (const price of this.prices) lowestPrice = Math.min(lowestPrice, price);
    for (let slot = 0; slot < slots; slot++) {
      const bound = costs[slot * stride + depth - 1]! + lowestPrice;
      if (this.#ownCosts[slot]! + this.prices[this.owners[slot]!]! > bound) return false;
    }
    return true;
  }

  /** Dijkstra's algorithm. `source` has too many items. Returns the nearest node with room, or NONE. */
  #search(source: number): number {
    const { stride, depth, nodes, costs } = this.#input;
    const { prices } = this;
    const hub = this.#hub;
    const distances = this.#distances;
    const settled = this.#settled;
    const room = this.#room;
    const ownCosts = this.#ownCosts;
    const next = this.#nextSlot;
    // The nearest node with room so far, and its distance. Nodes that are not nearer can be skipped.
    let target = NONE;
    let bound = Number.POSITIVE_INFINITY;
    this.#reach(source, 0, NONE, NONE);
    for (let node = this.#queue.pop(); node !== NONE; node = this.#queue.pop()) {
      if (settled[node] === 1) continue;
      if (distances[node]! >= bound) break;
      settled[node] = 1;
      if (node === hub) {
        target = this.#searchFromHub(target);
        if (target !== NONE) bound = distances[target]!;
        continue;
      }
      const base = distances[node]! - prices[node]!;
      if (this.#blanks[node]! > 0 && base + this.#hubPrice < distances[hub]!) {
        this.#reach(hub, base + this.#hubPrice, NONE, node);
      }
      for (let slot = this.#firstSlot[node]!; slot !== NONE; slot = next[slot]!) {
        // the distance after the slot has left `node`, but has not reached another node yet
        const removed = base - ownCosts[slot]!;
        const end = slot * stride + depth;
        for (let entry = slot * stride; entry < end; entry++) {
          const withoutPrice = removed + costs[entry]!;
          // Costs are in ascending order and no price is negative, so no later entry of this list can be nearer.
          if (withoutPrice >= bound) break;
          const other = nodes[entry]!;
          const distance = withoutPrice + prices[other]!;
          if (distance >= bound || distance >= distances[other]!) continue;
          this.#reach(other, distance, slot, node);
          if (room[other]! > 0) {
            bound = distance;
            target = other;
          }
        }
      }
    }
    return target;
  }

  /** Visits nodes that can take a blank. Nodes with room come first, because their distance rules out most others. */
  #searchFromHub(targetBefore: number): number {
    const hub = this.#hub;
    const base = this.#distances[hub]! - this.#hubPrice;
    let target = targetBefore;
    let bound = target === NONE ? Number.POSITIVE_INFINITY : this.#distances[target]!;
    for (const withRoom of [true, false]) {
      for (let other = 0; other < hub; other++) {
        const hasRoom = this.#room[other]! > 0;
        if (hasRoom !== withRoom || this.#blanks[other]! >= this.#blanksMax[other]!) continue;
        const distance = base + this.prices[other]!;
        if (distance >= bound || distance >= this.#distances[other]!) continue;
        this.#reach(other, distance, NONE, hub);
        if (!withRoom) continue;
        bound = distance;
        target = other;
      }
    }
    return target;
  }

  #reach(node: number, distance: number, via: number, from: number): void {
    if (this.#distances[node] === Number.POSITIVE_INFINITY) this.#reachedNodes[this.#reachedCount++] = node;
    this.#distances[node] = distance;
    this.#viaSlot[node] = via;
    this.#previousNode[node] = from;
    this.#queue.push(node, distance);
  }

  /** Raises the prices of nodes nearer than the target. Then the path to it has zero reduced cost, and no edge a negative one. */
  #raisePrices(targetDistance: number): void {
    for (let i = 0; i < this.#reachedCount; i++) {
      const node = this.#reachedNodes[i]!;
      const rise = targetDistance - this.#distances[node]!;
      if (rise <= 0) continue;
      if (node === this.#hub) this.#hubPrice += rise;
      else this.prices[node]! += rise;
    }
  }

  /** Moves one item along each step of the path that the search found. A blank takes two steps, to the hub and from there. */
  #moveAlongPath(target: number, source: number): void {
    for (let node = target; node !== source; node = this.#previousNode[node]!) {
      const from = this.#previousNode[node]!;
      const slot = this.#viaSlot[node]!;
      if (slot !== NONE) this.#move(slot, node);
      else if (node === this.#hub) {
        assert(this.#blanks[from]! > 0, 'a node only passes on a blank that it has');
        this.#blanks[from]! -= 1;
        this.#room[from]! += 1;
      } else {
        this.#blanks[node]! += 1;
        this.#room[node]! -= 1;
      }
    }
  }

  #resetSearch(): void {
    for (let i = 0; i < this.#reachedCount; i++) {
      const node = this.#reachedNodes[i]!;
      this.#distances[node] = Number.POSITIVE_INFINITY;
      this.#settled[node] = 0;
    }
    this.#reachedCount = 0;
    this.#queue.clear();
  }

  #move(slot: number, node: number): void {
    const { stride, depth, nodes, costs } = this.#input;
    const previous = this.#previousSlot[slot]!;
    const next = this.#nextSlot[slot]!;
    if (previous === NONE) this.#firstSlot[this.owners[slot]!] = next;
    else this.#nextSlot[previous] = next;
    if (next !== NONE) this.#previousSlot[next] = previous;
    this.#room[this.owners[slot]!]! += 1;
    const end = slot * stride + depth;
    let entry = slot * stride;
    while (entry < end && nodes[entry] !== node) entry++;
    assert(entry < end, 'a slot is only assigned to one of its candidates');
    this.#assign(slot, node, costs[entry]!);
  }

  #assign(slot: number, node: number, cost: number): void {
    const first = this.#firstSlot[node]!;
    this.#nextSlot[slot] = first;
    this.#previousSlot[slot] = NONE;
    if (first !== NONE) this.#previousSlot[first] = slot;
    this.#firstSlot[node] = slot;
    this.owners[slot] = node;
    this.#ownCosts[slot] = cost;
    this.#room[node]! -= 1;
  }
}
