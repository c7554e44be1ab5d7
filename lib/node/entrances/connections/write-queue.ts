/**
 * Connections with something to send. They are flushed together at the end of the turn, up to a limit on the cost; the rest follow in
 * slices. One large room stays below that limit, because core/delivery/audience.ts spreads its readers over many turns. Many rooms may not.
 */

import { LIMITS } from '../../../base/limits.js';
import { Deque } from '../../../core/runtime/memory/deque.js';
import { COST, type Slices, type Work } from '../../../core/runtime/slices.js';
import type { Stats } from '../../process/stats.js';

/** The most that a turn spends on writes at its end. */
const BUDGET_PER_TURN = 500 * COST.send;
/**
 * Backpressure for messages that come faster than the slices write them. Each time this many frames or bytes are added
 * to deferred connections, the turn flushes one more of them. So a connection collects about this much at most.
 */
const DEFERRED_MAX = { frames: 64, bytes: 512 * 1024 } as const;

export interface Flushable {
  /** Only the queue sets it. */
  queuedFor: 'none' | 'this-turn' | 'slice';
  /** In the unit of `COST`. */
  readonly flushCost: number;
  /** Must not throw. */
  flush(): void;
}

export class WriteQueue {
  readonly stats: Stats;
  #thisTurn: Flushable[] = [];
  #costThisTurn = 0;
  /** May also hold connections that have been flushed since. */
  readonly #deferred = new Deque<Flushable>();
  /** How many deferred connections this turn has to flush. Each frame adds its fraction of `DEFERRED_MAX`. */
  #flushesOwed = 0;
  readonly #requestFlush: () => void;
  readonly #slices: () => Pick<Slices, 'add'>;
  #expectsFlush = false;
  #isSlicing = false;
  #clientBytesMax = LIMITS.clientQueueBytesMax;

  constructor(stats: Stats, requestFlush: () => void, slices: () => Pick<Slices, 'add'>) {
    this.stats = stats;
    this.#requestFlush = requestFlush;
    this.#slices = slices;
  }

  /** How much may be queued for one client. */
  get clientBytesMax(): number {
    return this.#clientBytesMax;
  }

  allowLargeMessages(): void {
    this.#clientBytesMax = LIMITS.largeQueueBytesMax;
  }

  /** Call it for each frame. */
  add(connection: Flushable, bytes: number): void {
    if (connection.queuedFor === 'this-turn') return;
    if (this.#costThisTurn < BUDGET_PER_TURN) {
      connection.queuedFor = 'this-turn';
      this.#costThisTurn += connection.flushCost;
      this.#thisTurn.push(connection);
      if (this.#thisTurn.length === 1 && !this.#expectsFlush) this.#requestFlush();
    } else if (connection.queuedFor === 'slice') {
      this.#flushesOwed += 1 / DEFERRED_MAX.frames + bytes / DEFERRED_MAX.bytes;
    } else {
      connection.queuedFor = 'slice';
      this.#deferred.push(connection);
      if (this.#isSlicing) return;
      this.#isSlicing = true;
      this.#slices().add(this.#flushInSlices());
    }
  }

  /** Call it when a `flush` is sure to follow, so that connections added until then do not request another one. */
  expectFlush(): void {
    this.#expectsFlush = true;
  }

  flush(): void {
    this.#expectsFlush = false;
    for (; this.#flushesOwed >= 1; this.#flushesOwed--) this.#flushOldest();
    const connections = this.#thisTurn;
    if (connections.length === 0) return;
    this.#thisTurn = [];
    this.#costThisTurn = 0;
    for (const connection of connections) {
      connection.queuedFor = 'none';
      connection.flush();
    }
  }

  *#flushInSlices(): Work {
    while (this.#deferred.length > 0) yield this.#flushOldest();
    this.#isSlicing = false;
  }

  /** Returns the cost. */
  #flushOldest(): number {
    const connection = this.#deferred.shift();
    if (connection?.queuedFor !== 'slice') return COST.check;
    connection.queuedFor = 'none';
    connection.flush();
    return connection.flushCost;
  }
}
