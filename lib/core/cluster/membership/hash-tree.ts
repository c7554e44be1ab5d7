/**
 * Groups members into parts by the top bits of their id hash, and keeps the sum of the state hashes in each part. Two
 * nodes compare these sums to find the parts in which their views differ, without visiting all members.
 */
import { assert } from '../../runtime/errors.js';

/** The members of a leaf, the smallest part whose sum is stored, share this many top bits of their id hash. */
const LEAF_BITS = 8;
/** Each part consists of this many smaller ones. */
export const FANOUT = 16;
export const BITS_PER_LEVEL = 4;
const LEAF_SUMS_OFFSET = FANOUT;

interface Hashed {
  readonly idHash: number;
  readonly stateHash: number;
}

export class HashTree<Entry extends Hashed> {
  readonly #membersByLeaf = new Array<Entry[] | undefined>(1 << LEAF_BITS).fill(undefined);
  /** The sums of the 16 largest parts (4 bits), then of the 256 leaves (8 bits). Invariant: a part's sum is that of its leaves. */
  readonly #sums = new Int32Array(LEAF_SUMS_OFFSET + (1 << LEAF_BITS));

  /** `add` and `delete` leave the sums as they are. The caller updates those with `addToSums`. */
  add(entry: Entry): void {
    const at = leafOf(entry.idHash);
    const members = this.#membersByLeaf[at];
    if (members) members.push(entry);
    else this.#membersByLeaf[at] = [entry];
  }

  delete(entry: Entry): void {
    const members = this.#membersByLeaf[leafOf(entry.idHash)] ?? [];
    const index = members.indexOf(entry);
    assert(index >= 0, 'each member is in the leaf of its id hash');
    members.splice(index, 1);
  }

  /** Adds `change` to the sums of the parts that contain a member with this id hash. */
  addToSums(idHash: number, change: number): void {
    this.#sums[largestPartOf(idHash)]! += change;
    this.#sums[LEAF_SUMS_OFFSET + leafOf(idHash)]! += change;
  }

  /** Members whose id hash begins with the `bits` top bits of `prefix`, in any order. `bits` is a multiple of 4. */
  membersIn(bits: number, prefix: number): Entry[] {
    const [from, to] = leafRange(bits, prefix);
    const found: Entry[] = [];
    for (let at = from; at < to; at++)
      for (const entry of this.#membersByLeaf[at] ?? [])
        if (bits <= LEAF_BITS || (entry.idHash ^ prefix) >>> (32 - bits) === 0) found.push(entry);
    return found;
  }

  /** Divides the part into 16 smaller ones, and returns the sum of the state hashes in each. */
  hashesIn(bits: number, prefix: number): number[] {
    const sums = new Array<number>(FANOUT).fill(0);
    if (bits < LEAF_BITS) {
      const first = bits === 0 ? 0 : LEAF_SUMS_OFFSET + FANOUT * largestPartOf(prefix);
      for (let i = 0; i < FANOUT; i++) sums[i] = (this.#sums[first + i] as number) >>> 0;
      return sums;
    }
    for (const { idHash, stateHash } of this.membersIn(bits, prefix)) {
      // the four bits after the prefix select the smaller part
      const at = (idHash >>> (32 - bits - BITS_PER_LEVEL)) & (FANOUT - 1);
      sums[at] = ((sums[at] as number) + stateHash) >>> 0;
    }
    return sums;
  }
}

function largestPartOf(hash: number): number {
  return hash >>> (32 - BITS_PER_LEVEL);
}

function leafOf(hash: number): number {
  return hash >>> (32 - LEAF_BITS);
}

/** The leaves of a part, or the leaf that contains it. */
function leafRange(bits: number, prefix: number): readonly [from: number, to: number] {
  if (bits === 0) return [0, 1 << LEAF_BITS];
  if (bits >= LEAF_BITS) return [leafOf(prefix), leafOf(prefix) + 1];
  const part = prefix >>> (32 - bits);
  return [part << (LEAF_BITS - bits), (part + 1) << (LEAF_BITS - bits)];
}
