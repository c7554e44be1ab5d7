/** Recognizes a request that a proxy has declared as forwarded. Its absence proves nothing, so it never grants a right. */
import type { IncomingHttpHeaders } from 'node:http';

const PROXY_HEADERS = ['x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip', 'forwarded', 'via'];

export function isForwarded(headers: IncomingHttpHeaders): boolean {
  return PROXY_HEADERS.some((name) => headers[name] !== undefined);
}
