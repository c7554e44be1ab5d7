/** A priority queue for Dijkstra's algorithm. A node is any number that is not negative. */

const NONE = -1;

/** A binary heap of (distance, node). Equal distances come out in node order, so that the result is the same on every machine. */
export class NodeQueue {
  /** Invariant: both arrays have one item per entry, and no entry comes before its parent, at index (i − 1) >> 1. */
  readonly #nodes: number[] = [];
  readonly #distances: number[] = [];

  /** The distance of the nearest node; undefined if the queue is empty. */
  get nearest(): number | undefined {
    return this.#distances[0];
  }

  clear(): void {
    this.#nodes.length = 0;
    this.#distances.length = 0;
  }

  push(node: number, distance: number): void {
    const nodes = this.#nodes;
    const distances = this.#distances;
    let at = nodes.length;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!isBefore(distance, node, distances[parent]!, nodes[parent]!)) break;
      nodes[at] = nodes[parent]!;
      distances[at] = distances[parent]!;
      at = parent;
    }
    nodes[at] = node;
    distances[at] = distance;
  }

  /** Removes and returns the nearest node. Returns −1 if the queue is empty. */
  pop(): number {
    const nodes = this.#nodes;
    const distances = this.#distances;
    const nearest = nodes[0];
    if (nearest === undefined) return NONE;
    // move the last entry to the top, and from there down to its place
    const node = nodes.pop()!;
    const distance = distances.pop()!;
    const size = nodes.length;
    if (size === 0) return nearest;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= size) break;
      if (child + 1 < size && isBefore(distances[child + 1]!, nodes[child + 1]!, distances[child]!, nodes[child]!))
        child++;
      if (!isBefore(distances[child]!, nodes[child]!, distance, node)) break;
      nodes[at] = nodes[child]!;
      distances[at] = distances[child]!;
      at = child;
    }
    nodes[at] = node;
    distances[at] = distance;
    return nearest;
  }
}

function isBefore(distanceA: number, nodeA: number, distanceB: number, nodeB: number): boolean {
  return distanceA < distanceB || (distanceA === distanceB && nodeA < nodeB);
}
