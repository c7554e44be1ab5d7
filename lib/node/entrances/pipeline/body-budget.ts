/**
 * Limits the memory for large HTTP bodies. A request reserves its length before its body is read. Until there is room, the body
 * stays in the buffers of the network. A slow sender soon loses its reservation, and what it has sent counts towards
 * `--client-memory` instead, so it cannot keep others waiting. A small body counts there from the start, until it is complete.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import type { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { type Intake, refusalDelayMs } from '../../access/limits/intake.js';
import { RequestQueue } from '../../access/limits/request-queue.js';
import type { ClientBacklog, ClientBacklogs } from '../connections/backlog.js';
import { sendErrorUnread } from '../http/respond.js';

/** One read from a socket. A body up to this size usually arrives with its headers, so making it wait would save no memory. */
export const SMALL_BODY_BYTES = 64 * 1024;
/**
 * A reservation expires after this many timer checks. Counting checks instead of time keeps a busy node from blaming
 * the sender for its own delays.
 */
const RESERVATION = { checks: 10, checkMs: 25 } as const;
/** The most requests that may wait, since each keeps the first chunk of its body in memory. */
const WAITING_MAX = 1_024;
const OVERDUE_CHECK_MS = 20;
/**
 * Reading and discarding a refused body keeps its connection usable, but takes time away from storing messages.
 * Discarding is therefore limited to `bytesPerMs`, with a burst of `burstMs` at that rate. Above the limit, and for up
 * to `pauseMs` afterwards, connections are closed without reading the body.
 */
const DISCARD = { bytesPerMs: 4 * 1024, burstMs: 4_000, pauseMs: 1_000 } as const;

interface WaitingBody {
  readonly bytes: number;
  decide(isReserved: boolean): void;
}

export interface BodyBudgetPorts {
  readonly backlog: Pick<ClientBacklogs, 'update' | 'delete'>;
  readonly intake: Pick<Intake, 'refusal'>;
  now(): number;
}

export class BodyBudget {
  readonly #ports: BodyBudgetPorts;
  readonly #chunkedBytes: number;
  readonly #waiting = new RequestQueue<WaitingBody>();
  /** The reserved bytes. They can exceed the limit when slow bodies finish after losing their reservations. New bodies then wait. */
  #bytes = 0;
  /** The time at which all bodies refused so far would have been read at `DISCARD.bytesPerMs`. */
  #discardedAt = 0;
  #refusalTimer: NodeJS.Timeout | null = null;

  /** `chunkedBytes` are reserved for a body whose length is not announced. */
  constructor(ports: BodyBudgetPorts, chunkedBytes = LIMITS.clientFrameBytesMax) {
    this.#chunkedBytes = chunkedBytes;
    this.#ports = ports;
  }

  /**
   * Waits for room, and then calls `handle`, which must read the body. The reservation lasts until the body is read
   * (`read`), or until `handle` has finished (`handled`).
   * @throws HalodError `overloaded`
   */
  run<T>(response: ServerResponse, until: 'read' | 'handled', handle: () => T | Promise<T>): T | Promise<T> {
    const request = response.req;
    const { 'content-length': length = 0, 'transfer-encoding': encoding } = request.headers;
    const bytes = encoding === undefined ? Number(length) : this.#chunkedBytes;
    // `handle` refuses a body that is too large without reading it
    if (request.complete || bytes === 0 || bytes > LIMITS.bodiesBytesMax) return handle();
    if (bytes > SMALL_BODY_BYTES) return this.#runLarge(response, bytes, until, handle);
    return this.#runSmall(request, bytes, handle);
  }

  async #runSmall<T>(request: IncomingMessage, bytes: number, handle: () => T | Promise<T>): Promise<T> {
    const { backlog } = this.#ports;
    const body: ClientBacklog = {
      get waitingBytes() {
        return request.complete ? 0 : bytes;
      },
      terminate: () => void request.socket.destroy(),
    };
    backlog.update(body);
    try {
      return await handle();
    } finally {
      backlog.delete(body);
    }
  }

  async #runLarge<T>(
    response: ServerResponse,
    bytes: number,
    until: 'read' | 'handled',
    handle: () => T | Promise<T>,
  ): Promise<T> {
    const { backlog, intake } = this.#ports;
    const request = response.req;
    const arrivedAt = this.#ports.now();
    if (!(await this.#reserve(bytes))) return this.#refuse(response, bytes, arrivedAt);
    let counted = bytes;
    const count = (newBytes: number): void => {
      this.#bytes += newBytes - counted;
      counted = newBytes;
      this.#admitWaiting();
    };
    const arrived = arrivedPartOf(request, bytes);
    let checks = 0;
    const slowTimer = setInterval(() => {
      if (++checks < RESERVATION.checks) return;
      count(0);
      backlog.update(arrived);
    }, RESERVATION.checkMs).unref();
    const endReading = (keptBytes: number): void => {
      clearInterval(slowTimer);
      backlog.delete(arrived);
      count(keptBytes);
    };
    const onEnd = (): void => endReading(until === 'read' ? 0 : arrived.waitingBytes);
    request.on('end', onEnd);
    try {
      // the sender has given up while it waited
      if (request.destroyed) throw intake.refusal();
      return await handle();
    } finally {
      request.off('end', onEnd);
      endReading(0);
    }
  }

  async #refuse(response: ServerResponse, bytes: number, arrivedAt: number): Promise<never> {
    const error = this.#ports.intake.refusal();
    await delay(refusalDelayMs(error, this.#ports.now() - arrivedAt));
    const mayDiscard = this.#mayDiscard;
    this.#countRefused(bytes);
    if (mayDiscard) await discardBody(response.req);
    else await sendErrorUnread(response, error);
    throw error;
  }

  /**
   * Refuses a large body if `run` would do so without waiting for room and without reading it, and returns the error.
   * Returns null if the request has to go to `run`.
   */
  tryRefuseUnread(bytes: number): HalodError | null {
    if (this.#mayWait || this.#mayDiscard) return null;
    this.#countRefused(bytes);
    return this.#ports.intake.refusal();
  }

  get #mayWait(): boolean {
    return !this.#waiting.isFull && this.#waiting.length < WAITING_MAX;
  }

  get #mayDiscard(): boolean {
    return this.#discardedAt - this.#ports.now() <= DISCARD.burstMs;
  }

  #countRefused(bytes: number): void {
    const now = this.#ports.now();
    const behindMs = Math.max(0, this.#discardedAt - now);
    this.#discardedAt = now + Math.min(behindMs + bytes / DISCARD.bytesPerMs, DISCARD.burstMs + DISCARD.pauseMs);
  }

  #reserve(bytes: number): Promise<boolean> {
    return new Promise((decide) => {
      if (!this.#mayWait) return decide(false);
      this.#waiting.add({ bytes, decide }, this.#ports.now());
      this.#admitWaiting();
    });
  }

  #admitWaiting(): void {
    for (const body of this.#waiting) {
      if (this.#bytes + body.bytes > LIMITS.bodiesBytesMax) break;
      this.#waiting.deleteServed(body);
      this.#bytes += body.bytes;
      body.decide(true);
    }
    if (this.#waiting.length > 0) this.#refusalTimer ??= setTimeout(this.#refuseOverdue, OVERDUE_CHECK_MS);
  }

  readonly #refuseOverdue = (): void => {
    this.#refusalTimer = null;
    for (const body of this.#waiting.takeRefused(this.#ports.now())) body.decide(false);
    this.#admitWaiting();
  };
}

/** Tracks how much of the body has arrived. Call it before the body is read. */
function arrivedPartOf(request: IncomingMessage, reservedBytes: number): ClientBacklog {
  const { socket } = request;
  const bodyStart = socket.bytesRead - socket.readableLength - request.readableLength;
  return {
    get waitingBytes() {
      // a stream that is not a real socket does not count its bytes
      return Number.isNaN(bodyStart) ? reservedBytes : socket.bytesRead - bodyStart;
    },
    terminate: () => void socket.destroy(),
  };
}

/** Many clients only read an answer once they have sent the whole body, and closing the connection would give them EPIPE instead. */
function discardBody(request: IncomingMessage): Promise<void> {
  return new Promise((resolve) => {
    if (request.destroyed) return resolve();
    let bytes = 0;
    request.on('end', resolve).on('close', resolve);
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > LIMITS.bodiesBytesMax) resolve();
    });
  });
}
