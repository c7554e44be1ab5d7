/** Where a source begins if it has no position yet: the option `start`. */
import type { QueueSettings } from './connection.js';

/** A node's start waits this long for a queue. */
const START_TIMEOUT_MS = 5_000;

/**
 * Returns a function that gives the first position, or undefined for the beginning. With `start: 'now'`, the queue's
 * end is looked up at once, because the source runs a moment after the node has started, and the app may write before that.
 */
export async function firstPositionOf<P>(
  { start }: QueueSettings,
  findEnd: (signal: AbortSignal) => Promise<P | undefined>,
): Promise<(signal: AbortSignal) => Promise<P | undefined>> {
  if (start !== 'now') return async () => undefined;
  const lookUp = async (signal: AbortSignal): Promise<P | undefined> => {
    const closer = new AbortController();
    const aborted = Promise.withResolvers<never>();
    signal.addEventListener('abort', () => aborted.reject(signal.reason), { signal: closer.signal });
    return Promise.race([findEnd(closer.signal), aborted.promise]).finally(() => closer.abort());
  };
  try {
    const end = await lookUp(AbortSignal.timeout(START_TIMEOUT_MS));
    return async () => end;
  } catch {
    // the source meets the same error when it runs, and reports it
    return lookUp;
  }
}

/** What follows if the queue does not keep the position, for a warning. */
export function riskWithoutPosition({ start, needsStore }: QueueSettings): string {
  if (needsStore) return 'the source waits, because a restart without a data directory would publish all entries again';
  const effect = start === 'now' ? 'skips what was added meanwhile' : 'publishes all entries again';
  return `a restart of all nodes without a data directory ${effect}`;
}
