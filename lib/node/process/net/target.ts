/** Reads the target of an HTTP request: its path and its query. */
import type { IncomingHttpHeaders } from 'node:http';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';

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

export function decoded(encoded: string, name: string): string {
  try {
    return decodeURIComponent(encoded);
  } catch {
    const code = ({ channel: 'bad-channel', id: 'bad-id' } as const)[name] ?? 'bad-request';
    throw new HalodError(code, `the ${name} in the URL is not percent-encoded UTF-8`);
  }
}

/** A whole number from the query, lowered to `max` if necessary; undefined if it is absent. @throws HalodError `bad-request` */
export function wholeNumber(query: URLSearchParams, name: string, max: number): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  if (!/^\d+$/.test(text)) throw new HalodError('bad-request', `${name} must be a whole number`);
  return Math.min(Number(text), max);
}

/** The position from which an EventSource resumes, or ''. Its polyfills send the header `Last-Event-ID` as a parameter. */
export function lastEventIdOf(header: IncomingHttpHeaders[string] | null, query: URLSearchParams): string {
  return String(header || query.get('lastEventId') || '');
}
