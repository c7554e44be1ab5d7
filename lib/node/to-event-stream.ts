/** Serves a channel from the app's own route. app/event-stream.ts writes the events. */
import type { HalodError } from '../base/errors.js';
import type { StartOptions } from '../wire/queries.js';
import { SSE_HEADERS } from './entrances/http/event-source.js';
import type { Node } from './node.js';
import { lastEventIdOf } from './process/net/target.js';

/** Without `no-transform`, a middleware that compresses would hold the events back. */
const HEADERS = { ...SSE_HEADERS, 'cache-control': 'no-store, no-transform' };

/**
 * Answers a request to your own route with a channel's messages as server-sent events. It checks no login. The header
 * `Last-Event-ID` overrides `after` and `last`, so an `EventSource` resumes at any server. The stream ends when the
 * reader leaves, `signal` aborts, or the node shuts down or cannot serve. An invalid channel or position gets the status 400.
 * @example
 * ```ts
 * import { toEventStream } from 'halod';
 *
 * export const GET = (request: Request) => toEventStream(node, 'news', request, { last: 50 });
 * ```
 */
export function toEventStream(
  node: Node,
  channel: string,
  request: Request,
  options: Omit<StartOptions, 'state'> = {},
): Response {
  const after = lastEventIdOf(request.headers.get('last-event-id'), new URL(request.url).searchParams);
  const signals = [request.signal, node.openStreams.eventStreamsSignal, ...(options.signal ? [options.signal] : [])];
  try {
    return new Response(node.eventStream(channel, after ? { after } : options, signals), { headers: HEADERS });
  } catch (error) {
    // not `instanceof`, because a shared node may come from another bundle
    if ((error as HalodError).status !== 400) throw error;
    return Response.json({ error: (error as HalodError).toBody() }, { status: 400 });
  }
}
