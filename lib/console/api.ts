/** Calls to the node that serves the page. The API key is kept until the tab is closed, and only sent to this node. */

const STORAGE_KEY = 'halod-api-key';
const TIMEOUT_MS = 8_000;

/** An error response of the node. */
export class RefusedCall extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export function apiKey(): string | null {
  return sessionStorage.getItem(STORAGE_KEY);
}

export function setApiKey(key: string): void {
  sessionStorage.setItem(STORAGE_KEY, key);
}

/** Leaves out the parameters that are ''. */
export function withQuery(path: string, query: Readonly<Record<string, string>>): string {
  const given = Object.entries(query).filter(([, value]) => value !== '');
  return given.length === 0 ? path : `${path}?${new URLSearchParams(given)}`;
}

export function get<T>(name: string, query: Readonly<Record<string, string>> = {}): Promise<T> {
  return call<T>('GET', withQuery(name, query));
}

/** `body` is JSON. @throws RefusedCall, or another error if the node does not answer */
export async function call<T>(method: string, name: string, body: string | null = null): Promise<T> {
  const key = apiKey();
  const headers = { 'content-type': 'application/json', ...(key !== null && { authorization: `Bearer ${key}` }) };
  const response = await fetch(`/v1/${name}`, { method, headers, body, signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (response.ok) return (await response.json()) as T;
  const refusal = (await response.json().catch(() => null)) as { error?: { message: string } } | null;
  throw new RefusedCall(response.status, refusal?.error?.message ?? `status ${response.status}`);
}
