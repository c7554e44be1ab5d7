/**
 * Reads the two simple requests of the fast path (fast-path.ts), a publish and an upgrade to a WebSocket, and writes the answer to a
 * publish. It only recognises one strict form of each, and refuses nothing: `node:http` gets whatever it does not recognise.
 */
import { type IncomingHttpHeaders, IncomingMessage, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { HalodError } from '../../../base/errors.js';
import { errorHeaders, errorJson, jsonHeaders } from '../http/respond.js';

/** Both limits are below those in http-listener.ts, so the fast path accepts nothing that `node:http` would refuse. */
const HEAD_BYTES_MAX = 8_192;
const HEADERS_MAX = 50;
const END_OF_HEAD = Buffer.from('\r\n\r\n');
const REQUEST_LINE = /^(?:POST (\/v1\/publish)|GET (\/[\w!$%&'()*+,./:=?@~-]*)) HTTP\/1\.1\r\n/;
/** A header, or the empty line after the last one. */
const HEADER_LINE = /(?:([A-Za-z][A-Za-z\d-]*): ([!-~](?:[ -~]*[!-~])?))?\r\n/y;
/** `node:http` treats these in a special way. */
const SPECIAL_HEADERS: ReadonlySet<string> = new Set(['expect', 'proxy-connection', 'set-cookie', 'transfer-encoding']);

export interface SimpleHead {
  readonly kind: 'publish' | 'upgrade';
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly rawHeaders: string[];
  /** Where the body begins. */
  readonly length: number;
}

/** Null unless the bytes begin with the whole head of a simple request. */
export function readSimpleHead(bytes: Buffer): SimpleHead | null {
  const length = bytes.indexOf(END_OF_HEAD) + END_OF_HEAD.length;
  if (length < END_OF_HEAD.length || length > HEAD_BYTES_MAX) return null;
  const text = bytes.toString('latin1', 0, length);
  const requestLine = REQUEST_LINE.exec(text);
  if (requestLine === null) return null;
  const headers: IncomingHttpHeaders = {};
  const rawHeaders: string[] = [];
  HEADER_LINE.lastIndex = requestLine[0].length;
  for (let line = HEADER_LINE.exec(text); line?.[1] !== undefined; line = HEADER_LINE.exec(text)) {
    const name = line[1].toLowerCase();
    if (headers[name] !== undefined || SPECIAL_HEADERS.has(name)) return null;
    headers[name] = line[2]!;
    rawHeaders.push(line[1], line[2]!);
    if (rawHeaders.length > 2 * HEADERS_MAX) return null;
  }
  // `lastIndex` is 0 after a line that does not match
  if (HEADER_LINE.lastIndex === 0 || headers.host === undefined) return null;
  const { 1: publishUrl, 2: upgradeUrl } = requestLine;
  if (publishUrl !== undefined)
    return isPublish(headers) ? { kind: 'publish', url: publishUrl, headers, rawHeaders, length } : null;
  return isUpgrade(headers) ? { kind: 'upgrade', url: upgradeUrl!, headers, rawHeaders, length } : null;
}

/** A simple publish has a body of a known length, and its connection stays open. */
function isPublish({ connection, upgrade, 'content-length': length = '' }: IncomingHttpHeaders): boolean {
  const staysOpen = connection === undefined || connection.toLowerCase() === 'keep-alive';
  return staysOpen && upgrade === undefined && /^[1-9]\d{0,8}$/.test(length);
}

function isUpgrade({ connection = '', upgrade, 'content-length': length }: IncomingHttpHeaders): boolean {
  return upgrade === 'websocket' && length === undefined && /^(?:keep-alive, )?upgrade$/i.test(connection);
}

/** The request that `node:http` would pass to its `upgrade` event. */
export function upgradeRequestOf({ url, headers, rawHeaders }: SimpleHead, socket: Socket): IncomingMessage {
  const request = new IncomingMessage(socket) as IncomingMessage & { upgrade: boolean };
  request.method = 'GET';
  request.url = url;
  request.httpVersion = '1.1';
  request.httpVersionMajor = 1;
  request.httpVersionMinor = 1;
  request.headers = headers;
  request.rawHeaders = rawHeaders;
  request.upgrade = true;
  request.complete = true;
  request.push(null);
  return request;
}

/** The same text as `node:http` would send. `idleMs` is how long the connection stays open, unless this answer closes it. */
export function publishAnswer(answer: string | HalodError, idleMs: number | 'close'): string {
  const { head, json } =
    answer instanceof HalodError ? errorAnswerOf(answer) : { head: headOf(200, jsonHeaders(answer)), json: answer };
  const connection = idleMs === 'close' ? 'close' : `keep-alive\r\nKeep-Alive: timeout=${Math.floor(idleMs / 1_000)}`;
  return `${head}Date: ${date()}\r\nConnection: ${connection}\r\n\r\n${json}`;
}

/** An overloaded node answers most requests with the same error, so the last one is kept. */
let lastError: { readonly error: HalodError; readonly head: string; readonly json: string } | undefined;

function errorAnswerOf(error: HalodError): { readonly head: string; readonly json: string } {
  if (lastError?.error === error) return lastError;
  const json = errorJson(error);
  lastError = { error, head: headOf(error.status, { ...errorHeaders(error), ...jsonHeaders(json) }), json };
  return lastError;
}

function headOf(status: number, headers: Readonly<Record<string, string | number>>): string {
  let head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`;
  for (const name in headers) head += `${name}: ${headers[name]}\r\n`;
  return head;
}

let lastDate = { second: 0, text: '' };

function date(): string {
  const second = Math.floor(Date.now() / 1_000);
  if (second !== lastDate.second) lastDate = { second, text: new Date(second * 1_000).toUTCString() };
  return lastDate.text;
}
