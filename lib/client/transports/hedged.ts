/**
 * Hedged requests. A load balancer may keep sending a share of all requests to a node that hangs. So an overdue request
 * is sent again to the same URL, while the first attempt stays open in case the network is only slow.
 */

/** The usual time by which an answer may be late before the request is sent again. */
export const HEDGE_MS = 1_000;
/** Over HTTP/1.1, a browser has only six connections to a host. */
const OPEN_ATTEMPTS_MAX = 4;
const DELAY_GROWTH = 1.25;

interface Hedging {
  readonly delayMs: number;
  /** For how long a healthy node may hold the request, as in a long poll. */
  readonly waitMs?: number;
  /** Aborts all attempts, including the winner. It keeps its listener, so it must not outlive the request by much. */
  readonly signal?: AbortSignal;
}

/** Settles like the first attempt that settles, and aborts the others. The request must be idempotent. */
export function hedged<T>(
  attempt: (signal: AbortSignal, isRepeat: boolean) => Promise<T>,
  { delayMs, waitMs = 0, signal }: Hedging,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const open: AbortController[] = [];
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stop = (winner?: AbortController): void => {
      clearTimeout(timer);
      for (const each of open) if (each !== winner) each.abort();
    };
    const start = (repeats: number): void => {
      if (open.length === OPEN_ATTEMPTS_MAX) open.splice(1, 1)[0]!.abort();
      const own = new AbortController();
      open.push(own);
      timer = setTimeout(() => start(repeats + 1), (repeats ? 0 : waitMs) + delayMs * DELAY_GROWTH ** repeats);
      const result = attempt(own.signal, repeats > 0);
      const settle = (): void => {
        if (own.signal.aborted) return;
        stop(own);
        resolve(result);
      };
      result.then(settle, settle);
    };
    const abort = (): void => {
      stop();
      reject(new Error('the request was aborted'));
    };
    if (signal?.aborted) return abort();
    signal?.addEventListener('abort', abort);
    start(0);
  });
}
