/**
 * New connections wait here before the first step that is expensive: the TLS handshake, or else the upgrade to a WebSocket.
 *
 * They must not wait in the kernel, whose backlog serves the oldest first, shows no departures, and has health checks at its end.
 * Node.js accepts only one connection in each turn of the event loop. So while connections keep coming, turns only accept them.
 * The waiting ones are then served in batches, which also costs much less than one step for one client in each turn.
 */
import type { Duplex } from 'node:stream';
import { type Waiter, WaitingLine } from '../../../core/clients/session/waiting-line.js';

/** A batch is served after this many arrivals in a row, even if more connections are coming. */
const ARRIVALS_PER_BATCH_MAX = 128;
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
  #arrivalsSinceBatch = 0;
  /** Null while no connection waits. */
  #cpuMsBeforeTurn: number | null = null;

  constructor(onArrival: () => void) {
    this.#onArrival = onArrival;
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
    this.#arrivalsSinceBatch += this.#arrived.length;
    if (this.#arrived.length > 0 && this.#arrivalsSinceBatch < ARRIVALS_PER_BATCH_MAX) this.#endTurn();
    else this.#serveNext();
  };

  #serveNext(): void {
    const newcomer = this.line.take(performance.now());
    if (newcomer === undefined) return this.#endBatch();
    newcomer.socket.off('end', newcomer.onGone).off('close', newcomer.onGone);
    // a socket that was closed in this turn has not emitted `close` yet
    if (!newcomer.socket.destroyed) newcomer.serve();
    // Node.js computes the handshake in a tick, whose time must count too
    process.nextTick(this.#onServed);
  }

  readonly #onServed = (): void => {
    this.line.onServed(performance.now());
    if (cpuMs() - this.#cpuMsBeforeTurn! < TURN_CPU_MS) this.#serveNext();
    else this.#endBatch();
  };

  #endBatch(): void {
    this.#arrivalsSinceBatch = 0;
    this.#endTurn();
  }

  #endTurn(): void {
    const now = performance.now();
    for (const newcomer of this.#arrived) if (!newcomer.socket.destroyed) this.line.add(newcomer, newcomer, now);
    this.#arrived = [];
    this.#cpuMsBeforeTurn = this.line.size === 0 ? null : cpuMs();
    if (this.line.size > 0) setImmediate(this.#onTurn);
  }
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
