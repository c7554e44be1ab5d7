/**
 * The parts of a worker that need Node's built-in modules. The main one is the standby thread, which renews leases
 * while a handler blocks the event loop. Without it, a worker with a long CPU-bound job would look dead.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { request as overHttp } from 'node:http';
import { request as overHttps } from 'node:https';
import { Worker } from 'node:worker_threads';

export const handlerScope = new AsyncLocalStorage<object>();

export function requestFor(url: string): typeof overHttp {
  return url.startsWith('https:') ? overHttps : overHttp;
}

/** Instructs the thread to renew a lease. It replaces any earlier order for the same receipt, and a `forMs` of 0 cancels it. */
export interface StandbyOrder {
  readonly receipt: string;
  /** The renewal's URL at each node. */
  readonly urls: readonly string[];
  readonly headers: Record<string, string>;
  readonly everyMs: number;
  readonly forMs: number;
}

/** A fifth of the time after which the shortest lease is renewed. */
const REST_MS = 100;

/** The thread's code is a string, because an app's bundler would not include a separate file. */
const PROGRAM = `import('node:worker_threads').then(({ parentPort }) => {
  // loading fetch takes long on a busy machine, and must not use up the time for the first renewal
  fetch('data:,').catch(() => {});
  const timers = new Map();
  const never = new Int32Array(new SharedArrayBuffer(4));
  parentPort.on('message', ([{ receipt, urls, headers, everyMs, forMs }, orderedAt]) => {
    // a thread that has caught up rests while orders pile up, which is cheaper than being woken twice for each batch
    if (Math.abs(Date.now() - orderedAt) <= 2) Atomics.wait(never, 0, 0, ${REST_MS});
    clearTimeout(timers.get(receipt));
    if (forMs === 0) return timers.delete(receipt);
    const endsAt = performance.now() + forMs;
    let timer;
    const renewAfter = (waitMs, failures) => {
      clearTimeout(timer);
      timer = setTimeout(async () => {
        const askedAt = performance.now();
        if (askedAt >= endsAt) return;
        // the next attempt does not wait for this one, which may have gone to a node that hangs
        renewAfter(everyMs / 8, failures + 1);
        const request = { method: 'POST', headers, body: JSON.stringify({ receipt }), signal: AbortSignal.timeout(Math.ceil(everyMs / 2)) };
        const body = await fetch(urls[failures % urls.length], request).then((answer) => answer.json()).catch(() => null);
        if (timers.get(receipt) !== timer) return;
        if (body?.lease) renewAfter(askedAt + everyMs - performance.now(), failures);
        else if (body?.error?.code === 'lease-lost') clearTimeout(timer);
      }, Math.max(0, waitMs));
      timers.set(receipt, timer);
    };
    // the order may have waited for the start of this thread, or for its rest
    renewAfter(everyMs - Math.max(0, Date.now() - orderedAt), 0);
  });
});`;

/** The process has one standby thread. It is null if the runtime allows no threads, and then only the event loop renews leases. */
let thread: Worker | null | undefined;

export function standBy(order: StandbyOrder): void {
  if (thread === undefined) thread = startThread();
  thread?.postMessage([order, Date.now()]);
}

function startThread(): Worker | null {
  try {
    // The app's preloaded modules must not run again in the thread. Deno would need a permission to read the environment.
    const env = 'Deno' in globalThis ? undefined : { ...process.env, NODE_OPTIONS: '' };
    const started = new Worker(PROGRAM, { eval: true, execArgv: [], env });
    started.on('error', () => (thread = null)).unref();
    return started;
  } catch {
    return null;
  }
}
