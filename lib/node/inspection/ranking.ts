/** Keeps the first few of many names, without sorting them all. */
import { matches } from '../../wire/wildcards.js';

/** A step of a scan. It yields what the step has cost (core/runtime/slices.ts). */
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

export class Ranking {
  readonly #question: RankQuestion;
  #kept: Ranked[] = [];
  /** What ranks below this cannot be among the first. */
  #last: Ranked | undefined;

  constructor(question: RankQuestion) {
    this.#question = question;
  }

  matches(name: string): boolean {
    return this.#question.match === '*' || matches(this.#question.match, name);
  }

  add(name: string, value: number): void {
    const ranked: Ranked = [name, value];
    if (name <= this.#question.after || (this.#last !== undefined && byRank(ranked, this.#last) > 0)) return;
    if (this.#kept.push(ranked) >= 2 * this.#question.count) this.#last = this.first().at(-1);
  }

  first(): readonly Ranked[] {
    this.#kept = this.#kept.sort(byRank).slice(0, this.#question.count);
    return this.#kept;
  }
}
