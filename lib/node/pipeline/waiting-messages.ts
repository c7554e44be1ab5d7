/** The messages of a connection that wait for the app. The app is asked about many at a time, but they take effect in their order. */
import { LIMITS } from '../../base/limits.js';
import { Turns } from '../auth/turns.js';

/**
 * Above the publishes and subscriptions that a client normally has in flight, so that its connection is not paused and
 * its pings are still read.
 */
const MESSAGES_MAX = 2_048;

export class WaitingMessages {
  readonly turns = new Turns();
  readonly #onProgress: (hasRoomAgain: boolean) => void;
  #last = Promise.resolve();
  #steps = 0;
  #messages = 0;
  #bytes = 0;
  #wasFull = false;

  /** `onProgress` is called after each step. */
  constructor(onProgress: (hasRoomAgain: boolean) => void) {
    this.#onProgress = onProgress;
  }

  get isEmpty(): boolean {
    return this.#steps === 0;
  }

  /** No more frames should be read. */
  get isFull(): boolean {
    return this.#messages >= MESSAGES_MAX || this.#bytes >= LIMITS.clientFrameBytesMax;
  }

  /** Resolves after this step, which follows all earlier ones. The step must not throw. */
  add(step: () => void | Promise<void>): Promise<void> {
    this.#steps++;
    this.#last = this.#last.then(step).then(() => {
      this.#steps--;
      const hasRoomAgain = this.#wasFull && !this.isFull;
      this.#wasFull = this.isFull;
      this.#onProgress(hasRoomAgain);
    });
    return this.#last;
  }

  /** Counts a frame until the steps that were added for it are done. */
  onFrame(messages: number, bytes: number): void {
    this.#messages += messages;
    this.#bytes += bytes;
    this.#wasFull ||= this.isFull;
    void this.add(() => {
      this.#messages -= messages;
      this.#bytes -= bytes;
    });
  }
}
