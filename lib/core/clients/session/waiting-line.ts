/**
 * Clients that wait for a scarce resource, such as the processor or the app's database. The line also measures how fast it is
 * served. Waiting costs a node almost nothing, whereas a refused client comes back with a new connection.
 */
import { FairQueue } from './fair-queue.js';

/** Clients are served in the order of their arrival until they have waited this long. */
const FRESH_MS = 250;
/** Urgent waiters may never stop coming, as with long-polls, so an ordinary one is served at least this often. */
const STARVED_AFTER_MS = 500;
/**
 * A line is crowded once it has not been empty for `afterMs`, in which this many clients have come. It stays so for
 * `lingerMs`, because clients that give up together also come back together, with a lull in between.
 */
const CROWD = { arrivals: 32, afterMs: 500, lingerMs: 10_000 } as const;
/** The rate is that of the fastest recent sample, because a pause of the process makes a sample too slow but none too fast. */
const SAMPLES = { size: 64, kept: 4 } as const;

export interface Waiter {
  /** Waiters with different sources take turns. It is an address or a user, or '' if that is unknown. */
  readonly source: string;
  /** Urgent waiters are served before all others, unless those are starved. */
  readonly isUrgent: boolean;
  /**
   * A patient waiter is never late, as with the HTTP requests of clients. Those are repeated but not given up, and if a repeat
   * overtakes a request, the client takes the request for lost and polls more often.
   */
  readonly isPatient?: boolean;
}

/** Waiters of the same urgency. Patient ones and others take turns. */
class Lane<T> {
  readonly #patient = new FairQueue<T, never>();
  readonly #others = new FairQueue<T, never>(FRESH_MS);
  #isPatientTurn = false;

  get size(): number {
    return this.#patient.size + this.#others.size;
  }

  add(item: T, { source, isPatient }: Waiter, now: number): void {
    (isPatient ? this.#patient : this.#others).add(item, '', source, now);
  }

  delete(item: T): void {
    this.#patient.delete(item);
    this.#others.delete(item);
  }

  take(now: number): T | undefined {
    this.#isPatientTurn = this.#patient.size > 0 && (!this.#isPatientTurn || this.#others.size === 0);
    return (this.#isPatientTurn ? this.#patient : this.#others).take(now)?.session;
  }
}

export class WaitingLine<T> {
  readonly #urgent = new Lane<T>();
  readonly #ordinary = new Lane<T>();
  #ordinaryTurnAt = 0;
  #sinceEmpty = { at: 0, arrivals: 0 };
  #crowdedUntil = Number.NEGATIVE_INFINITY;
  /** The time until here is counted in `#sample`. */
  #countedUpTo = 0;
  #sample = { served: 0, ms: 0 };
  #rates: readonly number[] = [];

  get size(): number {
    return this.#urgent.size + this.#ordinary.size;
  }

  /** How many clients are served in a second in which some are waiting; Infinity until that is measured. */
  get perSecond(): number {
    return this.#rates.length === 0 ? Number.POSITIVE_INFINITY : Math.max(...this.#rates);
  }

  /** Whether clients have lately come much faster than they were served. */
  isCrowded(now: number): boolean {
    const { at, arrivals } = this.#sinceEmpty;
    if (this.size > 0 && arrivals >= CROWD.arrivals && now - at >= CROWD.afterMs)
      this.#crowdedUntil = now + CROWD.lingerMs;
    return now < this.#crowdedUntil;
  }

  add(item: T, waiter: Waiter, now: number): void {
    if (this.size === 0) [this.#sinceEmpty, this.#countedUpTo] = [{ at: now, arrivals: 0 }, now];
    this.#sinceEmpty.arrivals++;
    (waiter.isUrgent ? this.#urgent : this.#ordinary).add(item, waiter, now);
  }

  delete(item: T): void {
    this.#urgent.delete(item);
    this.#ordinary.delete(item);
  }

  take(now: number): T | undefined {
    this.isCrowded(now);
    const isStarved = this.#ordinary.size > 0 && now - this.#ordinaryTurnAt >= STARVED_AFTER_MS;
    if (this.#urgent.size > 0 && !isStarved) return this.#urgent.take(now);
    this.#ordinaryTurnAt = now;
    return this.#ordinary.take(now);
  }

  /** Call it when a client has been served, and the next could be. */
  onServed(now: number): void {
    this.#sample.ms += now - this.#countedUpTo;
    this.#countedUpTo = now;
    if (++this.#sample.served < SAMPLES.size) return;
    // in a crowd, the latest sample shows what the node can do now
    const earlier = this.isCrowded(now) ? [] : this.#rates;
    this.#rates = [...earlier, (1_000 * SAMPLES.size) / this.#sample.ms].slice(-SAMPLES.kept);
    this.#sample = { served: 0, ms: 0 };
  }
}
