/**
 * Finds dead connections by pinging them. Connections are spread over as many buckets as a round of pings has seconds, so
 * that one timer is enough for all of them and the load is even.
 */

import { TIMEOUTS } from '../../../base/timeouts.js';
import { COST, type Slices, type Work } from '../../../core/runtime/slices.js';

export interface Pingable {
  /** Set when anything arrives, and cleared when a ping is sent. */
  alive: boolean;
  /** Set by the pinger. */
  pingBucket: number;
  ping(): void;
  /** Called every second, for the heartbeats by which clients notice a node that has stalled. */
  onTick?(): void;
  /** The client did not answer in time. */
  onPingTimeout(): void;
  /** The node is stopping. */
  shutDown(): void;
  /** Closes the connection at once, and ignores everything that arrives after that. */
  terminate(): void;
}

const TICK_MS = 1_000;
const BUCKETS = Math.round(TIMEOUTS.clientPingMs / TICK_MS);
const PONG_TIMEOUT_TICKS = Math.round(TIMEOUTS.clientPongMs / TICK_MS);
export const HEARTBEAT_TICKS = Math.floor(TIMEOUTS.heartbeatMs / TICK_MS);

export class Pinger {
  readonly #slices: () => Pick<Slices, 'start'>;
  readonly #buckets = Array.from({ length: BUCKETS }, () => new Set<Pingable>());
  readonly #timer: NodeJS.Timeout;
  #lastPingedBucket = 0;
  #bucketForNext = 0;

  constructor(slices: () => Pick<Slices, 'start'>) {
    this.#slices = slices;
    this.#timer = setInterval(() => this.tick(), TICK_MS).unref();
  }

  add(connection: Pingable): void {
    connection.pingBucket = this.#bucketForNext;
    this.#bucketForNext = (this.#bucketForNext + 1) % BUCKETS;
    this.#buckets[connection.pingBucket]!.add(connection);
  }

  delete(connection: Pingable): void {
    this.#buckets[connection.pingBucket]?.delete(connection);
  }

  tick(): void {
    this.#lastPingedBucket = (this.#lastPingedBucket + 1) % BUCKETS;
    for (const connection of this.#buckets[this.#lastPingedBucket]!) {
      connection.alive = false;
      connection.ping();
    }
    const dueToAnswer = this.#buckets[(this.#lastPingedBucket + BUCKETS - PONG_TIMEOUT_TICKS) % BUCKETS]!;
    const silent = [...dueToAnswer].filter(({ alive }) => !alive);
    if (silent.length > 0) this.#slices().start(timeOut(silent, dueToAnswer));
    if (this.#buckets.some(({ size }) => size > 0)) this.#slices().start(tickAll(this.#buckets));
  }

  /** Notifies all clients that the node is stopping, and closes their connections. */
  shutDown(): void {
    for (const bucket of this.#buckets) for (const connection of bucket) connection.shutDown();
  }

  /** Closes all connections without notice. */
  terminateAll(): void {
    for (const bucket of this.#buckets) for (const connection of bucket) connection.terminate();
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}

/** In slices, because a network that fails silences all its clients at once. */
function* timeOut(silent: readonly Pingable[], open: ReadonlySet<Pingable>): Work {
  for (const connection of silent) {
    if (!connection.alive && open.has(connection)) connection.onPingTimeout();
    yield COST.send;
  }
}

function* tickAll(buckets: readonly ReadonlySet<Pingable>[]): Work {
  for (const bucket of buckets) {
    for (const connection of bucket) connection.onTick?.();
    if (bucket.size > 0) yield bucket.size * COST.check;
  }
}
