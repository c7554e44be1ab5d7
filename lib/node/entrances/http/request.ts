/** Reads the arguments of an HTTP call from its path and its query, and its body up to a limit. */

import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { decoderFor } from '../../../config/text.js';
import { rateError } from '../../../core/clients/session/request-costs.js';
import { parseJson } from '../../../wire/json.js';
import type { After } from '../../../wire/messages.js';
import { checkChannel } from '../../../wire/names.js';
import { startWithLast } from '../../../wire/position/after.js';
import type { Quota } from '../../access/limits/quota.js';
import { decoded, lastEventIdOf, wholeNumber } from '../../process/net/target.js';

const OPEN_BRACE = 0x7b;

/** The channel of a call: from `rest`, the end of its path, or from the query if `rest` is null. @throws HalodError */
export function channelFrom(rest: string | null, query: URLSearchParams): string {
  return validChannel(rest === null ? (onlyValue(query, 'channel') ?? '') : decoded(rest, 'channel'));
}

/**
 * The channel and the message id of a DELETE, from the path or else from the query. `id` is null for the whole history.
 * `as` names the message's sender.
 * @throws HalodError
 */
export function deletionFrom(
  rest: string | null,
  query: URLSearchParams,
): { channel: string; id: string | null; as: string | undefined } {
  const as = onlyValue(query, 'as') ?? undefined;
  if (rest === null) return { channel: channelFrom(null, query), id: onlyValue(query, 'id'), as };
  const [channel, id, ...more] = rest.split('/');
  if (more.length > 0) throw new HalodError('bad-request', 'a channel in a path must be percent-encoded');
  return { channel: channelFrom(channel!, query), id: id === undefined ? null : decoded(id, 'id'), as };
}

/** A DELETE would ignore a body such as {"id":"a"}, and delete everything. @throws HalodError */
export async function refuseBody(request: IncomingMessage, advice: string): Promise<void> {
  const { headers } = request;
  const hasBody = Number(headers['content-length']) > 0 || headers['transfer-encoding'] !== undefined;
  if (hasBody && !/^\s*(?:\{\s*\}|null)?\s*$/.test(await readBody(request)))
    throw new HalodError('bad-request', `DELETE takes no body; ${advice}`);
}

function onlyValue(query: URLSearchParams, name: string): string | null {
  if (query.getAll(name).length > 1) throw new HalodError('bad-request', `this call takes only one ${name}`);
  return query.get(name);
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

/** Where to start: `last=50` means the same as `after=last-50`. @throws HalodError `bad-request` */
export function afterFrom(query: URLSearchParams): After | undefined {
  const last = wholeNumber(query, 'last', Number.MAX_SAFE_INTEGER);
  return last === undefined ? query.get('after') || undefined : startWithLast(last);
}

/** Where a stream starts. EventSource reconnects with its original URL, so Last-Event-ID is newer than the position in the URL. */
export function streamStartFrom({ headers }: IncomingMessage, query: URLSearchParams): After {
  return lastEventIdOf(headers['last-event-id'], query) || (afterFrom(query) ?? 'now');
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
  // a shortcut for plain UTF-8
  return body[0] === OPEN_BRACE && isUtf8(body) ? body.toString() : decoderFor(body).decode(body);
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
