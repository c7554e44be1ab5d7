/**
 * The time between the handover after a signal and the end of the process. The node serves only its own app's calls, which it
 * forwards to the other nodes if it has left a cluster. Nothing of it keeps the app's server from closing, or the process from
 * ending, except a call that is not answered yet.
 */
import { holdProcessDuringCalls } from '../process/core-queries.js';
import type { CoreRun } from './core-run.js';
import type { NodeParts } from './parts.js';

type Run = Pick<CoreRun, 'core' | 'opened' | 'links'>;

export class LastCalls {
  readonly begun: Promise<void>;
  readonly ended: Promise<void>;
  readonly #parts: NodeParts;
  readonly #run: () => Run;
  #phase: 'planned' | 'begun' | 'ended' = 'planned';
  #onBegun!: () => void;
  #onEnded!: () => void;

  constructor(parts: NodeParts, run: () => Run) {
    this.#parts = parts;
    this.#run = run;
    this.begun = new Promise((resolve) => (this.#onBegun = resolve));
    this.ended = new Promise((resolve) => (this.#onEnded = resolve));
    holdProcessDuringCalls(run().core);
  }

  get phase(): 'planned' | 'begun' | 'ended' {
    return this.#phase;
  }

  begin(): void {
    this.#phase = 'begun';
    // the core may be in the middle of a step
    setImmediate(() => void this.#letGo().finally(this.#onBegun));
  }

  end(): void {
    this.#phase = 'ended';
    // the rest of the stop may need the core's timers
    this.#parts.scheduler.keepProcessAlive(true);
    this.#onEnded();
  }

  async #letGo(): Promise<void> {
    const { listeners, pinger, scheduler, node, unreached } = this.#parts;
    const { opened, links } = this.#run();
    await Promise.all([opened.sources?.stop(), listeners.finishRequests()]);
    if (this.#phase === 'ended') return;
    pinger.shutDown();
    unreached.reportAll();
    node.openStreams.onHandedOver();
    // This also ends the links that other nodes have opened. The node dials them again when a call needs that.
    listeners.keepPath();
    await listeners.close();
    if (this.phase === 'ended') return;
    links.unref();
    scheduler.keepProcessAlive(false);
  }
}
