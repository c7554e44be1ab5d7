/**
 * Connections with something to send. They are flushed together at the end of the turn, up to a limit on the cost; the rest follow in
 * slices. One large room stays below that limit, because core/delivery/audience.ts spreads its readers over many turns. Many rooms may not.
 */
import { Deque } from '../../core/runtime/memory/deque.js';
import { COST, type Slices, type Work } from '../../core/runtime/slices.js';
import type { Stats } from '../stats.js';

/** The most that a turn spends on writes at its end. */
const BUDGET_PER_TURN = 500 * COST.send;
/**
 * Backpressure for messages that come faster than the slices write them. Each time this many frames or bytes are added
 * to deferred connections, the turn flushes one more of those connections. So about this much at most collects for
 * each.
 */
const DEFERRED_MAX = { frames: 64, bytes: 512 * 1024 } as const;

export interface Flushable {
  /** `now`: at the end of this turn. `later`: in a slice. Only the queue sets it. */
  flushes: 'never' | 'now' | 'later';
  /** In the unit of `Slices`. */
  readonly flushCost: number;
  /** Must not throw. */
  flush(): void;
}

export class WriteQueue {
  readonly stats: Stats;
  #thisTurn: Flushable[] = [];
  #costThisTurn = 0;
  /** May also hold connections that have been flushed since. */
  readonly #later = new Deque<Flushable>();
  /** The number of deferred connections that this turn has to flush, because of `DEFERRED_MAX`. */
  #owed = 0;
  readonly #requestFlush: () => void;
  readonly #slices: () => Pick<Slices, 'add'>;
  #expectsFlush = false;
  #isSlicing = false;

  constructor(stats: Stats, requestFlush: () => void, slices: () => Pick<Slices, 'add'>) {
    this.stats = stats;
    this.#requestFlush = requestFlush;
    this.#slices = slices;
  }

  /** Call it for each frame. */
  add(connection: Flushable, bytes: number): void {
    if (connection.flushes === 'now') return;
    if (this.#costThisTurn < BUDGET_PER_TURN) {
      connection.flushes = 'now';
      this.#costThisTurn += connection.flushCost;
      this.#thisTurn.push(connection);
      if (this.#thisTurn.length === 1 && !this.#expectsFlush) this.#requestFlush();
    } else if (connection.flushes === 'later') {
      this.#owed += 1 / DEFERRED_MAX.frames + bytes / DEFERRED_MAX.bytes;
    } else {
      connection.flushes = 'later';
      this.#later.push(connection);
      if (!this.#isSlicing) this.#beginSlices();
    }
  }

  /** Call it when a `flush` is sure to follow, so that connections added until then do not request another one. */
  expectFlush(): void {
    this.#expectsFlush = true;
  }

  flush(): void {
    this.#expectsFlush = false;
    for (; this.#owed >= 1; this.#owed--) this.#flushOldest();
    const connections = this.#thisTurn;
    if (connections.length === 0) return;
    this.#thisTurn = [];
    this.#costThisTurn = 0;
    for (const connection of connections) {
      connection.flushes = 'never';
      connection.flush();
    }
  }

  #beginSlices(): void {
    this.#isSlicing = true;
    this.#slices().add(this.#flushInSlices());
  }

  *#flushInSlices(): Work {
    while (this.#later.length > 0) yield this.#flushOldest();
    this.#isSlicing = false;
  }

  /** Returns the cost. */
  #flushOldest(): number {
    const connection = this.#later.shift();
    if (connection?.flushes !== 'later') return COST.check;
    connection.flushes = 'never';
    connection.flush();
    return connection.flushCost;
  }
}
