/**
 * The cost of putting slot s on node x: stratified rendezvous scores.
 *
 * Plain rendezvous hashing draws a random exponential score for each slot and node. Here every node has the same set of
 * scores, one from each of `slots` strata of the exponential distribution. A permutation that depends on the node's id
 * assigns them to slots. This removes most of the randomness in how many slots a node wins. The formulas only use 32-bit
 * integer operations and IEEE + * /, so that every engine and language computes the same bits:
 *
 *   strata       H[0] = 0, H[k+1] = H[k] + 1/(slots−k)
 *   cost(s, x)   floor((H[k] + f·(H[k+1]−H[k])) · 2^40 / weight(x)),  k = permutation(x)(s),  f = 24 hash bits / 2^24
 *
 * Costs are integers below 2^44, so sums of several hundred are exact, and the assignment solver never rounds.
 */
import { hash32, mix32 } from '../../../wire/slot.js';

/** A cost of 1.0 as an integer. */
export const COST_SCALE = 2 ** 40;
const ROUNDS = 4;
const GOLDEN_RATIO = 0x9e3779b9 | 0;

/** What the costs of one node are computed from. */
export interface ScoreKeys {
  readonly weight: number;
  /** Each round of the permutation has one of the `xors` and one of the `factors`. */
  readonly xors: Int32Array;
  readonly factors: Int32Array;
  /** Determines the fractions `f`. */
  readonly fractionKey: number;
}

export function scoreKeys(id: string, weight: number): ScoreKeys {
  const hash1 = hash32(id, 1) | 0;
  const hash2 = hash32(id, 2) | 0;
  const word = (j: number): number =>
    mix32(hash1 + Math.imul(j, GOLDEN_RATIO)) ^ mix32(hash2 - Math.imul(j, GOLDEN_RATIO));
  return {
    weight,
    xors: Int32Array.from({ length: ROUNDS }, (_, round) => word(2 * round + 1)),
    factors: Int32Array.from({ length: ROUNDS }, (_, round) => word(2 * round + 2) | 1),
    fractionKey: word(2 * ROUNDS + 1),
  };
}

/** The strata (consecutive ranges of scores) for a number of slots, and the costs computed from them. */
export class Scores {
  readonly slots: number;
  /** The lower end and the width of each stratum. */
  readonly #start: Float64Array;
  readonly #width: Float64Array;
  /** Half the bits of a slot's number, rounded up. */
  readonly #shift: number;

  constructor(slots: number) {
    this.slots = slots;
    this.#start = new Float64Array(slots);
    this.#width = new Float64Array(slots);
    this.#shift = (32 - Math.clz32(slots)) >> 1;
    let sum = 0;
    for (let k = 0; k < slots; k++) {
      const next = sum + 1 / (slots - k);
      this.#start[k] = sum;
      this.#width[k] = next - sum;
      sum = next;
    }
  }

  /** The stratum of the node's cost for this slot. For one node, each slot has a different stratum. */
  stratum(keys: ScoreKeys, slot: number): number {
    const mask = this.slots - 1;
    let x = slot;
    for (let round = 0; round < ROUNDS; round++) {
      x = Math.imul(x ^ keys.xors[round]!, keys.factors[round]!) & mask;
      x ^= x >>> this.#shift;
    }
    return x;
  }

  cost(keys: ScoreKeys, slot: number): number {
    return this.#costAt(keys, slot, this.stratum(keys, slot));
  }

  #costAt(keys: ScoreKeys, slot: number, stratum: number): number {
    const fraction = (mix32(keys.fractionKey ^ Math.imul(slot + 1, GOLDEN_RATIO)) >>> 8) / 0x1000000;
    return Math.floor(((this.#start[stratum]! + fraction * this.#width[stratum]!) * COST_SCALE) / keys.weight);
  }

  /**
   * Calls `visit` for every slot in the range whose cost on the node is at most `ceilings[slot]`. This is the inner
   * loop when a table is built without a cache (slots × nodes), so it has an unrolled copy of `stratum`. The stratum
   * alone rules out most slots, and only the others need the hash for the fraction.
   */
  eachBelow(
    keys: ScoreKeys,
    ceilings: Float64Array,
    from: number,
    to: number,
    visit: (slot: number, cost: number) => void,
  ): void {
    const mask = this.slots - 1;
    const shift = this.#shift;
    const start = this.#start;
    const scale = COST_SCALE / keys.weight;
    const [x0, x1, x2, x3] = keys.xors as unknown as [number, number, number, number];
    const [m0, m1, m2, m3] = keys.factors as unknown as [number, number, number, number];
    for (let slot = from; slot < to; slot++) {
      let x = Math.imul(slot ^ x0, m0) & mask;
      x ^= x >>> shift;
      x = Math.imul(x ^ x1, m1) & mask;
      x ^= x >>> shift;
      x = Math.imul(x ^ x2, m2) & mask;
      x ^= x >>> shift;
      x = Math.imul(x ^ x3, m3) & mask;
      x ^= x >>> shift;
      const ceiling = ceilings[slot]!;
      // `#costAt` rounds down, and multiplies in a different order. Together this changes the cost by less than 2.
      if (start[x]! * scale - 2 > ceiling) continue;
      const cost = this.#costAt(keys, slot, x);
      if (cost <= ceiling) visit(slot, cost);
    }
  }
}
