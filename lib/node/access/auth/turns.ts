/** Limits the concurrent calls to the app for one connection or request. Calls about the same channel run in order. */
import { LIMITS } from '../../../base/limits.js';

export class Turns {
  readonly #lastTaskByChannel = new Map<string, Promise<unknown>>();
  /** Tasks that wait only for the concurrency limit. */
  readonly #ready: (() => void)[] = [];
  #running = 0;

  /** Runs the task once the channel's earlier tasks and the promise `after` have settled. */
  run<T>(channel: string, task: () => Promise<T>, after?: unknown): Promise<T> {
    const result = this.#runAfter([this.#lastTaskByChannel.get(channel), after], task);
    const onSettled = (): void => {
      if (this.#lastTaskByChannel.get(channel) === result) this.#lastTaskByChannel.delete(channel);
    };
    this.#lastTaskByChannel.set(channel, result);
    result.then(onSettled, onSettled);
    return result;
  }

  async #runAfter<T>(earlier: readonly unknown[], task: () => Promise<T>): Promise<T> {
    await Promise.allSettled(earlier);
    if (this.#running < LIMITS.appCallsPerClient) this.#running++;
    else await new Promise<void>((start) => this.#ready.push(start));
    try {
      return await task();
    } finally {
      // a waiting task takes this one's place in `#running`
      const startNext = this.#ready.shift();
      if (startNext === undefined) this.#running--;
      else startNext();
    }
  }
}
