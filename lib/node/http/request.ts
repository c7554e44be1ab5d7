/** Reads the parts of an HTTP request: path, query, credentials, and the body up to a limit. */

import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { decodeWhole } from '../../config/text.js';
import { rateError } from '../../core/clients/session/request-costs.js';
import { parseJson } from '../../wire/json.js';
import type { After } from '../../wire/messages.js';
import { checkChannel } from '../../wire/names.js';
import { isStartWord, startWithLast } from '../../wire/position/after.js';
import type { Credentials } from '../auth/authenticator.js';
import type { Quota } from '../limits/quota.js';

/** A client that first connected earlier than this counts as one day old. */
const AGE_MS_MAX = 86_400_000;
const OPEN_BRACE = 0x7b;
const BEARER_PREFIX = 'bearer ';
const NAMES_IN_QUERY = /[?&](channel|user|id|presence)=([^&]*)/g;
/** In a query, a percent sign that begins no escape stands for itself. */
const BARE_PERCENT = /%(?![\da-f]{2})/gi;

export interface Target {
  /** Still percent-encoded. */
  readonly path: string;
  readonly query: URLSearchParams;
  /** The query with its question mark, or ''. */
  readonly search: string;
}

/** @throws HalodError */
export function readTarget(url: string): Target {
  // some clients send a full URL instead of a path
  const relative = url.startsWith('/') ? url : url.replace(/^https?:\/\/[^/?#]*/i, '') || '/';
  const mark = relative.indexOf('?');
  const search = mark < 0 ? '' : relative.slice(mark);
  if (search.length - 1 > LIMITS.queryBytesMax)
    throw new HalodError('too-large', `the query is longer than ${LIMITS.queryBytesMax} bytes`);
  // `decoded` refuses invalid bytes, which URLSearchParams would turn into U+FFFD and so into another name
  if (search.includes('%'))
    for (const [, name, value] of search.matchAll(NAMES_IN_QUERY)) decoded(value!.replace(BARE_PERCENT, '%25'), name!);
  return { path: mark < 0 ? relative : relative.slice(0, mark), query: new URLSearchParams(search), search };
}

/** The channel of a call: from `rest`, the end of its path, or from the query if `rest` is null. @throws HalodError */
export function channelFrom(rest: string | null, query: URLSearchParams): string {
  return validChannel(rest === null ? (onlyValue(query, 'channel') ?? '') : decoded(rest, 'channel'));
}

/**
 * The channel and the message id of a DELETE, from the path or else from the query. `id` is null for the whole history.
 * @throws HalodError
 */
export function deletionFrom(rest: string | null, query: URLSearchParams): { channel: string; id: string | null } {
  if (rest === null) return { channel: channelFrom(null, query), id: onlyValue(query, 'id') };
  const [channel, id, ...more] = rest.split('/');
  if (more.length > 0) throw new HalodError('bad-request', 'a channel in a path must be percent-encoded');
  return { channel: channelFrom(channel!, query), id: id === undefined ? null : decoded(id, 'id') };
}

function onlyValue(query: URLSearchParams, name: string): string | null {
  if (query.getAll(name).length > 1) throw new HalodError('bad-request', `this call takes only one ${name}`);
  return query.get(name);
}

export function decoded(encoded: string, name: string): string {
  try {
    return decodeURIComponent(encoded);
  } catch {
    const code = ({ channel: 'bad-channel', id: 'bad-id' } as const)[name] ?? 'bad-request';
    throw new HalodError(code, `the ${name} in the URL is not percent-encoded UTF-8`);
  }
}

/** All values of `channel` in the query, without duplicates. @throws HalodError `bad-channel`, `bad-request` */
export function channelsFrom(query: URLSearchParams): string[] {
  const channels = [...new Set(query.getAll('channel'))];
  if (channels.length > LIMITS.channelsPerStream) {
    // not `too-many`, which means that the same request may succeed later
    throw new HalodError('bad-request', `at most ${LIMITS.channelsPerStream} channels in a URL; send more with POST`);
  }
  return channels.map(validChannel);
}

/**
 * A client that resumes from a position without `age` is assumed to have first connected this long ago. So it is
 * refused if the app has disconnected its user within that time.
 */
const RESUMED_AGE_MS = 5_000;

export function credentialsFrom(request: Pick<IncomingMessage, 'headers'>, query: URLSearchParams): Credentials {
  // the console sends `halod-authorization` behind a proxy that needs `authorization` for its own login
  const bearer = bearerOf(String(request.headers['halod-authorization'] ?? request.headers.authorization ?? ''));
  const after = String(request.headers['last-event-id'] ?? query.get('after') ?? '');
  const isResuming = after !== '' && !isStartWord(after);
  const clientAgeMs = wholeNumber(query, 'age', AGE_MS_MAX) ?? (isResuming ? RESUMED_AGE_MS : 0);
  return { bearer, token: query.get('token') ?? '', user: query.get('user') ?? '', clientAgeMs };
}

/** Not a regular expression, because one that allows spaces at both ends takes quadratic time on a header full of them. */
function bearerOf(header: string): string {
  const { length } = BEARER_PREFIX;
  return header.slice(0, length).toLowerCase() === BEARER_PREFIX ? header.slice(length).trim() : '';
}

/** A whole number from the query, lowered to `max` if necessary; undefined if it is absent. @throws HalodError `bad-request` */
export function wholeNumber(query: URLSearchParams, name: string, max: number): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  if (!/^\d{1,9}$/.test(text)) throw new HalodError('bad-request', `${name} must be a whole number`);
  return Math.min(Number(text), max);
}

/** Where to start: `last=50` means the same as `after=last-50`. @throws HalodError `bad-request` */
export function afterFrom(query: URLSearchParams): After | undefined {
  const last = wholeNumber(query, 'last', Number.MAX_SAFE_INTEGER);
  return last === undefined ? query.get('after') || undefined : startWithLast(last);
}

/** Where a stream starts. EventSource reconnects with its original URL, so Last-Event-ID is newer than the position in the URL. */
export function streamStartFrom({ headers }: IncomingMessage, query: URLSearchParams): After {
  return String(headers['last-event-id'] ?? '') || (afterFrom(query) ?? 'now');
}

/**
 * The offered media type that the header `Accept` ranks highest. In a tie, a type that the header names wins over a
 * wildcard, and then the first offered.
 */
export function preferredType<T extends string>(accept: string, offered: readonly T[]): T | undefined {
  const weights = new Map<string, number>();
  for (const range of accept.toLowerCase().split(',')) {
    const [type, ...parameters] = range.split(';').map((part) => part.trim());
    weights.set(type || '*/*', Number(parameters.find((each) => each.startsWith('q='))?.slice(2) ?? 1));
  }
  const weightOf = (type: T): number =>
    weights.get(type) ?? weights.get(type.replace(/\/.*/, '/*')) ?? weights.get('*/*') ?? 0;
  const byRank = (a: T, b: T): number => weightOf(b) - weightOf(a) || Number(weights.has(b)) - Number(weights.has(a));
  return offered.filter((type) => weightOf(type) > 0).sort(byRank)[0];
}

export function isSet(query: URLSearchParams, name: string): boolean {
  const text = query.get(name);
  return text === '' || text === '1' || text === 'true';
}

/** The content length; 0 if the body comes in chunks. */
export function announcedBytes({ headers }: Pick<IncomingMessage, 'headers'>): number {
  return Number(headers['content-length'] ?? 0);
}

/**
 * `quotas` have been charged the announced bytes. A body that comes in chunks is charged as they arrive.
 * @throws HalodError `too-large`, `too-many`, `unsupported-media-type`
 */
export function readBody(
  request: IncomingMessage,
  quotas: readonly Quota[] = [],
  bytesMax = LIMITS.clientFrameBytesMax,
): Promise<string> {
  checkBodyHeaders(request.headers, bytesMax);
  const isChunked = announcedBytes(request) === 0;
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    const onData = (chunk: Buffer): void => {
      bytes += chunk.length;
      if (isChunked) for (const quota of quotas) quota.spend(0, chunk.length);
      if (bytes > bytesMax) refuse(tooLarge(bytesMax));
      else if (isChunked && quotas.some((quota) => quota.debtWithout(1, bytes) > 0)) refuse(rateError());
      else chunks.push(chunk);
    };
    const onEnd = (): void => {
      try {
        // the listeners would keep the chunks in memory until the request is answered
        resolve(bodyText(joined(chunks.splice(0))));
      } catch {
        reject(new HalodError('bad-json', 'the body is not valid UTF-8'));
      }
    };
    const refuse = (error: HalodError): void => {
      request.off('data', onData).off('end', onEnd);
      reject(error);
    };
    request.on('data', onData).on('end', onEnd);
    // the client has disconnected, which is not an error of this node
    request.on('error', () =>
      reject(new HalodError('bad-request', 'the connection was closed before the whole body had arrived')),
    );
  });
}

/** Most bodies arrive in one chunk, which needs no copy. */
export function joined(chunks: readonly Buffer[]): Buffer {
  return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
}

/** @throws HalodError `too-large`, `unsupported-media-type` */
export function checkBodyHeaders(headers: IncomingHttpHeaders, bytesMax = LIMITS.clientFrameBytesMax): void {
  checkMediaType(headers['content-type']);
  if ((headers['content-encoding'] ?? 'identity').toLowerCase() !== 'identity') {
    throw new HalodError('unsupported-media-type', 'the body must not be compressed; send it without Content-Encoding');
  }
  if (announcedBytes({ headers }) > bytesMax) throw tooLarge(bytesMax);
}

/** A body that was read from a file may begin with a byte order mark, or be UTF-16. @throws if it is not text */
export function bodyText(body: Buffer): string {
  // a shortcut for plain UTF-8; in UTF-16, a zero byte would follow the brace
  return body[0] === OPEN_BRACE && body[1] !== 0 && isUtf8(body) ? body.toString() : decodeWhole(body);
}

/** @throws HalodError `bad-json`, `bad-request`, `too-large` */
export function parseObject(body: string): Record<string, unknown> {
  const value = parseJson(body);
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, unknown>;
  throw new HalodError('bad-request', 'the body must be a JSON object');
}

/**
 * Accepts the type of a form too, which curl sends by default. This is safe, because pages of other sites are refused by
 * their origin.
 */
function checkMediaType(header: string | undefined): void {
  if (header === undefined || header === 'application/json') return;
  const type = header.split(';', 1)[0]!.trim().toLowerCase();
  if (type === 'application/json' || type.endsWith('+json') || type === 'application/x-www-form-urlencoded') return;
  throw new HalodError('unsupported-media-type', 'the body must be JSON; set Content-Type: application/json');
}

function tooLarge(bytesMax: number): HalodError {
  return new HalodError('too-large', `the body is larger than ${bytesMax} bytes`);
}

function validChannel(channel: string): string {
  checkChannel(channel);
  return channel;
}
