/** Adapts the requests of `node:http` to libraries that expect those of the Fetch standard. */
import type { IncomingMessage } from 'node:http';

/**
 * Converts the request of `authenticate` into a standard `Request`, for login libraries such as Better Auth and Auth.js.
 * It has the client's headers and URL, and is a GET without a body on every transport. The URL's host and scheme come
 * from headers, including `X-Forwarded-Host` and `X-Forwarded-Proto`, so a client can choose them.
 * @example
 * ```ts
 * import { type Authenticate, toRequest } from 'halod';
 *
 * declare function userOf(request: Request): Promise<string | null>;
 *
 * const authenticate: Authenticate = async (req) => {
 *   const user = await userOf(toRequest(req));
 *   return user === null ? null : { user };
 * };
 * ```
 */
export function toRequest(request: IncomingMessage): Request {
  const headers = new Headers();
  for (const [name, values = []] of Object.entries(request.headers)) {
    // `Headers` refuses the pseudo-headers of HTTP/2
    if (name.startsWith(':')) continue;
    for (const value of [values].flat()) headers.append(name, value);
  }
  if (!headers.has('host')) headers.set('host', String(request.headers[':authority'] ?? 'localhost'));
  const firstOf = (name: string): string | undefined => headers.get(name)?.split(',')[0]?.trim();
  const isSecure = 'encrypted' in request.socket || /^(?:https|wss)$/.test(firstOf('x-forwarded-proto') ?? '');
  const origin = new URL(isSecure ? 'https://localhost' : 'http://localhost');
  // the setter ignores an invalid host
  origin.host = firstOf('x-forwarded-host') ?? firstOf('host')!;
  const { originalUrl: path = request.url } = request as { originalUrl?: string };
  return new Request(origin.origin + (path?.startsWith('/') ? path : '/'), { headers });
}
