/**
 * Limits how much time clients may use in one turn of the event loop. In each turn, Node reads from every connection that has
 * sent something, but accepts only one new connection. Without a limit, a thousand clients that flood the node would
 * block apps, other nodes and new clients for seconds. When the time is used up, further connections wait in a queue for the
 * next turns. The queue is fair to users and addresses, however many connections each has.
 */
import { FairQueue } from '../../../core/clients/session/fair-queue.js';
import type { Pausable } from './quota.js';

/**
 * During a flood from a thousand clients, other clients wait half as long with 5 ms as with 20 ms. A smaller budget
 * causes more pauses, each as costly as a small message, but 500 busy publishers have the same throughput as with 20 ms.
 */
const CLIENT_TIME_PER_TURN_MS = 5;
/** A connection that has a turn to itself may use more, so that more of its messages share one write to each reader. */
const LONE_CLIENT_TIME_MS = 25;

export class TurnBudget {
  readonly #now: () => number;
  readonly #queue = new FairQueue<Pausable, never>();
  /** False until a client has sent something in this turn. */
  #hasTurnBegun = false;
  #beganAt = 0;
  /** The connection that has sent something in this turn, if there is exactly one. */
  #onlySender: Pausable | 'none' | 'several' = 'none';

  constructor(now: () => number) {
    this.#now = now;
  }

  /** If the time of this turn is used up, pauses the connection until a later turn, and returns true. */
  pauseIfUsedUp(connection: Pausable, user: string, address: string): boolean {
    this.#onlySender = this.#onlySender === 'none' || this.#onlySender === connection ? connection : 'several';
    if (!this.#hasTurnBegun) {
      this.#begin();
      return false;
    }
    if (!this.#isUsedUp) return false;
    connection.pause();
    const isQueued = this.#queue.messagesOf(connection) !== null;
    if (!isQueued) this.#queue.add(connection, user, address);
    return true;
  }

  /** Calls `handle` for an HTTP request or an upgrade, now or in a later turn. */
  run(address: string, handle: () => void): void {
    const request = { pause: () => undefined, resume: handle };
    if (!this.pauseIfUsedUp(request, '', address)) handle();
  }

  delete(connection: Pausable): void {
    if (this.#queue.size > 0) this.#queue.delete(connection);
  }

  get #isUsedUp(): boolean {
    const isAlone = this.#onlySender !== 'several' && this.#queue.size === 0;
    return this.#now() - this.#beganAt >= (isAlone ? LONE_CLIENT_TIME_MS : CLIENT_TIME_PER_TURN_MS);
  }

  #begin(): void {
    this.#hasTurnBegun = true;
    this.#beganAt = this.#now();
    setImmediate(this.#onNextTurn);
  }

  readonly #onNextTurn = (): void => {
    this.#hasTurnBegun = false;
    this.#onlySender = 'none';
    if (this.#queue.size === 0) return;
    this.#begin();
    this.#resumeNext();
  };

  readonly #resumeNext = (): void => {
    this.#queue.take()?.session.resume();
    if (this.#queue.size > 0) queueMicrotask(this.#resumeAfterPromises);
  };

  /** A request may continue in promises, whose time counts too, so the next connection is resumed only after they have run. */
  readonly #resumeAfterPromises = (): void => {
    // a tick that is queued from a microtask runs only when no microtask is left
    process.nextTick(() => {
      if (!this.#isUsedUp) this.#resumeNext();
    });
  };
}
