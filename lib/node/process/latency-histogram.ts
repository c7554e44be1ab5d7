/** Counts durations in fixed buckets. prom-client's histogram allocates for each value, which the hot path cannot afford. */

const BOUNDS_MS: readonly number[] = [0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000];

export class LatencyHistogram {
  /** One count for each bound, and one for longer durations. */
  readonly #counts = new Float64Array(BOUNDS_MS.length + 1);
  #sumMs = 0;

  /** `count`: the number of events that this measurement stands for. */
  add(ms: number, count = 1): void {
    let bucket = 0;
    while (bucket < BOUNDS_MS.length && ms > BOUNDS_MS[bucket]!) bucket++;
    this.#counts[bucket]! += count;
    // a duration measured with the clocks of two nodes may be negative, but the sum must never fall
    if (ms > 0) this.#sumMs += ms * count;
  }

  /** In Prometheus's text format, and so in seconds. */
  render(name: string, help: string): string {
    let text = `# HELP ${name} ${help}\n# TYPE ${name} histogram\n`;
    let total = 0;
    for (const [bucket, count] of this.#counts.entries()) {
      total += count;
      text += `${name}_bucket{le="${bucket < BOUNDS_MS.length ? BOUNDS_MS[bucket]! / 1_000 : '+Inf'}"} ${total}\n`;
    }
    return `${text}${name}_sum ${this.#sumMs / 1_000}\n${name}_count ${total}\n`;
  }
}
