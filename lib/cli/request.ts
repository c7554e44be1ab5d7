/** Calls to a node's HTTP interface. Each failed call throws a CommandError. */

import { isTooOld, OLDEST_RELEASE } from '../base/oldest-release.js';
import { parseWithLongNumbers } from '../client/long-numbers.js';
import { nodeUrlOf } from '../config/node-url.js';
import type { ClusterInfo, NodeInfo } from '../core/cluster/cluster-info.js';
import { targetOf } from '../wire/queries.js';
import { CommandError, UsageError } from './failure.js';

export interface NodeTarget {
  /** The value of --node: a URL, host:port or host. */
  readonly node: string;
  readonly apiKey?: string | undefined;
  readonly token?: string | undefined;
  /** If true, no later request reuses the connection. */
  readonly closesConnection?: boolean;
}

/** The options of all commands that call a node. */
export interface CommonOptions extends NodeTarget {
  readonly json?: true;
}

/** The number of a node's clients. A node that has not reported it yet has -1 `connections`, which counts as 0. */
export function clientsOf(node: NodeInfo): number {
  return Math.max(0, node.connections);
}

/** Longer than the 10 s after which a node itself answers a publish with `timeout`, so that its answer still arrives. */
export const REQUEST_TIMEOUT_MS = 15_000;

/** Accepts `:7401`, `host`, `host:7401` and URLs. */
export function nodeUrl(text: string, flag = '--node'): string {
  try {
    return nodeUrlOf(text.startsWith(':') ? `127.0.0.1${text}` : text);
  } catch (error) {
    throw new UsageError(`${flag}: ${(error as Error).message}, such as http://127.0.0.1:7400`);
  }
}

/** The path and query of a call about a channel, or about one of its messages, whose sender is `as`. */
export function pathOf(name: 'history' | 'locate' | 'state', channel: string, id?: string, as?: string): string {
  const { path, query } = targetOf(name, channel, id);
  const parameters = new URLSearchParams(query);
  if (as !== undefined) parameters.set('as', as);
  return parameters.size === 0 ? path : `${path}?${parameters}`;
}

/** Makes a request and returns the parsed answer. `body`: a value, or a string of JSON, which is sent as it is. */
export async function call<T>(
  target: NodeTarget,
  path: string,
  body?: unknown,
  { method = body === undefined ? 'GET' : 'POST', parse = JSON.parse } = {},
): Promise<T> {
  const url = nodeUrl(target.node);
  const headers: Record<string, string> = {
    accept: 'application/json',
    ...headersFor(target),
  };
  if (body !== undefined) headers['content-type'] = 'application/json';
  let response: Response;
  let text: string;
  try {
    const json = body === undefined || typeof body === 'string' ? body : JSON.stringify(body);
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    response = await fetch(url + path, { method, headers, signal, ...(json !== undefined && { body: json }) });
    text = await response.text();
  } catch (error) {
    if (!(error instanceof Error && error.name === 'TimeoutError')) throw unreachableError(url, error);
    throw new CommandError('timeout', `no answer from ${url} within ${REQUEST_TIMEOUT_MS / 1_000} s`, { retry: true });
  }
  let answer: unknown;
  try {
    answer = parse(text);
  } catch {
    throw new CommandError(
      'bad-answer',
      `${url}${path} answered ${response.status} without JSON; ${wrongAddressHint(url)}`,
    );
  }
  if (response.ok) return answer as T;
  throw refusalOf(answer, `${url}${path} answered ${response.status}; ${wrongAddressHint(url)}`);
}

/** A GET whose answer keeps all digits of long numbers. Print the answer with `exactJson`. */
export function getExact<T>(target: NodeTarget, path: string): Promise<T> {
  return call<T>(target, path, undefined, { parse: parseWithLongNumbers });
}

/** Returns a large or slow answer as chunks, each as soon as it arrives. */
export async function openStream(
  target: NodeTarget,
  path: string,
  init: Pick<RequestInit, 'method' | 'signal'> & { readonly headers?: Readonly<Record<string, string>> } = {},
): Promise<AsyncIterable<Uint8Array>> {
  const url = nodeUrl(target.node);
  const headers = { ...init.headers, ...headersFor(target) };
  const response = await fetch(url + path, { ...init, headers }).catch((error: unknown) => {
    throw unreachableError(url, error);
  });
  if (response.ok && response.body !== null) return response.body;
  throw refusalOf(
    await response.json().catch(() => ({})),
    `${url}${path} answered ${response.status}; ${wrongAddressHint(url)}`,
  );
}

function headersFor({ apiKey, token, closesConnection }: NodeTarget): Record<string, string> {
  return { ...authorization(apiKey || token), ...(closesConnection && { connection: 'close' }) };
}

export function authorization(bearer: string | undefined): Record<string, string> {
  return bearer ? { authorization: `Bearer ${bearer}` } : {};
}

/** The hint to show when a response does not come from a halod node. */
export function wrongAddressHint(url: string): string {
  return `is it a halod node? One in an app's server needs its path, such as --node ${new URL(url).origin}/halod`;
}

function refusalOf(answer: unknown, fallback: string): CommandError {
  const { error } = (answer ?? {}) as { error?: { code?: string; message?: string; retry?: boolean } };
  return new CommandError(error?.code ?? 'failed', error?.message ?? fallback, { retry: error?.retry ?? false });
}

/** @throws CommandError `not-upgraded` if the node is too old for this command */
export async function getCluster(target: NodeTarget): Promise<ClusterInfo> {
  const cluster = await call<ClusterInfo>(target, '/v1/cluster');
  const version = cluster.nodes.find(({ id }) => id === cluster.self)?.version;
  if (version === undefined || !isTooOld(version)) return cluster;
  const text = `the node runs halod ${version}, and this command needs ${OLDEST_RELEASE} or later; use that node's own command`;
  throw new CommandError('not-upgraded', text);
}

function unreachableError(url: string, error: unknown): CommandError {
  return new CommandError('unreachable', `no node answers at ${url}: ${reasonOf(error, url)}`, { retry: true });
}

/** `fetch` only says "fetch failed". The reason is in `cause`, which has one error for each address of the host. */
function reasonOf(error: unknown, url: string): string {
  if (!(error instanceof Error)) return String(error);
  if (!(error.cause instanceof Error)) return error.message;
  const { code = '', message, errors } = error.cause as NodeJS.ErrnoException & Partial<AggregateError>;
  if (/SELF_SIGNED|UNABLE_TO_(?:VERIFY_LEAF|GET_ISSUER)/.test(code))
    return `${message}; name the authority that signed it with --tls-ca`;
  const wasDropped = code === 'UND_ERR_SOCKET' || code === 'ECONNRESET';
  if (wasDropped && url.startsWith('http:')) return `${message}; if the node serves TLS, use https`;
  return errors?.[0] instanceof Error ? errors[0].message : message || code || error.message;
}
