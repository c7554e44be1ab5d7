/**
 * A plain `EventSource`, without halod's client. It reconnects only to the URL that it was last redirected to, and never after
 * a status other than 200. So only a busy node redirects it, and a temporary refusal reaches it as a stream that ends at once.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { HalodError } from '../../../base/errors.js';
import { sseBlock } from '../connections/frames.js';

export const SSE_HEADERS = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store',
  'x-accel-buffering': 'no',
} as const;

const RETRY_MS = 1_000;
export const SSE_START = `retry: ${RETRY_MS}\n\n`;

/** Whether this is a request for server-sent events that does not come from halod's client, which sets `moves`. */
function asksOnlyForEvents({ method, url = '', headers }: IncomingMessage): boolean {
  const isStream = method === 'GET' && url.startsWith('/v1/subscribe');
  return isStream && headers.accept === 'text/event-stream' && !/[?&]moves\b(?!=0|=false)/.test(url);
}

/**
 * An EventSource must send `no-cache`, which curl and `fetch` do not. A cache on the way may remove that header, so a
 * browser's user agent counts too.
 */
export function isEventSource(request: IncomingMessage): boolean {
  const { 'cache-control': cache, 'user-agent': agent } = request.headers;
  return asksOnlyForEvents(request) && (cache === 'no-cache' || agent?.startsWith('Mozilla/') === true);
}

/**
 * Sends a temporary error as an event with the status 200, because an error status would stop an EventSource from
 * reconnecting. Returns whether it did.
 */
export function refuseWithEvent(response: ServerResponse, error: HalodError): boolean {
  const { req: request } = response;
  const mayBeEventSource = error.status >= 500 ? asksOnlyForEvents(request) : isEventSource(request);
  if (!error.retry || !mayBeEventSource) return false;
  // with jitter, so that the readers of a busy node do not all come back together
  const retryMs = Math.round(RETRY_MS * (1 + Math.random()));
  const event = sseBlock('refused', '', JSON.stringify({ type: 'error', error: error.toBody() }));
  // on a new connection, a load balancer may choose another node
  response.writeHead(200, { ...SSE_HEADERS, connection: 'close' }).end(`retry: ${retryMs}\n\n${event}`);
  return true;
}
