/** A case of the workload `scale`: one kind of work whose amount can grow. */
import type { Figure } from '../../harness/figures.js';
import type { Measurement, ScaleBed } from './bed.js';

export interface ScaleCase {
  readonly name: string;
  readonly title: string;
  /** What the cost is given for, such as `delivery`. */
  readonly unit: string;
  /** What the size counts, such as `readers`. */
  readonly sizeName: string;
  /** The case also runs at ten times this size. */
  readonly usualSize: number;
  readonly nodes: number;
  /** What the size counts is spread over the nodes. If not, each node holds all of it. */
  readonly isSpread?: boolean;
  /** Options of `halod start` for every node. */
  options?(size: number): readonly string[] | Promise<readonly string[]>;
  /** Whether the nodes keep their history on disk. */
  readonly onDisk?: boolean;
  /** Prepares the nodes, and then does the work inside `bed.measure`. */
  run(bed: ScaleBed, size: number): Promise<Outcome>;
}

export interface Outcome extends Measurement {
  /** Further figures of the case, with their goals. */
  readonly figures?: readonly Figure[];
}
