/** Computes the message rates of a node from two readings of its `/metrics`, for `halod top`. */

/** Messages per second. */
export interface Rates {
  /** Messages that the node receives for publishing. */
  readonly published: number;
  /** Messages that the node writes to clients. */
  readonly delivered: number;
}

export class RateMeter {
  #lastTotals: { readonly atMs: number; readonly published: number; readonly delivered: number } | undefined;

  /** The rates since the last reading; undefined if there was none, or if the metrics cannot be read. */
  async read(nodeUrl: string, headers: Record<string, string>, timeoutMs: number): Promise<Rates | undefined> {
    const metrics = await fetch(`${nodeUrl}/metrics`, { headers, signal: AbortSignal.timeout(timeoutMs) })
      .then((answer) => (answer.ok ? answer.text() : undefined))
      .catch(() => undefined);
    return metrics === undefined ? undefined : this.update(metrics, performance.now());
  }

  update(metrics: string, atMs: number): Rates | undefined {
    const previous = this.#lastTotals;
    const published = counterTotal(metrics, 'halod_published_total');
    const delivered = counterTotal(metrics, 'halod_delivered_total');
    this.#lastTotals = { atMs, published, delivered };
    if (previous === undefined) return undefined;
    // a node that has restarted counts from 0 again; its rate is then 0, not negative
    const rate = (from: number, to: number): number => Math.max(0, (1_000 * (to - from)) / (atMs - previous.atMs));
    return { published: rate(previous.published, published), delivered: rate(previous.delivered, delivered) };
  }
}

/** Sums a counter over all values of its labels, in Prometheus text. */
function counterTotal(metrics: string, name: string): number {
  let sum = 0;
  for (const [, value] of metrics.matchAll(new RegExp(`^${name}(?:\\{[^}]*\\})? (\\S+)`, 'gm'))) sum += Number(value);
  return sum;
}
