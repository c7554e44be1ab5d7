/**
 * Drops the connections whose callers have hung up while they waited in the kernel's accept queue. Node.js accepts one
 * connection per turn, so at a busy node that wait can take many seconds, although the node never stalls. The caller
 * may have repeated its write at another node meanwhile, and the old attempt would undo what has happened since.
 *
 * A request's true age is unknown, so callers that still wait are served. Apps that never wait for an answer are served
 * too, unless the queue is congested.
 */
import type { Socket } from 'node:net';
import { TIMEOUTS } from '../../base/timeouts.js';
import { SMALL_BODY_BYTES } from '../limits/body-budget.js';
import { joined } from './request.js';
import { destroy } from './respond.js';

/** One turn accepts a connection, the next reads its request, and the third reads its end. */
const TURNS_TO_SEE_END = 3;

interface HeldConnection {
  readonly untilTurn: number;
  release(): void;
}

export class AcceptQueue {
  readonly #serve: (socket: Socket) => void;
  readonly #held = new Set<HeldConnection>();
  /** Since when every turn has accepted a connection; null if the kernel's queue was empty in the last turn. */
  #busySince: number | null = null;
  #hasAccepted = false;
  #turn = 0;
  /** Invariant: true while `#busySince` is set, or a connection is held. */
  #isScheduled = false;

  constructor(serve: (socket: Socket) => void) {
    this.#serve = serve;
  }

  onAccepted(socket: Socket, now: number): void {
    this.#hasAccepted = true;
    this.#busySince ??= now;
    if (!this.#isScheduled) setImmediate(this.#onTurnEnded);
    this.#isScheduled = true;
    // a client waits at least this long before it gives up on a node
    if (now - this.#busySince < TIMEOUTS.suspectMs) this.#serve(socket);
    else this.#hold(socket);
  }

  releaseAll(): void {
    for (const { release } of this.#held) release();
  }

  #hold(socket: Socket): void {
    const chunks: Buffer[] = [];
    const onData = (chunk: Buffer): void => {
      chunks.push(chunk);
      // the rest of a large body may only be read within the budget of body-budget.ts
      if (socket.bytesRead >= SMALL_BODY_BYTES) release();
    };
    const onEnd = (): void => void socket.destroy();
    const release = (): void => {
      this.#held.delete(held);
      if (socket.destroyed) return;
      socket.off('data', onData).off('end', onEnd).off('error', destroy);
      this.#serve(socket);
      if (chunks.length > 0) socket.unshift(joined(chunks));
    };
    const held = { untilTurn: this.#turn + TURNS_TO_SEE_END, release };
    this.#held.add(held);
    socket.on('data', onData).on('end', onEnd).on('error', destroy);
  }

  readonly #onTurnEnded = (): void => {
    this.#turn++;
    for (const { untilTurn, release } of this.#held) if (this.#turn >= untilTurn) release();
    if (!this.#hasAccepted) this.#busySince = null;
    this.#isScheduled = this.#hasAccepted || this.#held.size > 0;
    this.#hasAccepted = false;
    if (this.#isScheduled) setImmediate(this.#onTurnEnded);
  };
}
