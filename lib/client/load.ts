/** Loads the parts of the client that few pages need. In a browser that is a download, which may fail. */
import { ceilingMs } from '../base/retry.js';

const RETRY_BASE_MS = 200;
const RETRY_CAP_MS = 5_000;

/** Defined only in the build for browsers; see import-again.ts. */
declare const importAgain: ((error: Error) => Promise<unknown>) | undefined;

/** One attempt to load a part, which bypasses a failure that the browser has cached. `importPart` is a bare `import()`. */
export function loadOnce<T>(importPart: () => Promise<T>): Promise<T> {
  return typeof importAgain === 'function' ? (importPart().catch(importAgain) as Promise<T>) : importPart();
}

/** Calls `importPart` until it succeeds. Rejects once `mayRetry` is false; `failures` counts those before this one. */
export async function load<T>(
  importPart: () => Promise<T>,
  mayRetry: (failures: number, error: Error) => boolean,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      return await loadOnce(importPart);
    } catch (error) {
      if (!mayRetry(failures, error as Error)) throw error;
      await new Promise((resolve) => setTimeout(resolve, ceilingMs(RETRY_BASE_MS, RETRY_CAP_MS, failures)));
    }
  }
}
