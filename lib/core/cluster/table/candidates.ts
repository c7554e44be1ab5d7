/**
 * The cheapest nodes for each slot, in ascending order of cost (scores.ts). The assignment solver only considers these.
 *
 * Invariant: a list of n entries holds the n cheapest of all current nodes. So only the length of a list depends on the order
 * in which the nodes joined. When a node joins, only its own scores are computed. When one leaves, its entries are removed, and
 * a list is computed again only if it has become too short.
 */
import { assert } from '../../runtime/errors.js';
import { type ScoreKeys, Scores, scoreKeys } from './scores.js';
import { overSlots, type Steps } from './steps.js';

/** Entries beyond those requested, so that a list rarely becomes too short when nodes leave. */
const EXTRA_ENTRIES = 8;
/** Computing a score takes as long as looking at this many entries. */
const ENTRIES_PER_SCORE = 4;
/** Values for `#ceilings` that are above and below every cost. */
const ACCEPTS_ALL = Number.POSITIVE_INFINITY;
const ACCEPTS_NONE = -1;
const GONE = -1;

export interface WeightedMember {
  readonly id: string;
  readonly weight: number;
}

export class CandidateLists {
  readonly scores: Scores;
  /** Entries reserved for each slot in `nodes` and `costs`. */
  stride = 0;
  /** slots × stride indices of nodes, cheapest first. */
  nodes = new Int16Array(0);
  costs = new Float64Array(0);
  /** For each node, what its costs are computed from. */
  keys: ScoreKeys[] = [];
  #members: readonly WeightedMember[] = [];
  /** By slot. Invariant: at most `stride`, and after `update` at least the requested depth, if there are enough members. */
  readonly #lengths: Uint16Array;
  /** By slot: a node that costs more than this is not added to the list. */
  readonly #ceilings: Float64Array;

  constructor(slots: number) {
    this.scores = new Scores(slots);
    this.#lengths = new Uint16Array(slots);
    this.#ceilings = new Float64Array(slots).fill(ACCEPTS_ALL);
  }

  /** Updates all lists to hold at least min(depth, members) nodes. `members` are in id order, and indices refer to them. */
  *update(members: readonly WeightedMember[], depth: number): Steps<void> {
    const { slots } = this.scores;
    const wanted = Math.min(depth, members.length);
    const oldIndices = new Map(this.#members.map((member, index) => [identityOf(member), index]));
    const keptCount = members.filter((member) => oldIndices.has(identityOf(member))).length;
    const goneCount = this.#members.length - keptCount;
    // If the lists need more room, or most nodes are gone, it is cheaper to start again.
    if (wanted > this.stride || goneCount > keptCount) return yield* this.#rebuildAll(members, wanted + EXTRA_ENTRIES);
    const newIndices = new Int16Array(this.#members.length).fill(GONE);
    const joined: number[] = [];
    const keys: ScoreKeys[] = [];
    for (const [index, member] of members.entries()) {
      const old = oldIndices.get(identityOf(member));
      if (old === undefined) joined.push(index);
      else newIndices[old] = index;
      keys.push(old === undefined ? scoreKeys(member.id, member.weight) : this.keys[old]!);
    }
    this.keys = keys;
    this.#members = members;
    yield* overSlots(slots, wanted, (from, to) => this.#renumber(from, to, newIndices, keptCount));
    for (const index of joined) yield* this.#addNode(index);
    yield* overSlots(slots, wanted, (from, to) => {
      for (let slot = from; slot < to; slot++) if (this.#lengths[slot]! < wanted) this.#rebuildList(slot);
    });
  }

  *#rebuildAll(members: readonly WeightedMember[], stride: number): Steps<void> {
    const { slots } = this.scores;
    this.stride = stride;
    this.nodes = new Int16Array(slots * stride);
    this.costs = new Float64Array(slots * stride);
    this.#lengths.fill(0);
    this.#ceilings.fill(ACCEPTS_ALL);
    this.#members = members;
    this.keys = members.map((member) => scoreKeys(member.id, member.weight));
    for (let index = 0; index < members.length; index++) yield* this.#addNode(index);
  }

  /** Gives the entries their new indices, and drops those of nodes that are gone. */
  #renumber(firstSlot: number, endSlot: number, newIndices: Int16Array, keptCount: number): void {
    const { nodes, costs, stride } = this;
    const lengths = this.#lengths;
    const hasGoneNodes = keptCount < newIndices.length;
    for (let slot = firstSlot; slot < endSlot; slot++) {
      const start = slot * stride;
      const end = start + lengths[slot]!;
      let to = start;
      for (let from = start; from < end; from++) {
        const index = newIndices[nodes[from]!]!;
        if (index === GONE) continue;
        nodes[to] = index;
        if (to !== from) costs[to] = costs[from]!;
        to++;
      }
      if (!hasGoneNodes) continue;
      lengths[slot] = to - start;
      this.#setCeiling(slot, to - start >= keptCount);
    }
  }

  /**
   * A list that has all nodes and room for more accepts any new node. Other lists only accept a node that comes before
   * their last entry. A list whose nodes are all gone accepts none, and is rebuilt.
   */
  #setCeiling(slot: number, isComplete: boolean): void {
    const length = this.#lengths[slot]!;
    if (isComplete && length < this.stride) this.#ceilings[slot] = ACCEPTS_ALL;
    else this.#ceilings[slot] = length === 0 ? ACCEPTS_NONE : this.costs[slot * this.stride + length - 1]!;
  }

  #addNode(index: number): Steps<void> {
    const insert = (slot: number, cost: number): void => this.#insert(slot, index, cost);
    return overSlots(this.scores.slots, ENTRIES_PER_SCORE, (from, to) =>
      this.scores.eachBelow(this.keys[index]!, this.#ceilings, from, to, insert),
    );
  }

  #insert(slot: number, index: number, cost: number): void {
    const { nodes, costs, stride } = this;
    const start = slot * stride;
    const length = this.#lengths[slot]!;
    const isComplete = this.#ceilings[slot] === ACCEPTS_ALL;
    let at = start + length;
    while (at > start && (costs[at - 1]! > cost || (costs[at - 1] === cost && nodes[at - 1]! > index))) at--;
    // Never append to an incomplete list, because it may lack a node of the same cost that comes first.
    if (!isComplete && at === start + length) return;
    const last = start + Math.min(length + 1, stride) - 1;
    assert(at <= last, 'a list of candidates stays within its stride');
    for (let i = last; i > at; i--) {
      nodes[i] = nodes[i - 1]!;
      costs[i] = costs[i - 1]!;
    }
    nodes[at] = index;
    costs[at] = cost;
    this.#lengths[slot] = last - start + 1;
    this.#setCeiling(slot, isComplete);
  }

  #rebuildList(slot: number): void {
    const start = slot * this.stride;
    const row = this.keys.map((keys, index) => ({ index, cost: this.scores.cost(keys, slot) }));
    row.sort((a, b) => a.cost - b.cost || a.index - b.index);
    const length = Math.min(row.length, this.stride);
    for (let i = 0; i < length; i++) {
      this.nodes[start + i] = row[i]!.index;
      this.costs[start + i] = row[i]!.cost;
    }
    this.#lengths[slot] = length;
    this.#setCeiling(slot, length === row.length);
  }
}

/** A node whose weight has changed has other costs, so it counts as gone and joined again. */
function identityOf(member: WeightedMember): string {
  return `${member.weight} ${member.id}`;
}
