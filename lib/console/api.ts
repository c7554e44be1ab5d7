/** Calls to the node that serves the page. The API key is kept until the tab is closed, and only sent to this node. */
import type { ErrorBody } from '../base/errors.js';
import { parseWithLongNumbers } from '../client/long-numbers.js';

/** The node's base URL, which may have a path such as `/halod`. It is derived from this script's URL, `<base>/console/assets/…`. */
export const NODE_URL = location.origin + new URL('../../', import.meta.url).pathname.slice(0, -1);
const STORAGE_KEY = `halod-api-key ${NODE_URL}`;
export const TIMEOUT_MS = 8_000;

/** An error response of the node. */
export class RefusedCall extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** A response from a proxy or from the app that embeds the node, rather than from the node itself. */
export class ForeignResponse extends Error {}

export function apiKey(): string | null {
  return sessionStorage.getItem(STORAGE_KEY);
}

export function setApiKey(key: string): void {
  sessionStorage.setItem(STORAGE_KEY, key);
}

export function removeApiKey(): void {
  sessionStorage.removeItem(STORAGE_KEY);
}

/** Leaves out the parameters that are ''. */
export function withQuery(path: string, query: Readonly<Record<string, string>>): string {
  const given = Object.entries(query).filter(([, value]) => value !== '');
  return given.length === 0 ? path : `${path}?${new URLSearchParams(given)}`;
}

export function get<T>(name: string, query: Readonly<Record<string, string>> = {}): Promise<T> {
  return call<T>('GET', withQuery(name, query));
}

/** Fetches users' data without rounding long numbers. Show the result with `dataElement`. */
export function getExact<T>(name: string, query: Readonly<Record<string, string>>): Promise<T> {
  return call<T>('GET', withQuery(name, query), null, parseWithLongNumbers);
}

/** `body` is JSON. @throws RefusedCall, ForeignResponse, or another error if the node does not answer */
export async function call<T>(
  method: string,
  name: string,
  body: string | null = null,
  parse: (text: string) => unknown = JSON.parse,
): Promise<T> {
  const key = apiKey();
  const headers = { 'content-type': 'application/json', ...(key !== null && { authorization: `Bearer ${key}` }) };
  const response = await fetch(`${NODE_URL}/v1/${name}`, {
    method,
    headers,
    body,
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const { ok, status } = response;
  if (ok && response.headers.get('content-type')?.includes('json')) return parse(await response.text()) as T;
  const refusal = (await response.json().catch(() => null)) as { error?: Partial<ErrorBody> } | null;
  const { message, retry } = refusal?.error ?? {};
  if (message !== undefined && retry !== undefined) throw new RefusedCall(status, message);
  throw new ForeignResponse(`HTTP status ${status}, not from a node`);
}
