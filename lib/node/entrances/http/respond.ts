/** Sends answers over HTTP: JSON, errors, and the CORS headers for browsers. */
import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { ERRORS, HalodError, withSubcode } from '../../../base/errors.js';
import type { PublishOutcome } from '../../../wire/messages.js';
import { ComeBackLater } from '../../access/auth/hook-calls.js';
import { refuseWithEvent } from './event-source.js';

/** While a text waits for its reader, Node.js keeps it beside its bytes. Only the bytes count towards `--client-memory`. */
const TEXT_LENGTH_MAX = 64 * 1024;

export function sendJson(response: ServerResponse, status: number, json: string | Uint8Array): void {
  if (response.headersSent || response.destroyed) return;
  const body = typeof json === 'string' && json.length > TEXT_LENGTH_MAX ? Buffer.from(json) : json;
  response.writeHead(status, jsonHeaders(body)).end(body);
}

export function jsonHeaders(json: string | Uint8Array): Record<string, string | number> {
  return {
    'content-type': 'application/json; charset=utf-8',
    'content-length': Buffer.byteLength(json),
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  };
}

export function errorHeaders(error: HalodError): Record<string, string> {
  const headers: Record<string, string> = {};
  // `order` means that an earlier message is missing, which the client can send without waiting
  if (error.retry && error.code !== 'order') headers['retry-after'] = '1';
  if (error instanceof ComeBackLater) headers['retry-after'] = String(Math.ceil(error.retryAfterMs / 1_000) || 1);
  if (error.status === 401) headers['www-authenticate'] = 'Bearer';
  return headers;
}

export function sendError(response: ServerResponse, error: HalodError): void {
  // an answer that has begun can only be aborted
  if (response.headersSent) return void response.destroy();
  if (refuseWithEvent(response, error)) return;
  for (const [name, value] of Object.entries(errorHeaders(error))) response.setHeader(name, value);
  sendJson(response, error.status, errorJson(error));
}

/** How long a sender has to read the answer to a request whose body is left unread. */
export const UNREAD_LINGER_MS = 500;
/** How much of a body that is too large is still read and thrown away. */
const LINGER_MAX = { ms: 2_000, bytes: 32 * 1024 * 1024 } as const;

/**
 * Answers at once, but only closes the connection when the body has arrived. Closing it with unread data would reset it, and a
 * sender that is still writing would get EPIPE instead of the answer.
 */
export function sendErrorAndLinger(response: ServerResponse, error: HalodError): void {
  const json = errorJson(error);
  response.writeHead(error.status, jsonHeaders(json)).write(json);
  const timer = setTimeout(() => response.end(), LINGER_MAX.ms).unref();
  response.once('close', () => clearTimeout(timer));
  let bytes = 0;
  const discard = (chunk: Buffer): void => {
    bytes += chunk.length;
    if (bytes > LINGER_MAX.bytes) response.end();
  };
  response.req.on('data', discard).on('end', () => response.end());
}

/** Answers without reading the body. The sender has a moment to read the answer before the connection is reset. */
export async function sendErrorUnread(response: ServerResponse, error: HalodError): Promise<void> {
  // a node that stops has already answered its waiting requests
  if (response.headersSent) return;
  const json = errorJson(error);
  // `end` would make `node:http` read the rest of the body
  response.writeHead(error.status, { ...jsonHeaders(json), ...errorHeaders(error), connection: 'close' }).write(json);
  await new Promise((resolve) => setTimeout(resolve, UNREAD_LINGER_MS));
  response.destroy();
}

/** The JSON that answers a publish, or the error if its single message has failed. */
export function publishResultOf(isSingle: boolean, outcomes: readonly PublishOutcome[]): string | HalodError {
  if (!isSingle) return `{"results":${JSON.stringify(outcomes)}}`;
  const first = outcomes[0]!;
  if (!('error' in first)) return JSON.stringify(first);
  const { code, message, subcode } = first.error;
  return withSubcode(subcode, new HalodError(code, message));
}

export function errorJson(error: HalodError): string {
  return JSON.stringify({ error: error.toBody() });
}

export function noSuchSocket(name: string): HalodError {
  const shown = JSON.stringify(name.slice(0, 64));
  return new HalodError(
    'not-found',
    `this node has no socket ${shown}; add it with --socket NAME=HOST:PORT (in createNode: sockets)`,
  );
}

/** Handles the errors of a socket until ws or `node:http` takes it over. */
export function destroy(this: Duplex): void {
  this.destroy();
}

/** How long the last bytes may take to arrive before the connection is destroyed. */
const CLOSE_TIMEOUT_MS = 5_000;

/** Destroys the connection after a while, because a client that never closes its side would keep the file descriptor forever. */
export function endWithTimeout(socket: Duplex, lastBytes?: string): void {
  socket.end(lastBytes);
  const timer = setTimeout(() => socket.destroy(), CLOSE_TIMEOUT_MS).unref();
  socket.once('close', () => clearTimeout(timer));
}

/** A whole HTTP answer as text, for a socket without a response object: after a failed upgrade or an invalid request. */
export function rawError(error: HalodError, ...headers: string[]): string {
  const body = errorJson(error);
  const status = ERRORS[error.code].status;
  return [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    'Content-Type: application/json; charset=utf-8',
    `Content-Length: ${Buffer.byteLength(body)}`,
    'X-Content-Type-Options: nosniff',
    'Connection: close',
    ...headers,
    '',
    body,
  ].join('\r\n');
}

/** Sets the CORS headers. The caller must have checked the origin. */
export function allowOrigin(response: ServerResponse, origin: string, allowsCookies: boolean): void {
  response.setHeader('access-control-allow-origin', origin);
  if (allowsCookies) response.setHeader('access-control-allow-credentials', 'true');
  response.setHeader('vary', 'Origin');
}

export function sendPreflight(request: IncomingMessage, response: ServerResponse): void {
  response.setHeader('access-control-allow-methods', 'GET, POST, DELETE, OPTIONS');
  response.setHeader('access-control-allow-headers', 'authorization, content-type, last-event-id');
  response.setHeader('access-control-max-age', '86400');
  if (request.headers['access-control-request-private-network'] !== undefined) {
    response.setHeader('access-control-allow-private-network', 'true');
  }
  response.writeHead(204).end();
}
