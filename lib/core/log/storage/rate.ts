/** Messages per second, estimated from two counts: that of the current window of the cluster's time, and that of the one before. */

const WINDOW_MS = 10_000;
/** `EphemeralRates` counts at most this many channels in a window. */
const CHANNELS_MAX = 10_000;

export function windowOf(time: number): number {
  return Math.floor(time / WINDOW_MS);
}

/** The mean over the `WINDOW_MS` before `time`. `count` is that of `window`, and `countBefore` that of the window before it. */
export function rateAt(time: number, window: number, count: number, countBefore: number): number {
  const windowsPassed = Math.max(0, time / WINDOW_MS - window);
  // each window counts with the share of it that lies within the last `WINDOW_MS`
  const messages =
    windowsPassed < 1 ? count + countBefore * (1 - windowsPassed) : count * Math.max(0, 2 - windowsPassed);
  return (messages * 1_000) / WINDOW_MS;
}

/** The rates of messages with `keep: false`, whose channels need not exist in the store. */
export class EphemeralRates {
  #window = 0;
  #counts = new Map<string, number>();
  #countsBefore = new Map<string, number>();

  count(channel: string, time: number): void {
    const window = windowOf(time);
    if (window > this.#window) {
      this.#countsBefore = window === this.#window + 1 ? this.#counts : new Map();
      this.#counts = new Map();
      this.#window = window;
    }
    const count = this.#counts.get(channel) ?? 0;
    if (count > 0 || this.#counts.size < CHANNELS_MAX) this.#counts.set(channel, count + 1);
  }

  rateOf(channel: string, time: number): number {
    return rateAt(time, this.#window, this.#counts.get(channel) ?? 0, this.#countsBefore.get(channel) ?? 0);
  }

  *channels(): Iterable<string> {
    const [counts, before] = [this.#counts, this.#countsBefore];
    yield* counts.keys();
    for (const channel of before.keys()) if (!counts.has(channel)) yield channel;
  }
}
