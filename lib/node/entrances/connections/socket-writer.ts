/**
 * The write side of one connection. All frames of one turn of the event loop are sent in one write, because a write costs 8
 * to 10 µs, and one more frame in it only 0.2 µs. The queue has a limit: if a client reads too slowly, its connection is
 * closed.
 */
import type { Socket } from 'node:net';
import { LIMITS } from '../../../base/limits.js';
import { COST } from '../../../core/runtime/slices.js';
import { bufferOf, type ClientFrame } from './frames.js';
import type { Flushable, WriteQueue } from './write-queue.js';

/** Frames with more bytes in total are written one by one instead of being copied together. */
const JOIN_BYTES_MAX = 128 * 1024;

export abstract class SocketWriter implements Flushable {
  queuedFor: Flushable['queuedFor'] = 'none';
  readonly #queue: WriteQueue;
  /** The first frame since the last write, and the strings joined to it. */
  #first: ClientFrame | null = null;
  /** The first frame that could not be joined, and all after it. */
  #more: ClientFrame[] | null = null;
  #bytes = 0;
  /** The queue exceeded its limit between two writes. Further frames are dropped, and the connection will be closed. */
  #hasOverflowed = false;

  constructor(queue: WriteQueue) {
    this.#queue = queue;
  }

  /** null once the connection has ended. */
  protected abstract get socket(): Socket | null;
  /** Closes the connection of a client that reads too slowly. Called at most once, and never from inside `push`. */
  protected abstract closeSlow(): void;

  /** Bytes that were pushed and are not written yet. */
  protected get queuedBytes(): number {
    return this.#bytes;
  }

  /** True if so much data waits that messages with `keep: false` should be dropped, to leave room for the others. */
  get isBehind(): boolean {
    const waiting = this.socket?.writableLength ?? 0;
    return waiting > LIMITS.ephemeralQueueBytesMax || this.#bytes > this.#queue.clientBytesMax / 2;
  }

  get flushCost(): number {
    return COST.send;
  }

  get full(): boolean {
    return this.#hasOverflowed;
  }

  protected push(frame: ClientFrame): void {
    if (this.#hasOverflowed) return;
    this.#bytes += frame.length;
    if (this.#first === null) {
      this.#first = frame;
    } else if (this.#bytes > this.#queue.clientBytesMax) {
      this.#hasOverflowed = true;
      this.#bytes -= frame.length;
    } else if (this.#more !== null) {
      this.#more.push(frame);
    } else if (typeof frame === 'string' && typeof this.#first === 'string' && this.canJoinFrames) {
      this.#first += frame;
    } else {
      this.#more = [frame];
    }
    this.#queue.add(this, frame.length);
  }

  flush(): void {
    const first = this.#first;
    if (first === null) return;
    const more = this.#more;
    const bytes = this.#bytes;
    this.#first = null;
    this.#more = null;
    this.#bytes = 0;
    const socket = this.socket;
    if (socket === null) return;
    const waiting = socket.writableLength;
    // a client whose socket is empty is not slow, even if a single frame exceeds the limit
    const isSlow = waiting > 0 && waiting + bytes > this.#queue.clientBytesMax;
    if (!isSlow) this.#write(socket, first, more, bytes);
    if (!isSlow && !this.#hasOverflowed) return;
    // what was written so far still arrives, and the client resumes from there
    this.#queue.stats.closedSlow++;
    this.closeSlow();
  }

  #write(socket: Socket, first: ClientFrame, more: readonly ClientFrame[] | null, bytes: number): void {
    this.#queue.stats.bytesOut += bytes;
    if (more === null) this.write(socket, first);
    else if (bytes <= JOIN_BYTES_MAX && this.canJoinFrames)
      this.write(socket, Buffer.concat([bufferOf(first), ...more.map(bufferOf)], bytes));
    else {
      socket.cork();
      this.write(socket, first);
      for (const frame of more) this.write(socket, frame);
      socket.uncork();
    }
  }

  protected get canJoinFrames(): boolean {
    return true;
  }

  protected write(socket: Socket, frame: ClientFrame): void {
    // the encoding is ignored for a buffer
    socket.write(frame as string, 'latin1');
  }
}
