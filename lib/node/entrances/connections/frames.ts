/**
 * Encodes messages for sockets. All readers of a channel get an entry one after the other, so a cache of only the latest entry
 * is enough to encode each entry once per framing.
 */

import { CLOSE, type ErrorCode, type HalodError } from '../../../base/errors.js';
import { entryFields, messageJson, serverJson } from '../../../wire/client/codec-json.js';
import { entryMsgpack, serverMsgpack } from '../../../wire/client/codec-msgpack.js';
import { type Entry, positionAfter } from '../../../wire/entry/entry.js';
import type { ServerMessage } from '../../../wire/messages.js';
import {
  BINARY_FRAME,
  headBytes,
  LENGTH_16,
  LENGTH_64,
  PONG_FRAME,
  TEXT_FRAME,
  writeHead,
} from '../../process/net/frame-head.js';

/**
 * Bytes for a socket. Short ASCII stays a string, with one character for each byte. Node.js then needs no buffer to write it,
 * which saves a twelfth of the time, and joining several strings costs nothing.
 */
export type ClientFrame = Buffer | string;

/** Longer texts become a buffer, because a string is copied again for every socket. */
const STRING_FRAME_BYTES_MAX = 4 * 1024;

export type Framing = 'ws-json' | 'ws-msgpack' | 'sse' | 'ndjson';

const PING = 0x89;
/** An unmasked ping without content. */
export const PING_FRAME = Buffer.from([PING, 0]);

let cachedEntry: Entry | undefined;
let cachedFields = '';
let cachedPosition: string | undefined;
let cachedFrames = noFrames();

/** Has all its fields from the start, because V8 is slow to add a field under a computed name. */
function noFrames(): Record<Framing, ClientFrame | undefined> {
  return { 'ws-json': undefined, 'ws-msgpack': undefined, sse: undefined, ndjson: undefined };
}

/** The answer to a ping. It repeats the content of the ping, which has at most 125 bytes. */
export function pongFrame(content: Buffer): ClientFrame {
  return webSocketFrame(PONG_FRAME, content);
}

/** A ping whose content is the number. It is a string, so that it joins the frames before it. */
export function numberedPingFrame(number: number): ClientFrame {
  const digits = String(number);
  return String.fromCharCode(PING, digits.length) + digits;
}

export function isPing(frame: ClientFrame): boolean {
  return bufferOf(frame)[0] === PING;
}

export function isPong(frame: ClientFrame): boolean {
  return frame[0] === PONG_FRAME;
}

export function isBinaryFrame(frame: ClientFrame): boolean {
  return frame[0] === BINARY_FRAME;
}

/** `{"id":…,"channel":…,"data":…,"position":…,"time":…}` */
export function jsonOf(entry: Entry): string {
  return `{${fieldsOf(entry)}`;
}

/** The JSON of an entry without its opening brace, so that other fields can be put before it. */
function fieldsOf(entry: Entry): string {
  cacheEntry(entry);
  return cachedFields;
}

function cacheEntry(entry: Entry): void {
  if (entry === cachedEntry) return;
  cachedEntry = entry;
  cachedFields = entryFields(entry);
  cachedPosition = undefined;
  cachedFrames = noFrames();
}

/** The same string for all readers of the entry. */
export function positionOf(entry: Entry): string {
  cacheEntry(entry);
  cachedPosition ??= positionAfter(entry);
  return cachedPosition;
}

/** The frame for a reader of one channel. Streams of several channels build their own, with a position in all of them. */
export function frameOf(entry: Entry, framing: Framing): ClientFrame {
  const fields = fieldsOf(entry);
  cachedFrames[framing] ??= makeFrame(entry, fields, framing);
  return cachedFrames[framing];
}

function makeFrame(entry: Entry, fields: string, framing: Framing): ClientFrame {
  switch (framing) {
    case 'ws-json':
      return webSocketTextFrame(messageJson(fields));
    case 'ws-msgpack':
      return webSocketBinaryFrame(entryMsgpack(entry));
    case 'sse':
      return streamFrame(sseBlock('', positionOf(entry), `{${fields}`));
    case 'ndjson':
      return streamFrame(`{${fields}\n`);
  }
}

let sharedMessage: ServerMessage | undefined;
let sharedJson = '';
let sharedFrames: Partial<Record<Framing, ClientFrame>> = {};

/** Returns whether many clients get this same object, as with presence. If so, it replaces the cached message. */
function cacheIfShared(message: ServerMessage): boolean {
  if (message.type !== 'members' && message.type !== 'members-changed') return false;
  if (message !== sharedMessage) {
    sharedMessage = message;
    sharedJson = serverJson(message);
    sharedFrames = {};
  }
  return true;
}

export function jsonOfMessage(message: ServerMessage): string {
  return cacheIfShared(message) ? sharedJson : serverJson(message);
}

export function serverFrame(message: ServerMessage, framing: 'ws-json' | 'ws-msgpack'): ClientFrame {
  if (!cacheIfShared(message)) return encodeMessage(message, framing);
  sharedFrames[framing] ??= encodeMessage(message, framing);
  return sharedFrames[framing];
}

function encodeMessage(message: ServerMessage, framing: 'ws-json' | 'ws-msgpack'): ClientFrame {
  return framing === 'ws-json'
    ? webSocketTextFrame(jsonOfMessage(message))
    : webSocketBinaryFrame(serverMsgpack(message));
}

/** If `event` or `id` is '', the block has no such line. */
export function sseBlock(event: string, id: string, json: string): string {
  return `${event === '' ? '' : `event: ${event}\n`}${id === '' ? '' : `id: ${id}\n`}data: ${json}\n\n`;
}

/** A frame for SSE or NDJSON, which consists of the text alone. */
export function streamFrame(text: string): ClientFrame {
  return text.length <= STRING_FRAME_BYTES_MAX && Buffer.byteLength(text) === text.length ? text : Buffer.from(text);
}

export function bufferOf(frame: ClientFrame): Buffer {
  return typeof frame === 'string' ? Buffer.from(frame, 'latin1') : frame;
}

export function webSocketTextFrame(text: string): ClientFrame {
  const length = Buffer.byteLength(text);
  const isAscii = length === text.length;
  if (isAscii && length <= STRING_FRAME_BYTES_MAX) {
    if (length < LENGTH_16) return String.fromCharCode(TEXT_FRAME, length) + text;
    return String.fromCharCode(TEXT_FRAME, LENGTH_16, length >> 8, length & 0xff) + text;
  }
  const frame = Buffer.allocUnsafe(headBytes(length) + length);
  frame.write(text, writeHead(frame, TEXT_FRAME, length));
  return frame;
}

/** `start` must be ASCII. */
export function joinedTextFrame(start: string, rest: Buffer): Buffer {
  const length = start.length + rest.length;
  const frame = Buffer.allocUnsafe(headBytes(length) + length);
  const at = writeHead(frame, TEXT_FRAME, length);
  frame.set(rest, at + frame.write(start, at, 'latin1'));
  return frame;
}

export function webSocketBinaryFrame(payload: Uint8Array): Buffer {
  return webSocketFrame(BINARY_FRAME, payload);
}

function webSocketFrame(firstByte: number, payload: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(headBytes(payload.length) + payload.length);
  frame.set(payload, writeHead(frame, firstByte, payload.length));
  return frame;
}

const CLOSE_CODES: Partial<Record<ErrorCode, number>> = {
  unauthorized: CLOSE.unauthorized,
  forbidden: CLOSE.forbidden,
  'too-large': CLOSE.tooLarge,
  'too-many': CLOSE.tooMany,
  draining: CLOSE.draining,
  starting: CLOSE.draining,
  unavailable: CLOSE.draining,
  timeout: CLOSE.timeout,
  internal: CLOSE.internal,
};

export function closeCodeOf({ code, retry }: HalodError): number {
  return CLOSE_CODES[code] ?? (retry ? CLOSE.draining : CLOSE.badFrame);
}

/** Bytes that a close frame can hold besides its code. */
const REASON_BYTES_MAX = 123;

/** Cuts a text after as many whole characters as fit into a close frame, because ws throws if it is longer. */
export function closeReason(text: string): Buffer {
  const bytes = Buffer.alloc(REASON_BYTES_MAX);
  return bytes.subarray(0, new TextEncoder().encodeInto(text, bytes).written);
}

/** The payload of a frame from this module, to send it through ws. */
export function payloadOf(frame: ClientFrame): Buffer {
  const bytes = bufferOf(frame);
  if (bytes[1] === LENGTH_64) return bytes.subarray(10);
  return bytes.subarray(bytes[1] === LENGTH_16 ? 4 : 2);
}
