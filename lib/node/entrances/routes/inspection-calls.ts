/** Reads the requests for `/v1/channels`, `/v1/users`, `/v1/why` and `/v1/trends`. */
import { HalodError } from '../../../base/errors.js';
import type { ListOptions } from '../../../wire/client/inspection.js';
import { decoded, wholeNumber } from '../../process/net/target.js';
import { type Inspector, ROWS_MAX } from '../../services/inspection/inspector.js';
import { channelFrom } from '../http/request.js';

/** `rest`: what follows the path of the call. If that is empty, the name is in the query, because no path can end in `.` or `..`. */
export type InspectionCall = (inspector: Inspector, query: URLSearchParams, rest: string | null) => Promise<object>;

export const INSPECTION_CALLS = {
  channels: (inspector, query) => inspector.channels(listOptionsFrom(query)),
  channelInfo: (inspector, query, rest) => inspector.channel(channelFrom(rest || null, query)),
  users: (inspector, query) => inspector.users(listOptionsFrom(query)),
  userInfo: (inspector, query, rest) => inspector.user(rest ? decoded(rest, 'user') : (query.get('user') ?? '')),
  why: (inspector, query) => inspector.why(query.get('user') ?? '', channelFrom(null, query)),
  trends: (inspector, query) => {
    const since = query.get('since') ?? '0';
    if (!/^\d{1,15}$/.test(since)) throw new HalodError('bad-request', 'since must be milliseconds since 1970');
    return inspector.trends(Number(since));
  },
} satisfies Record<string, InspectionCall>;

/** `sort` is cast to `never`, which fits every kind of list, because `Inspector` checks it. */
function listOptionsFrom(query: URLSearchParams): ListOptions<never> {
  const [match, sort, after] = ['match', 'sort', 'after'].map((name) => query.get(name) || undefined);
  return { match, sort: sort as never, after, limit: wholeNumber(query, 'limit', ROWS_MAX) };
}
