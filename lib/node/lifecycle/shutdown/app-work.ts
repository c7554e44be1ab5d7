/** The app's requests, jobs and streams, which get a limited time to finish when the node shuts down. */
import { TIMEOUTS } from '../../../base/timeouts.js';

export interface WorkInProgress {
  readonly isBusy: boolean;
  /** The time is up. Work that has this method stays busy until it has told the cluster that it ends. */
  interrupt?(): void;
}

export class AppWork {
  /** How long the work may go on before it is interrupted. */
  readonly limitMs: number;
  #awaited: readonly WorkInProgress[];
  #timer: NodeJS.Timeout;

  /** The time starts to run at once. */
  constructor(limitMs: number, kinds: readonly WorkInProgress[]) {
    this.limitMs = limitMs;
    this.#awaited = kinds;
    this.#timer = setTimeout(() => this.#interrupt(), limitMs);
  }

  /** Whether the node must stay in its cluster. It can become true again, as when a late request opens a stream. */
  get isPending(): boolean {
    return this.#awaited.some(({ isBusy }) => isBusy);
  }

  giveUp(): void {
    clearTimeout(this.#timer);
    this.#awaited = [];
  }

  #interrupt(): void {
    this.#awaited = this.#awaited.filter((work) => work.interrupt !== undefined);
    this.#timer = setTimeout(() => this.giveUp(), TIMEOUTS.interruptMs);
    for (const work of this.#awaited) work.interrupt?.();
  }
}
