/** Finds the credentials in the headers and the query of a request. */
import type { IncomingMessage } from 'node:http';
import { isStartWord } from '../../../wire/position/after.js';
import { lastEventIdOf, wholeNumber } from '../../process/net/target.js';
import type { Credentials } from './authenticator.js';

/** A client that first connected earlier than this counts as one day old. */
const AGE_MS_MAX = 86_400_000;
const BEARER_PREFIX = 'bearer ';

/**
 * A client that resumes from a position without `age` is assumed to have first connected this long ago. So it is
 * refused if the app has disconnected its user within that time.
 */
const RESUMED_AGE_MS = 5_000;

export function credentialsFrom(request: Pick<IncomingMessage, 'headers'>, query: URLSearchParams): Credentials {
  // the console sends `halod-authorization` behind a proxy that needs `authorization` for its own login
  const bearer = bearerOf(String(request.headers['halod-authorization'] ?? request.headers.authorization ?? ''));
  const after = lastEventIdOf(request.headers['last-event-id'], query) || (query.get('after') ?? '');
  const isResuming = after !== '' && !isStartWord(after);
  const clientAgeMs = wholeNumber(query, 'age', AGE_MS_MAX) ?? (isResuming ? RESUMED_AGE_MS : 0);
  return {
    bearer,
    token: query.get('token') ?? '',
    user: query.get('user') ?? '',
    clientAgeMs,
    release: query.get('halod'),
  };
}

/** Not a regular expression, because one that allows spaces at both ends takes quadratic time on a header full of them. */
function bearerOf(header: string): string {
  const { length } = BEARER_PREFIX;
  return header.slice(0, length).toLowerCase() === BEARER_PREFIX ? header.slice(length).trim() : '';
}
