/**
 * All use of private parts of the package ws. They save time and memory, but a node also works with a version of ws that has
 * none of them.
 */
import type { Socket } from 'node:net';
import * as wsPackage from 'ws';
import { WebSocket } from 'ws';
import { LIMITS } from '../../../base/limits.js';
import { binaryPayloadAt } from './frame-head.js';

/** Whether frames can be written directly to the socket, which depends on internals of ws. */
export const bypassesWs = typeof (WebSocket.prototype as unknown as { setSocket?: unknown }).setSocket === 'function';

/** The fallback for a version of ws without the field `_socket`. It costs memory for each connection. */
const sockets = new WeakMap<WebSocket, Socket>();

/** Must be called for each WebSocket, with the socket of its upgrade. */
export function rememberSocket(ws: WebSocket, socket: Socket): void {
  if (!('_socket' in ws)) sockets.set(ws, socket);
}

export function socketOf(ws: WebSocket): Socket | null {
  if (ws.readyState !== WebSocket.OPEN) return null;
  return (ws as unknown as { _socket?: Socket | null })._socket ?? sockets.get(ws) ?? null;
}

interface Receiver {
  _maxPayload?: unknown;
  /** While true, ws continues with the next frame in its buffer. */
  _loop?: boolean;
  /** Bytes in the buffer of ws, and of the fragments of a message before them. */
  readonly _bufferedBytes?: number;
  readonly _messageLength?: number;
  /** Both are 0 between two messages. */
  readonly _state?: number;
  readonly _fragmented?: number;
  readonly writable?: boolean;
  write?(bytes: Buffer): boolean;
}

function receiverOf(ws: WebSocket): Receiver | null {
  return (ws as unknown as { readonly _receiver?: Receiver | null })._receiver ?? null;
}

/**
 * Sets the maximum message size from now on. ws only supports this when the connection is created, so this sets an internal
 * field. Without that field, the connection keeps the limit that it was created with.
 */
export function limitPayload(ws: WebSocket, bytes: number): void {
  const receiver = receiverOf(ws);
  if (typeof receiver?._maxPayload === 'number') receiver._maxPayload = bytes;
}

/** The maximum message size that applies now; undefined if ws does not show it. */
export function payloadLimitOf(ws: WebSocket): number | undefined {
  const bytes = receiverOf(ws)?._maxPayload;
  return typeof bytes === 'number' ? bytes : undefined;
}

/** Whether `limitPayload` has an effect. ws has no other way to ask for this before a connection exists. */
function canLimitPayload(): boolean {
  const { Receiver } = wsPackage as { Receiver?: new () => Receiver };
  try {
    // `null` as the address creates a WebSocket that does not connect
    return (
      '_receiver' in new WebSocket(null as never, undefined, {}) && typeof new Receiver!()._maxPayload === 'number'
    );
  } catch {
    return false;
  }
}

/** The maximum message size during the handshake between nodes. It is only small if it can be raised later. */
export const NEW_LINK_PAYLOAD_MAX = canLimitPayload() ? LIMITS.handshakeBytesMax : LIMITS.peerFrameBytesMax;

const NO_BYTES = Buffer.alloc(0);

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
  if (receiver?.writable === true && unreadInputBytes(ws) > 0) receiver.write?.(NO_BYTES);
}

/**
 * From now on `onMessage` gets the binary messages that arrive in one piece (see `binaryPayloadAt`), without the parser of ws, which
 * would take a twentieth of the time that nodes spend on a single message. ws emits all others, in their order. The connection must
 * accept messages of 64 KiB. `isMasked`: this side is the listener.
 */
export function readWholeMessages(ws: WebSocket, isMasked: boolean, onMessage: (payload: Buffer) => void): void {
  const receiver = receiverOf(ws);
  const parse = receiver?.write?.bind(receiver);
  if (receiver === null || parse === undefined) return;
  receiver.write = (chunk) => {
    let at = 0;
    while (receiver._state === 0 && receiver._fragmented === 0 && receiver._bufferedBytes === 0 && receiver.writable) {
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
  return receiver === null ? 0 : (receiver._bufferedBytes ?? 0) + (receiver._messageLength ?? 0);
}
