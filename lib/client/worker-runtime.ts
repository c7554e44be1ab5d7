/**
 * What a worker needs from Node's own modules. Above all, that is a thread which renews leases while a handler blocks the event loop,
 * so that a job which computes for a long time is not taken for a dead worker's.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { Worker } from 'node:worker_threads';

export const handlerScope = new AsyncLocalStorage<object>();

/** Replaces the last order for the same receipt. */
export interface StandbyOrder {
  readonly receipt: string;
  /** The renewal's URL at each node. */
  readonly urls: readonly string[];
  readonly headers: Record<string, string>;
  readonly everyMs: number;
  readonly forMs: number;
}

/** It is text, because an app's bundler would leave a file behind. */
const PROGRAM = `import('node:worker_threads').then(({ parentPort }) => {
  const timers = new Map();
  parentPort.on('message', ({ receipt, urls, headers, everyMs, forMs }) => {
    clearInterval(timers.get(receipt));
    if (forMs === 0) return timers.delete(receipt);
    const endsAt = performance.now() + forMs;
    const renew = async () => {
      for (const url of performance.now() < endsAt ? urls : []) {
        const request = { method: 'POST', headers, body: JSON.stringify({ receipt }), signal: AbortSignal.timeout(Math.ceil(everyMs / 2)) };
        if (await fetch(url, request).then((answer) => answer.json()).then(({ lease }) => lease, () => 0)) return;
      }
    };
    timers.set(receipt, setInterval(renew, everyMs));
  });
});`;

/** One for the process; null where the runtime allows none, so that only the event loop renews. */
let thread: Worker | null | undefined;

export function standBy(order: StandbyOrder): void {
  if (thread === undefined) thread = startThread();
  thread?.postMessage(order);
}

function startThread(): Worker | null {
  try {
    const started = new Worker(PROGRAM, { eval: true, execArgv: [] });
    started.on('error', () => (thread = null)).unref();
    return started;
  } catch {
    return null;
  }
}
