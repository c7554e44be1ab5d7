/**
 * The compared algorithms for placing slots on nodes: halod's table and four others, implemented here from their papers, with the
 * same slots and the same hash. Here a node is just a random number. The constants in calls of `mix32` and `hash32` are arbitrary
 * seeds, which make the hashes independent of each other.
 */

import { LayoutCache } from '../../lib/core/cluster/table/layout.js';
import { buildTable } from '../../lib/core/cluster/table/table.js';
import type { TableMember } from '../../lib/core/cluster/table/types.js';
import type { NodeId } from '../../lib/wire/ids.js';
import { hash32, mix32 } from '../../lib/wire/slot.js';
import type { SeededRandom } from '../../test/sim/world-random.js';

/** Returns the owner of each slot. The order of `nodes` matters only to jump hash: newcomers are added at the end. */
export type PlaceSlots = (nodes: readonly number[]) => Int32Array;

export interface Algorithm {
  readonly name: string;
  /** Creates the function that places this number of slots, with caches of its own. */
  placer(slots: number): PlaceSlots;
}

/** The points that each node has on the ring. */
const RING_POINTS = 128;

function idOf(node: number): NodeId {
  return `${mix32(node + 1) >>> 0}-${mix32(~node) >>> 0}` as NodeId;
}

/** Practically no two nodes are equal. The same seed gives the same nodes, so that published figures can be reproduced. */
export function drawNode(random: SeededRandom): number {
  return random.below(2 ** 30);
}

export function drawNodes(random: SeededRandom, count: number): number[] {
  const drawn = new Set<number>();
  while (drawn.size < count) drawn.add(drawNode(random));
  return [...drawn];
}

export function memberOf(node: number): TableMember {
  return { id: idOf(node), weight: 1, zone: '', live: true };
}

/** halod's table: it ranks all nodes for each slot, and the first live one owns the slot. The node `dead` keeps its rank. */
export function halodWithFailover(slots: number): (nodes: readonly number[], dead?: number) => Int32Array {
  const cache = new LayoutCache();
  return (nodes, dead) => {
    const members = nodes.map((node) => ({ ...memberOf(node), live: node !== dead }));
    const table = buildTable({ slots, copies: 3, loadTolerance: 0 }, members, cache);
    const nodesById = new Map(nodes.map((node) => [idOf(node), node]));
    const nodesByIndex = Int32Array.from(table.members, (member) => nodesById.get(member.id)!);
    return Int32Array.from(table.owners, (index) => nodesByIndex[index]!);
  };
}

/** Highest random weight (Thaler and Ravishankar 1998): the node with the highest hash of (slot, node) owns the slot. */
function rendezvous(slots: number): PlaceSlots {
  const cache = new Map<number, Uint32Array>();
  /** By slot. */
  const hashesOf = (node: number): Uint32Array => {
    let hashes = cache.get(node);
    if (hashes === undefined) {
      const key = hash32(idOf(node));
      hashes = Uint32Array.from({ length: slots }, (_, slot) => mix32(mix32(slot + 0x5bd1e995) ^ key));
      cache.set(node, hashes);
    }
    return hashes;
  };
  return (nodes) => {
    const owners = new Int32Array(slots).fill(nodes[0]!);
    const highest = hashesOf(nodes[0]!).slice();
    for (const node of nodes.slice(1)) {
      const hashes = hashesOf(node);
      for (let slot = 0; slot < slots; slot++) {
        if (hashes[slot]! <= highest[slot]!) continue;
        highest[slot] = hashes[slot]!;
        owners[slot] = node;
      }
    }
    return owners;
  };
}

/** Maglev (Eisenbud et al. 2016): the nodes take turns, and each claims the next free slot in its own order. */
function maglev(slots: number): PlaceSlots {
  return (nodes) => {
    const sorted = [...nodes].sort((a, b) => (idOf(a) < idOf(b) ? -1 : 1));
    const next = sorted.map((node) => hash32(idOf(node), 11) & (slots - 1));
    // The number of slots is a power of two, so any odd step visits them all. In the paper it is a prime, so any step does.
    const steps = sorted.map((node) => hash32(idOf(node), 12) | 1);
    const owners = new Int32Array(slots).fill(-1);
    for (let filled = 0; ; ) {
      for (let i = 0; i < sorted.length; i++) {
        let slot = next[i]!;
        while (owners[slot] !== -1) slot = (slot + steps[i]!) & (slots - 1);
        owners[slot] = sorted[i]!;
        next[i] = (slot + steps[i]!) & (slots - 1);
        if (++filled === slots) return owners;
      }
    }
  };
}

/** Jump consistent hash (Lamping and Veach 2014), with its constants. A slot's bucket is the index of its owner in `nodes`. */
function jump(slots: number): PlaceSlots {
  const bucketOf = (slot: number, buckets: number): number => {
    let key = (BigInt(mix32(slot + 1) >>> 0) << 32n) | BigInt(mix32(~slot) >>> 0);
    let bucket = -1;
    for (let candidate = 0; candidate < buckets; ) {
      bucket = candidate;
      key = BigInt.asUintN(64, key * 2862933555777941757n + 1n);
      candidate = Math.floor((bucket + 1) * (2 ** 31 / (Number(key >> 33n) + 1)));
    }
    return bucket;
  };
  return (nodes) => Int32Array.from({ length: slots }, (_, slot) => nodes[bucketOf(slot, nodes.length)]!);
}

/** A consistent-hashing ring (Karger et al. 1997): the node with the next point clockwise from the slot owns it. */
function ring(slots: number): PlaceSlots {
  const slotPositions = Uint32Array.from({ length: slots }, (_, slot) => mix32(slot + 0x2545f491));
  return (nodes) => {
    const points = nodes.flatMap((node) =>
      Array.from({ length: RING_POINTS }, (_, i) => ({ position: hash32(`${idOf(node)}#${i}`), node })),
    );
    points.sort((a, b) => a.position - b.position || a.node - b.node);
    return Int32Array.from(slotPositions, (slotPosition) => {
      // binary search for the first point that is not before the slot
      let low = 0;
      let high = points.length;
      while (low < high) {
        const middle = (low + high) >> 1;
        if (points[middle]!.position < slotPosition) low = middle + 1;
        else high = middle;
      }
      return points[low % points.length]!.node;
    });
  };
}

export const HALOD: Algorithm = { name: 'halod', placer: halodWithFailover };

export const ALGORITHMS: readonly Algorithm[] = [
  HALOD,
  { name: 'rendezvous (HRW)', placer: rendezvous },
  { name: 'Maglev', placer: maglev },
  { name: 'jump hash', placer: jump },
  { name: `ring, ${RING_POINTS} points`, placer: ring },
];
