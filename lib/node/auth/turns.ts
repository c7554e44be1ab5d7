/** Paces the questions to the app about one connection or request: those about one channel in their order, others side by side. */
import { LIMITS } from '../../base/limits.js';

export class Turns {
  /** The last task of each channel. */
  readonly #last = new Map<string, Promise<unknown>>();
  /** Tasks that only lack room to run. */
  readonly #ready: (() => void)[] = [];
  #running = 0;

  /** Runs the task once the earlier ones of its channel have ended, and `after` too. */
  run<T>(channel: string, task: () => Promise<T>, after?: unknown): Promise<T> {
    const result = this.#runAfter([this.#last.get(channel), after], task);
    const forget = (): void => void (this.#last.get(channel) === result && this.#last.delete(channel));
    this.#last.set(channel, result);
    result.then(forget, forget);
    return result;
  }

  async #runAfter<T>(earlier: readonly unknown[], task: () => Promise<T>): Promise<T> {
    await Promise.allSettled(earlier);
    if (this.#running < LIMITS.appCallsPerClient) this.#running++;
    else await new Promise<void>((start) => this.#ready.push(start));
    try {
      return await task();
    } finally {
      const startNext = this.#ready.shift();
      if (startNext === undefined) this.#running--;
      else startNext();
    }
  }
}
