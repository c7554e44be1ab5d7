/** Loads the parts of the client that few pages need. In a browser that is a download, which may fail. */
import { ceilingMs } from '../base/retry.js';

const RETRY_BASE_MS = 200;
const RETRY_CAP_MS = 5_000;
/** The limit for callers that do not retry forever. This many attempts take about half a minute. */
export const LOAD_FAILURES_MAX = 10;

/** Calls `importPart` until it succeeds. Rejects once `mayRetry` is false; `failures` counts those before this one. */
export async function load<T>(
  importPart: () => Promise<T>,
  mayRetry: (failures: number, error: Error) => boolean,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      return await importPart();
    } catch (error) {
      if (!mayRetry(failures, error as Error)) throw error;
      await new Promise((resolve) => setTimeout(resolve, ceilingMs(RETRY_BASE_MS, RETRY_CAP_MS, failures)));
    }
  }
}
