/** What a scenario, or a part of one, has found. */
import type { Chart } from '../../harness/chart.js';
import type { Figure } from '../../harness/figures.js';

export interface TortureOutcome {
  readonly figures: readonly Figure[];
  /** One description per violation. A run also fails if a figure misses its goal. */
  readonly failures: readonly string[];
  readonly chart?: Chart;
}
