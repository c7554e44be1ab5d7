/**
 * All use of private parts of the package ws, which are the fields of its parser. An app may install any later version of
 * ws, so they are tried out when this module loads. If they fail, a node uses only the public API, and warns.
 */
import type { Socket } from 'node:net';
import type { Duplex, Writable } from 'node:stream';
import * as wsPackage from 'ws';
import { WebSocket } from 'ws';
import { LIMITS } from '../../../base/limits.js';
import { BINARY_FRAME, binaryPayloadAt } from './frame-head.js';

interface InputWatcher {
  /** A read has left bytes that ws cannot pass on yet. */
  onUnreadInput(): void;
}

const WATCHER = Symbol('watcher');
/** About the memory of a buffer besides its content. */
const PIECE_BYTES = 400;

interface Receiver extends Pick<Writable, 'writable' | 'on'> {
  _maxPayload: number;
  /** While true, ws continues with the next frame in its buffer. */
  _loop: boolean;
  /** Bytes in the buffer of ws, and of the fragments of a message before them. */
  readonly _bufferedBytes: number;
  readonly _messageLength: number;
  /** Both are 0 between two messages. */
  readonly _state: number;
  readonly _fragmented: number;
  /** The pieces of those bytes. They only refine a count, so they need not exist. */
  readonly _buffers?: readonly Buffer[];
  readonly _fragments?: readonly Buffer[];
  write(bytes: Buffer): boolean;
  [WATCHER]?: InputWatcher;
}

const NO_BYTES = Buffer.alloc(0);
const FIRST_FRAGMENT = 0x02;
const LAST_FRAGMENT = 0x80;

/** Whether ws works as halod expects. Only then are its private parts used, and frames written directly to the socket. */
export const bypassesWs = parserWorksAsExpected();

/** Checks the effect of each field on a parser without a connection, because a field may keep its name but lose its meaning. */
function parserWorksAsExpected(): boolean {
  try {
    // `null` as the address creates a WebSocket that does not connect
    if (!('_receiver' in new WebSocket(null as never, undefined, {}))) return false;
    const { Receiver } = wsPackage as unknown as { Receiver: new (options: object) => Receiver };
    const receiver = new Receiver({ maxPayload: 1 });
    let messages = 0;
    receiver.on('error', () => undefined);
    receiver.on('message', () => {
      messages++;
      receiver._loop = false;
    });
    receiver._maxPayload = 2;
    const steps = [
      // the first message needs the raised limit, and stops the parser
      { input: [BINARY_FRAME, 2, 0, 0, FIRST_FRAGMENT, 1, 0], messages: 1, unread: 3, isIdle: false },
      { input: [], messages: 1, unread: 1, isIdle: false },
      { input: [LAST_FRAGMENT, 0], messages: 2, unread: 0, isIdle: true },
      { input: [BINARY_FRAME, 1], messages: 2, unread: 0, isIdle: false },
    ];
    return steps.every((step) => {
      receiver.write(Buffer.from(step.input));
      return messages === step.messages && unreadBytesOf(receiver) === step.unread && isIdle(receiver) === step.isIdle;
    });
  } catch {
    return false;
  }
}

function receiverOf(ws: WebSocket): Receiver | null {
  return bypassesWs ? (ws as unknown as { readonly _receiver: Receiver | null })._receiver : null;
}

function unreadBytesOf(receiver: Receiver): number {
  return receiver._bufferedBytes + receiver._messageLength;
}

/** Whether the next byte that arrives begins a message. */
function isIdle(receiver: Receiver): boolean {
  return receiver._state === 0 && receiver._fragmented === 0 && receiver._bufferedBytes === 0;
}

/** A property costs less memory for each connection than an entry in a `WeakMap`. */
const SOCKET = Symbol('socket');

interface WithSocket extends WebSocket {
  [SOCKET]?: Socket;
}

/** Must be called for each WebSocket, with the socket of its upgrade. */
export function rememberSocket(ws: WithSocket, socket: Duplex): void {
  ws[SOCKET] = socket as Socket;
}

export function socketOf(ws: WithSocket): Socket | null {
  return ws.readyState === WebSocket.OPEN ? (ws[SOCKET] ?? null) : null;
}

/**
 * Sets the maximum message size from now on. ws only supports this when the connection is created, so this sets an internal
 * field. Without that field, the connection keeps the limit that it was created with.
 */
export function limitPayload(ws: WebSocket, bytes: number): void {
  const receiver = receiverOf(ws);
  if (receiver !== null) receiver._maxPayload = bytes;
}

/** The maximum message size that applies now; undefined if ws does not show it. */
export function payloadLimitOf(ws: WebSocket): number | undefined {
  return receiverOf(ws)?._maxPayload;
}

/** The maximum message size during the handshake between nodes. It is only small if it can be raised later. */
export const NEW_LINK_PAYLOAD_MAX = bypassesWs ? LIMITS.handshakeBytesMax : LIMITS.peerFrameBytesMax;

/**
 * Stops the parser of ws after the current frame, until `parseRest`. Otherwise it could turn the rest of its buffer into
 * thousands of small frames, which take ten times the memory, and other clients would have to wait meanwhile.
 */
export function stopParsing(ws: WebSocket): void {
  const receiver = receiverOf(ws);
  if (receiver?._loop === true) receiver._loop = false;
}

export function parseRest(ws: WebSocket): void {
  const receiver = receiverOf(ws);
  // any write restarts the parser
  if (receiver?.writable === true && unreadInputBytes(ws) > 0) receiver.write(NO_BYTES);
}

/**
 * From now on `onMessage` gets the binary messages that arrive in one piece (see `binaryPayloadAt`), without the parser of ws, which
 * would take a twentieth of the time that nodes spend on a single message. ws emits all others, in their order. The connection must
 * accept messages of 64 KiB. `isMasked`: this side is the listener.
 */
export function readWholeMessages(ws: WebSocket, isMasked: boolean, onMessage: (payload: Buffer) => void): void {
  const receiver = receiverOf(ws);
  if (receiver === null) return;
  const parse = receiver.write.bind(receiver);
  receiver.write = (chunk) => {
    let at = 0;
    while (isIdle(receiver) && receiver.writable) {
      const payload = binaryPayloadAt(chunk, at, isMasked);
      if (payload === null) break;
      at = payload.byteOffset - chunk.byteOffset + payload.length;
      onMessage(payload);
      if (at === chunk.length) return true;
    }
    return parse(chunk.subarray(at));
  };
}

/**
 * Bytes that a client has sent and ws has not passed on: of an incomplete message, or of frames that wait during a pause. 0 once
 * the connection has ended, because ws will never pass them on.
 */
export function unreadInputBytes(ws: WebSocket): number {
  const receiver = ws.readyState === WebSocket.CLOSED ? null : receiverOf(ws);
  return receiver === null ? 0 : unreadBytesOf(receiver);
}

/** The memory that those bytes take. They may have come one by one, and a fragment keeps the whole read that it came in. */
export function unreadInputMemory(ws: WebSocket): number {
  if (unreadInputBytes(ws) === 0) return 0;
  const { _bufferedBytes, _buffers = [], _fragments = [] } = receiverOf(ws)!;
  let bytes = _bufferedBytes + PIECE_BYTES * (_buffers.length + _fragments.length);
  for (const read of new Set(_fragments.map(({ buffer }) => buffer))) bytes += read.byteLength;
  return bytes;
}

export function watchUnreadInput(ws: WebSocket, watcher: InputWatcher): void {
  const receiver = receiverOf(ws);
  if (receiver === null) return;
  receiver[WATCHER] = watcher;
  receiver.write = writeAndReport;
}

/** One function for all connections, because a closure for each would cost memory. */
function writeAndReport(this: Receiver, chunk: Buffer): boolean {
  const hasRoom = (Object.getPrototypeOf(this) as Receiver).write.call(this, chunk);
  if (unreadBytesOf(this) > 0) this[WATCHER]!.onUnreadInput();
  return hasRoom;
}
