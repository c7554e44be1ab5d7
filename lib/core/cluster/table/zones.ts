/**
 * Interleaves nodes of different zones. Given a slot's nodes, best first (`base`), it takes the first node of each zone, with
 * the zones in the order in which they first appear, then the second node of each, and so on. So the first node stays first,
 * the next one is in another zone if there is one, and each zone appears once before any is repeated. For example, a1 a2 b1 a3
 * c1 b2 becomes a1 b1 c1 a2 b2 a3.
 */

export class ZoneInterleaver {
  /** The zone's number, by node. */
  readonly zones: Int32Array;
  readonly #nodesByZone: readonly (readonly number[])[];
  // Scratch memory of one pass over `base`. The nodes of each zone are a linked list, in which a node is its index in `base`.
  readonly #zonesByFirstAppearance: Int32Array;
  readonly #heads: Int32Array;
  readonly #tails: Int32Array;
  /** By index in `base`: the next node of the same zone; -1 after the last. */
  readonly #successors: Int32Array;
  /** The pass in which each zone last appeared, so that nothing needs to be cleared between passes. */
  readonly #seenIn: Int32Array;
  #pass = 0;

  constructor(zoneNames: readonly string[]) {
    const numbers = new Map<string, number>();
    const nodesByZone: number[][] = [];
    this.zones = new Int32Array(zoneNames.length);
    for (const [node, name] of zoneNames.entries()) {
      const zone = numbers.get(name) ?? numbers.size;
      numbers.set(name, zone);
      this.zones[node] = zone;
      nodesByZone[zone] ??= [];
      nodesByZone[zone].push(node);
    }
    this.#nodesByZone = nodesByZone;
    this.#zonesByFirstAppearance = new Int32Array(nodesByZone.length);
    this.#heads = new Int32Array(nodesByZone.length);
    this.#tails = new Int32Array(nodesByZone.length);
    this.#successors = new Int32Array(zoneNames.length);
    this.#seenIn = new Int32Array(nodesByZone.length);
  }

  /**
   * Interleaves base[start] … base[start + length − 1] into `out`, and returns how many nodes it has written. It stops when
   * `out` is full, or when a node that is missing from `base` could come next. For each zone, `base` may have all of
   * its nodes, only the first ones, or none.
   */
  interleave(base: ArrayLike<number>, start: number, length: number, out: Int16Array): number {
    const zoneCount = this.#linkByZone(base, start, length);
    let count = 0;
    for (let rank = 0; count < out.length && count < length; rank++) {
      for (let i = 0; i < zoneCount; i++) {
        const zone = this.#zonesByFirstAppearance[i]!;
        // -1 if `base` has no further node of this zone
        const index = this.#heads[zone]!;
        if (index >= 0) {
          out[count++] = base[start + index]!;
          if (count === out.length) return count;
          this.#heads[zone] = this.#successors[index]!;
        } else if (this.#nodesByZone[zone]!.length > rank) return count;
      }
      // A node of a zone that has not appeared yet would come before the second node of any zone.
      if (zoneCount < this.#nodesByZone.length) return count;
    }
    return count;
  }

  /** All nodes of the zones that contain none of `nodes`, in ascending order. */
  nodesOfOtherZones(nodes: ArrayLike<number>): number[] {
    const zoneCount = this.#linkByZone(nodes, 0, nodes.length);
    if (zoneCount === this.#nodesByZone.length) return [];
    const absent = this.#nodesByZone.filter((_, zone) => this.#seenIn[zone] !== this.#pass);
    return absent.flat().sort((a, b) => a - b);
  }

  /** Links the nodes of each zone, and returns how many zones there are in `base`. */
  #linkByZone(base: ArrayLike<number>, start: number, length: number): number {
    this.#pass++;
    let zoneCount = 0;
    for (let index = 0; index < length; index++) {
      const zone = this.zones[base[start + index]!]!;
      this.#successors[index] = -1;
      if (this.#seenIn[zone] === this.#pass) this.#successors[this.#tails[zone]!] = index;
      else {
        this.#seenIn[zone] = this.#pass;
        this.#zonesByFirstAppearance[zoneCount++] = zone;
        this.#heads[zone] = index;
      }
      this.#tails[zone] = index;
    }
    return zoneCount;
  }
}
