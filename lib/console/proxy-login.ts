/**
 * A proxy with Basic authentication needs the Authorization header for itself, so the API key must then go in another
 * header. This is done only behind such a proxy, because proxies keep Authorization out of their logs but may log other
 * headers.
 */
import { NODE_URL, TIMEOUT_MS } from './api.js';

export async function adaptToProxyLogin(): Promise<void> {
  // a node serves the page to anyone, so only a proxy refuses this request
  const probe = {
    method: 'HEAD',
    credentials: 'omit',
    cache: 'no-store',
    signal: AbortSignal.timeout(TIMEOUT_MS),
  } as const;
  const response = await fetch(`${NODE_URL}/console`, probe).catch(() => null);
  if (!response?.headers.has('www-authenticate')) return;
  const plainFetch = fetch;
  // `fetch` itself is replaced, because the client of the live view sends the key too
  globalThis.fetch = (url, init) => {
    const headers = new Headers(init?.headers);
    const authorization = headers.get('authorization');
    if (authorization !== null) headers.set('halod-authorization', authorization);
    headers.delete('authorization');
    return plainFetch(url, { ...init, headers });
  };
}
