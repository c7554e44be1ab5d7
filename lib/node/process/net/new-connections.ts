/**
 * New connections wait here before the first step that is expensive: the TLS handshake, or else the upgrade to a WebSocket.
 *
 * They are served in batches, between the runs of turns that only accept connections. A batch also costs much less than one step
 * for one client in each turn.
 */
import type { Duplex } from 'node:stream';
import { type Waiter, WaitingLine } from '../../../core/clients/session/waiting-line.js';
import { monotonicNow } from '../monotonic-clock.js';
import { AcceptRun, cpuMs } from './accept-run.js';

/**
 * A batch ends when its turn has used this much CPU time, but serves at least one connection. The turn includes the later steps of
 * earlier batches, so the node begins no more connections than it can complete. By the clock, a quota would end most batches early.
 */
const TURN_CPU_MS = 12;

interface Newcomer extends Waiter {
  readonly socket: Duplex;
  readonly serve: () => void;
  readonly onGone: () => void;
}

export class NewConnections {
  readonly line = new WaitingLine<Newcomer>();
  readonly #onArrival: () => void;
  /** Arrivals of this turn. They join the line at its end, so that the next turn can read whether their clients have left. */
  #arrived: Newcomer[] = [];
  readonly #acceptRun = new AcceptRun(monotonicNow);
  /** Null while no connection waits. */
  #cpuMsBeforeTurn: number | null = null;

  constructor(onArrival: () => void) {
    this.#onArrival = onArrival;
  }

  onConnectionAccepted(): void {
    this.#acceptRun.onAccepted();
  }

  /** Calls `serve` in a later turn, unless the client has closed the connection by then. `serve` must not throw. */
  add(socket: Duplex, { source, isUrgent }: Waiter, serve: () => void): void {
    const onGone = (): void => {
      this.line.delete(newcomer);
      socket.destroy();
    };
    const newcomer = { socket, source, isUrgent, serve, onGone };
    socket.on('end', onGone).on('close', onGone);
    this.#arrived.push(newcomer);
    this.#onArrival();
    if (this.#cpuMsBeforeTurn !== null) return;
    this.#cpuMsBeforeTurn = cpuMs();
    setImmediate(this.#onTurn);
  }

  readonly #onTurn = (): void => {
    if (this.#acceptRun.goesOn()) this.#endTurn();
    else this.#serveNext();
  };

  #serveNext(): void {
    const newcomer = this.line.take(monotonicNow());
    if (newcomer === undefined) return this.#endTurn();
    newcomer.socket.off('end', newcomer.onGone).off('close', newcomer.onGone);
    // a socket that was closed in this turn has not emitted `close` yet
    if (!newcomer.socket.destroyed) newcomer.serve();
    // Node.js computes the handshake in a tick, whose time must count too
    process.nextTick(this.#onServed);
  }

  readonly #onServed = (): void => {
    this.line.onServed(monotonicNow());
    if (cpuMs() - this.#cpuMsBeforeTurn! < TURN_CPU_MS) this.#serveNext();
    else this.#endTurn();
  };

  #endTurn(): void {
    const now = monotonicNow();
    for (const newcomer of this.#arrived) if (!newcomer.socket.destroyed) this.line.add(newcomer, newcomer, now);
    this.#arrived = [];
    this.#cpuMsBeforeTurn = this.line.size === 0 ? null : cpuMs();
    if (this.line.size > 0) setImmediate(this.#onTurn);
  }
}
