/**
 * Finds this node's top names for one page of a list. The first page takes one pass over all names. The second page
 * takes another, and sorts the names for the pages that follow. So reading all pages costs two passes, not one per page.
 *
 * A first page discards the sorted names. Each later page therefore uses names that were collected after its list
 * began, and has every name that has existed since then.
 */

import type { Core } from '../../../core/core.js';
import { SortedList } from '../../../core/runtime/memory/sorted-list.js';
import { COST } from '../../../core/runtime/slices.js';
import { type Ranked, Ranking, type RankQuestion, type Scan } from './ranking.js';

/** Sorted names are used for this multiple of the time that they cost, so even a slow reader causes few passes. */
const KEPT = { factor: 100, msMax: 30_000 } as const;
/** A node keeps sorted names for this many patterns. */
const PATTERNS_MAX = 8;

export type AddName = (name: string, value: number) => void;
/** Passes each matching name once to `add`, with its figure, and returns what it has counted on the way. */
type Pass<Counts> = (add: AddName) => Scan<Counts>;

interface SortedNames<Counts> {
  readonly names: SortedList<string>;
  readonly counts: Counts;
  /** Another table moves channels and users between the nodes. */
  readonly table: object;
  readonly expiresAt: number;
}

interface Listing<Counts> {
  /** Absent while the names are being collected. */
  sorted?: SortedNames<Counts>;
  /** Frees the memory. */
  timer?: NodeJS.Timeout;
}

export class Listings<Counts extends object> {
  readonly #core: Core;
  /** By pattern, the oldest first. */
  readonly #listings = new Map<string, Listing<Counts>>();

  constructor(core: Core) {
    this.#core = core;
  }

  *top(question: RankQuestion, pass: Pass<Counts>): Scan<Counts & { first: readonly Ranked[] }> {
    const { match, sort, after, count } = question;
    if (after === '') {
      if (sort === 'name') this.#discard(match);
      const ranking = new Ranking(count);
      const counts = yield* pass((name, value) => ranking.add(name, value));
      return { ...counts, first: ranking.top() };
    }
    const { names, counts } = this.#usable(match) ?? (yield* this.#sort(match, pass));
    const following = names.from((name) => name > after).take(count);
    const first = Array.from(following, (name): Ranked => [name, 0]);
    yield first.length * COST.glance;
    return { ...counts, first };
  }

  #usable(match: string): SortedNames<Counts> | undefined {
    const { placement, slices } = this.#core;
    const sorted = this.#listings.get(match)?.sorted;
    return sorted?.table === placement.table && slices.now < sorted.expiresAt ? sorted : undefined;
  }

  *#sort(match: string, pass: Pass<Counts>): Scan<SortedNames<Counts>> {
    const { placement, channels, slices } = this.#core;
    const { table } = placement;
    const listing: Listing<Counts> = {};
    this.#discard(match);
    // a node that is still taking over slots may lack some of their channels
    if (channels.areAllReadable(slices.now)) this.#listings.set(match, listing);
    if (this.#listings.size > PATTERNS_MAX) this.#discard(this.#listings.keys().next().value!);

    const names = new SortedList<string>((a, b) => (a < b ? -1 : Number(a > b)), []);
    let [costUs, added] = [0, 0];
    const steps = pass((name) => {
      names.add(name);
      added++;
    });
    let step = steps.next();
    for (; !step.done; step = steps.next()) {
      const cost = step.value + added * COST.item;
      [costUs, added] = [costUs + cost, 0];
      yield cost;
    }

    const keptMs = Math.min((costUs / 1_000) * KEPT.factor, KEPT.msMax);
    listing.sorted = { names, counts: step.value, table, expiresAt: slices.now + keptMs };
    if (this.#listings.get(match) === listing)
      listing.timer = setTimeout(() => this.#discard(match), KEPT.msMax).unref();
    return listing.sorted;
  }

  #discard(match: string): void {
    clearTimeout(this.#listings.get(match)?.timer);
    this.#listings.delete(match);
  }
}
