/** Keeps the top few of many names, without sorting them all. */
import { matches } from '../../../wire/wildcards.js';

/** Work that runs in slices and has a result. It yields the cost of each step (core/runtime/slices.ts). */
export type Scan<Result> = Generator<number, Result>;

export type Ranked = readonly [name: string, value: number];

export interface RankQuestion {
  readonly match: string;
  readonly sort: string;
  /** Only names after this one count; '' for all. */
  readonly after: string;
  readonly count: number;
}

/** The highest value first, and then by name. For the order by name, all values are 0. */
export function byRank(a: Ranked, b: Ranked): number {
  return b[1] - a[1] || (a[0] < b[0] ? -1 : 1);
}

export function isMatch(match: string, name: string): boolean {
  return match === '*' || matches(match, name);
}

export class Ranking {
  readonly #count: number;
  #kept: Ranked[] = [];
  /** What ranks below this cannot be among the top. */
  #cutoff: Ranked | undefined;

  constructor(count: number) {
    this.#count = count;
  }

  add(name: string, value: number): void {
    const ranked: Ranked = [name, value];
    if (this.#cutoff !== undefined && byRank(ranked, this.#cutoff) > 0) return;
    this.#kept.push(ranked);
    if (this.#kept.length >= 2 * this.#count) this.#cutoff = this.top().at(-1);
  }

  /** Also discards the rest. */
  top(): readonly Ranked[] {
    this.#kept = this.#kept.sort(byRank).slice(0, this.#count);
    return this.#kept;
  }
}
