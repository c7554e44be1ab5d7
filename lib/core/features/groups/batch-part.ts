/** On an owner: collects this node's part of a worker's batch. */

import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { JobRecord } from '../../../wire/peer/progress.js';

/** A batch takes no further job once it has this many bytes. */
const BATCH_BYTES = 1024 * 1024;

export class BatchPart {
  readonly gaps: PatternItem[] = [];
  readonly jobs: PatternItem[] = [];
  readonly numbers: number[] = [];
  readonly attempts: number[] = [];
  #bytes = 0;
  #isClosed = false;

  /** No further job may be added, here or by another owner. */
  get isComplete(): boolean {
    return this.#isClosed || this.#bytes >= BATCH_BYTES;
  }

  get bytes(): number {
    return this.#bytes;
  }

  close(): void {
    this.#isClosed = true;
  }

  addJob(item: PatternItem, { number, tries }: JobRecord): void {
    this.jobs.push(item);
    this.numbers.push(number);
    this.attempts.push(tries + 1);
    this.#bytes += item.length;
  }

  /** Adds at most one gap for each slot. */
  addGap(gap: PatternItem | null): void {
    if (gap !== null && !this.gaps.some(({ rank }) => rank === gap.rank)) this.gaps.push(gap);
  }
}
