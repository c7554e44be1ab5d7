/**
 * The work of presence on this node, in the order in which it has come up. When slots move, each of their channels needs several
 * messages, and a node may have 100,000 channels. So that work runs in slices.
 */
import { Deque } from '../../runtime/memory/deque.js';
import { COST_PER_SHARE, type Slices } from '../../runtime/slices.js';

/**
 * Work that has waited this long is done even if that makes turns long. If a node were further behind, its peers would send it whole
 * user lists and reports again with every renewal, and a joining node would give up waiting for it (`prepareMs` in core/lifecycle.ts).
 */
const WAIT_MAX_MS = 10_000;
/** Slices are twice as long once the oldest work has waited this long, three times as long after twice this time, and so on. */
const STRETCH_AFTER_MS = 250;

export class PresenceBacklog {
  /** Oldest first. Invariant: work stays here until its last step has run, which `handledUpTo` relies on. */
  readonly #queue = new Deque<{ readonly steps: Iterable<number, void>; readonly since: number }>();
  readonly #slices: Slices;
  readonly #afterStep: () => void;
  readonly #run: (budget: number) => void;

  constructor(slices: Slices, afterStep: () => void) {
    this.#slices = slices;
    this.#afterStep = afterStep;
    this.#run = slices.job(() => this.#runAll());
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /** Everything that arrived before this time has been handled. Timeouts use it as their clock, so none overtakes an answer that waits here. */
  get handledUpTo(): number {
    return this.#queue.peek()?.since ?? this.#slices.now;
  }

  /** Slices do not keep up, so a caller that adds work should have some done at once. */
  get isOverdue(): boolean {
    return this.#slices.now - this.handledUpTo > WAIT_MAX_MS;
  }

  /** `budget`: how much of the oldest work is done before this returns. The rest begins at the end of the turn. */
  add(steps: Iterable<number, void>, budget = COST_PER_SHARE): void {
    this.#queue.push({ steps, since: this.#slices.now });
    this.#run(budget);
  }

  addStep(act: () => void, cost: number, budget?: number): void {
    this.add(oneStep(act, cost), budget);
  }

  *#runAll(): Generator<number, void> {
    while (!this.isEmpty) {
      const { steps, since } = this.#queue.peek()!;
      for (const cost of steps) {
        this.#afterStep();
        this.#slices.stretchNext(1 + Math.floor((this.#slices.now - since) / STRETCH_AFTER_MS));
        yield cost;
      }
      this.#afterStep();
      this.#queue.shift();
    }
  }
}

function* oneStep(act: () => void, cost: number): Generator<number, void> {
  act();
  yield cost;
}
