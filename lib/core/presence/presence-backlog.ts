/**
 * The work of presence on this node, in the order in which it has come up. When slots move, each of their channels needs several
 * messages, and a node may have 100,000 channels. So that work runs in slices.
 */
import { Deque } from '../memory/deque.js';
import type { Slices } from '../slices.js';

/**
 * Work that has waited this long is done even if turns get long. A node that is further behind gets whole rosters and reports again
 * with every renewal, and a join gives up waiting for it (`prepareMs` in ../lifecycle.ts).
 */
const WAIT_MAX_MS = 10_000;
/** Slices grow by their usual length each time that the oldest work has waited this much longer. */
const STRETCH_AFTER_MS = 250;

export class PresenceBacklog {
  readonly #queue = new Deque<{ readonly steps: Iterable<number, void>; readonly since: number }>();
  readonly #slices: Pick<Slices, 'now' | 'stretchNext'>;
  readonly #afterStep: () => void;
  readonly #run: (budget: number) => void;

  constructor(slices: Pick<Slices, 'job' | 'now' | 'stretchNext'>, afterStep: () => void) {
    this.#slices = slices;
    this.#afterStep = afterStep;
    this.#run = slices.job(() => this.#runAll());
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /** How many items were added so far, and how many are done. */
  get added(): number {
    return this.#queue.end;
  }

  get done(): number {
    return this.#queue.first;
  }

  /** All that came before this time has been handled. Timeouts go by it, so that none overtakes an answer that waits here. */
  handledUpTo(now: number): number {
    return Math.min(now, this.#queue.peek()?.since ?? now);
  }

  /** Slices do not keep up, so whoever adds work should do some at once. */
  isOverdue(now: number): boolean {
    return now - this.handledUpTo(now) > WAIT_MAX_MS;
  }

  /** `budget`: how much of the oldest work is done at once. The rest begins at the end of the turn. */
  add(steps: Iterable<number, void>, now: number, budget: number): void {
    this.#queue.push({ steps, since: now });
    this.#run(budget);
  }

  *#runAll(): Generator<number, void> {
    for (; !this.isEmpty; this.#queue.shift()) {
      const { steps, since } = this.#queue.peek()!;
      for (const cost of steps) {
        this.#afterStep();
        this.#slices.stretchNext(1 + Math.floor((this.#slices.now - since) / STRETCH_AFTER_MS));
        yield cost;
      }
      this.#afterStep();
    }
  }
}
