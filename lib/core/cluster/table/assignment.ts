/** Input and output of the assignment solver. */

export interface AssignmentProblem {
  readonly slots: number;
  /** Candidates of slot s: entries s·stride … s·stride+depth−1 of `nodes` and `costs`, cheapest first. */
  readonly stride: number;
  readonly depth: number;
  readonly nodes: Int16Array;
  readonly costs: Float64Array;
  readonly bounds: LoadBounds;
}

/** By node: the fewest and the most slots that it may own. */
export interface LoadBounds {
  /** `exactLow` rounded down, and `exactHigh` rounded up. */
  readonly low: Int32Array;
  readonly high: Int32Array;
  /** The node's exact share, minus and plus the tolerance. */
  readonly exactLow: Float64Array;
  readonly exactHigh: Float64Array;
  /** How much to raise the node's price for each excess slot. */
  readonly priceSteps: Float64Array;
}

export interface Assignment {
  /** The node of each slot. */
  readonly owners: Int16Array;
  /** By node. A slot goes to the node with the lowest cost + price. */
  readonly prices: Float64Array;
}
