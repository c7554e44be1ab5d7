/**
 * Limits the requests that a client sends on one connection without waiting for answers, because each waits in memory. Node.js
 * also parses a whole chunk without a pause: 64 KiB may hold 2,500 requests, which block the event loop for 200 ms.
 */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { LIMITS } from '../../../base/limits.js';

/** How long a refused connection stays open, so that its client does not immediately open the next one. */
const REFUSED_CLOSE_DELAY_MS = 1_000;

/** A socket with the HTTP parser that Node attaches to it, which is internal to Node. */
interface ParsedSocket {
  readonly parser?: { onIncoming?: unknown } | null;
}

/** Replaces the parser's callback for a request. 2 is the result for an upgrade, after which Node parses no more of the input. */
const stopParsing = (): number => 2;

/** The limit after `allowLongPipeline`, for an app whose requests are handled one at a time and so wait cheaply. */
const APP_REQUESTS_MAX = 1_024;
const appSockets = new WeakSet<Socket>();

export function allowLongPipeline(socket: Socket): void {
  appSockets.add(socket);
}

export class Pipelining {
  /** The number of requests that wait behind another one, by connection. */
  readonly #waiting = new WeakMap<Socket, number>();

  /** Returns false, and closes the connection after a while, if too many of its requests are unanswered. */
  admits(response: ServerResponse): boolean {
    // only the first unanswered response has the socket; the others wait behind it
    if (response.socket !== null) return true;
    const { socket } = response.req;
    const waiting = (this.#waiting.get(socket) ?? 0) + 1;
    this.#waiting.set(socket, waiting);
    if (waiting > (appSockets.has(socket) ? APP_REQUESTS_MAX : LIMITS.requestsUnanswered)) {
      refuse(socket);
      return false;
    }
    response.on('close', () => this.#waiting.set(socket, this.#waiting.get(socket)! - 1));
    return true;
  }
}

function refuse(socket: Socket): void {
  const { parser } = socket as ParsedSocket;
  if (typeof parser?.onIncoming !== 'function') return void socket.destroy();
  parser.onIncoming = stopParsing;
  socket.pause();
  setTimeout(() => socket.destroy(), REFUSED_CLOSE_DELAY_MS).unref();
}
