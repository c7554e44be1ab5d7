/**
 * The WebSocket of a client. It replaces the events of ws with method calls, because listeners would cost memory for each
 * idle connection, and a look-up for each message. While it is paused, it also keeps the frames that ws still emits.
 */
import { WebSocket } from 'ws';
import { parseRest, payloadLimitOf, stopParsing } from '../../process/net/ws-internals.js';
import type { Departures } from './departures.js';

const CLOSE_CODE_TOO_BIG = 1009;

export interface FrameReceiver {
  /** Set when anything arrives. */
  alive: boolean;
  /** Returns false if it paused the socket instead of handling the frame. It gets the same frame again after the pause. */
  receive(data: Buffer, isBinary: boolean): boolean;
  onPing(data: Buffer): void;
  /** The client has answered a ping whose content was this number. */
  onPong?(number: number): void;
  /** ws has received a frame that violates the WebSocket protocol or is too large, and closes with 1002, 1007 or 1009. */
  onProtocolError(error: Error): void;
  onEnd(): void;
}

export class ClientSocket extends WebSocket {
  connection: FrameReceiver | null = null;
  /** If it is set, the closing handshake is deferred to a slice. */
  departures: Departures | null = null;
  /** Frames that arrived during a pause: at most one, unless the parser of ws could not be stopped. */
  #pausedFrames: { readonly data: Buffer; readonly isBinary: boolean }[] | null = null;

  override emit(event: string | symbol, first?: unknown, second?: unknown): boolean {
    const { connection } = this;
    if (connection === null) return false;
    if (event === 'message') this.#receive(connection, first as Buffer, second as boolean);
    else if (event === 'pong') this.#onPong(connection, first as Buffer);
    else if (event === 'ping') connection.onPing(first as Buffer);
    else if (event === 'error') connection.onProtocolError(first as Error);
    else if (event === 'close') connection.onEnd();
    else return false;
    return true;
  }

  /** ws also calls it: to answer the client's close frame, and without a reason for a frame that is too large. */
  override close(code?: number, givenReason?: string | Buffer): void {
    const limit = code === CLOSE_CODE_TOO_BIG && givenReason === undefined ? payloadLimitOf(this) : undefined;
    const reason = limit === undefined ? givenReason : `the frame is larger than ${limit} bytes`;
    if (this.departures === null) super.close(code, reason);
    else this.departures.add(() => super.close(code, reason));
  }

  override pause(): void {
    super.pause();
    stopParsing(this);
  }

  override resume(): void {
    super.resume();
    const waiting = this.#pausedFrames ?? [];
    this.#pausedFrames = null;
    let next = 0;
    // each frame may cause another pause
    while (next < waiting.length && !this.isPaused) {
      const { data, isBinary } = waiting[next]!;
      if (this.connection?.receive(data, isBinary) !== false) next++;
    }
    if (next < waiting.length) this.#pausedFrames = waiting.slice(next);
    else if (!this.isPaused) parseRest(this);
  }

  #onPong(connection: FrameReceiver, content: Buffer): void {
    connection.alive = true;
    if (content.length > 0) connection.onPong?.(Number(content.toString('latin1')));
  }

  #receive(connection: FrameReceiver, data: Buffer, isBinary: boolean): void {
    if (!this.isPaused && connection.receive(data, isBinary)) return;
    this.#pausedFrames ??= [];
    this.#pausedFrames.push({ data, isBinary });
    stopParsing(this);
  }
}
