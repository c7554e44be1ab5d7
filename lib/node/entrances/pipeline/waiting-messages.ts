/** The messages of a connection that wait for the app. The app is asked about many at a time, but they take effect in their order. */
import { LIMITS } from '../../../base/limits.js';
import { Turns } from '../../access/auth/turns.js';

/**
 * Above the publishes and subscriptions that a client normally has in flight, so that its connection is not paused and
 * its pings are still read.
 */
const MESSAGES_MAX = 2_048;

export class WaitingMessages {
  readonly appCalls = new Turns();
  readonly #afterStep: (isNoLongerFull: boolean) => void;
  #lastStep = Promise.resolve();
  #unfinishedSteps = 0;
  #messages = 0;
  #bytes = 0;
  #wasFull = false;

  constructor(afterStep: (isNoLongerFull: boolean) => void) {
    this.#afterStep = afterStep;
  }

  get isEmpty(): boolean {
    return this.#unfinishedSteps === 0;
  }

  /** No more frames should be read. */
  get isFull(): boolean {
    return this.#messages >= MESSAGES_MAX || this.#bytes >= LIMITS.clientFrameBytesMax;
  }

  /** Resolves after this step, which follows all earlier ones. The step must not throw. */
  add(step: () => void | Promise<void>): Promise<void> {
    this.#unfinishedSteps++;
    this.#lastStep = this.#lastStep.then(step).then(() => {
      this.#unfinishedSteps--;
      const isNoLongerFull = this.#wasFull && !this.isFull;
      this.#wasFull = this.isFull;
      this.#afterStep(isNoLongerFull);
    });
    return this.#lastStep;
  }

  /** Counts a frame towards `isFull` until the steps that were added for it are done. */
  countFrame(messages: number, bytes: number): void {
    this.#messages += messages;
    this.#bytes += bytes;
    this.#wasFull ||= this.isFull;
    void this.add(() => {
      this.#messages -= messages;
      this.#bytes -= bytes;
    });
  }
}
