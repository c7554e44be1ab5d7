/** Requests to a framework's running app, which has the route `/news` and the examples' login. */
import { setTimeout as pause } from 'node:timers/promises';
import { call, post } from '../node/running.js';

export const PATIENCE_MS = 240_000;
export const KEY = 'the api key of this test';
export const AS_ALICE = { cookie: 'user=alice' };

export function siteAt(port: number): { readonly url: string } {
  return { url: `http://127.0.0.1:${port}` };
}

/** Tries again after an error too, because a server may be starting. */
export async function eventually(what: string, attempt: () => Promise<unknown>): Promise<void> {
  let cause: unknown;
  for (const deadline = performance.now() + PATIENCE_MS; performance.now() < deadline; await pause(500)) {
    try {
      if ((await attempt()) !== false) return;
    } catch (error) {
      cause = error;
    }
  }
  throw new Error(`waited in vain for ${what}`, { cause });
}

/** Publishes through the app's own route. */
export function announce(port: number, text: string): Promise<void> {
  return eventually(`"${text}"`, async () => (await post(siteAt(port), '/news', { text })).body.channel === 'news');
}

export async function statesAt(port: number): Promise<string[]> {
  const { body } = await call(siteAt(port), '/halod/v1/cluster', { headers: { authorization: `Bearer ${KEY}` } });
  return (body.nodes as { state: string }[]).map(({ state }) => state);
}

export function untilBothServe(port: number): Promise<void> {
  return eventually('a cluster of two', async () => {
    const alive = (await statesAt(port)).filter((state) => state === 'alive');
    return alive.length === 2 && (await call(siteAt(port), '/halod/readyz')).status === 200;
  });
}
