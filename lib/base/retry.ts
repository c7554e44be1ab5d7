/** How long to wait before something is tried again, in nodes, commands and clients. errors.ts says which errors allow a retry. */

/** The backoff after `tries` earlier attempts: it doubles up to `capMs`. Callers that may fail together add jitter. */
export function ceilingMs(baseMs: number, capMs: number, tries: number): number {
  // the limit on the exponent only keeps the power finite: `capMs` applies long before
  return Math.min(capMs, baseMs * 2 ** Math.min(tries, 16));
}
