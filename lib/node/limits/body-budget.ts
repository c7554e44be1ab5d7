/**
 * Limits the memory for large HTTP bodies. A request reserves its length before its body is read. Until there is room, the body
 * stays in the buffers of the network. A slow sender soon loses its reservation, and what it has sent counts towards
 * `--client-memory` instead, so it cannot keep others waiting.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { LIMITS } from '../../base/limits.js';
import { sendErrorUnread } from '../http/respond.js';
import type { ClientBacklog, ClientBacklogs } from '../transports/backlog.js';
import type { Intake } from './intake.js';

/** One read from a socket. A body up to this size usually arrives with its headers, so making it wait would save no memory. */
export const SMALL_BODY_BYTES = 64 * 1024;
/** A reservation lasts for a number of checks. Each takes a turn of the event loop, so a slow node does not take the sender for slow. */
const RESERVATION = { checks: 10, checkMs: 25 } as const;
/** Each waiting request keeps the first read of its body in memory. Further ones are refused at once. */
const WAITING_MAX = 1_024;
const OVERDUE_CHECK_MS = 20;
/**
 * Reading a refused body keeps its connection usable, but takes time from storing messages. While more than this rate is refused, and for
 * `pauseMs` afterwards, no body is read, and the connections are closed.
 */
const DISCARD = { bytesPerMs: 4 * 1024, burstMs: 4_000, pauseMs: 1_000 } as const;

interface WaitingBody {
  readonly bytes: number;
  readonly refuseAt: number;
  decide(isReserved: boolean): void;
}

export interface BodyBudgetPorts {
  readonly backlog: Pick<ClientBacklogs, 'update' | 'delete'>;
  readonly intake: Pick<Intake, 'refusal'>;
  now(): number;
}

export class BodyBudget {
  readonly #ports: BodyBudgetPorts;
  readonly #waiting = new Set<WaitingBody>();
  /** It exceeds the limit when slow bodies have arrived in full. No other body is then begun. */
  #bytes = 0;
  /** When the refused bodies so far would all have been read, at the rate of `DISCARD`. */
  #discardedAt = 0;
  #refusalTimer: NodeJS.Timeout | null = null;

  constructor(ports: BodyBudgetPorts) {
    this.#ports = ports;
  }

  /**
   * Calls `handle`, which reads the body, when there is room. The body counts until it is `read`, or until it is `handled`.
   * @throws HalodError `overloaded`
   */
  run<T>(response: ServerResponse, until: 'read' | 'handled', handle: () => T | Promise<T>): T | Promise<T> {
    const request = response.req;
    const { 'content-length': length = 0, 'transfer-encoding': encoding } = request.headers;
    const bytes = encoding === undefined ? Number(length) : LIMITS.clientFrameBytesMax;
    // `handle` refuses a body that is too large without reading it
    const needsRoom = bytes > SMALL_BODY_BYTES && bytes <= LIMITS.bodiesBytesMax && !request.complete;
    return needsRoom ? this.#runLarge(response, bytes, until, handle) : handle();
  }

  async #runLarge<T>(
    response: ServerResponse,
    bytes: number,
    until: 'read' | 'handled',
    handle: () => T | Promise<T>,
  ): Promise<T> {
    const { backlog, intake } = this.#ports;
    const request = response.req;
    if (!(await this.#reserve(bytes))) return this.#refuse(response, bytes);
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

  async #refuse(response: ServerResponse, bytes: number): Promise<never> {
    const error = this.#ports.intake.refusal();
    const now = this.#ports.now();
    const behindMs = Math.max(0, this.#discardedAt - now);
    this.#discardedAt = now + Math.min(behindMs + bytes / DISCARD.bytesPerMs, DISCARD.burstMs + DISCARD.pauseMs);
    if (behindMs > DISCARD.burstMs) await sendErrorUnread(response, error);
    else await discardBody(response.req);
    throw error;
  }

  #reserve(bytes: number): Promise<boolean> {
    return new Promise((decide) => {
      if (this.#waiting.size >= WAITING_MAX) return decide(false);
      this.#waiting.add({ bytes, refuseAt: this.#ports.now() + LIMITS.overloadWaitMs, decide });
      this.#admitWaiting();
    });
  }

  #admitWaiting(): void {
    for (const body of this.#waiting) {
      const hasRoom = this.#bytes + body.bytes <= LIMITS.bodiesBytesMax;
      if (!hasRoom && body.refuseAt > this.#ports.now()) break;
      this.#waiting.delete(body);
      if (hasRoom) this.#bytes += body.bytes;
      body.decide(hasRoom);
    }
    if (this.#waiting.size > 0) this.#refusalTimer ??= setTimeout(this.#refuseOverdue, OVERDUE_CHECK_MS);
  }

  readonly #refuseOverdue = (): void => {
    this.#refusalTimer = null;
    this.#admitWaiting();
  };
}

/** Call it before the body is read. */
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
