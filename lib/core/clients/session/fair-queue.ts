/**
 * The order in which waiting sessions are admitted. Each round has room for one session of every user and of every address,
 * and the rounds are served in turn. So the first client of a user and an address is admitted in the current round, however many
 * sessions of others are waiting.
 *
 * A session that has waited for long is late. Late ones are served when no other waits, the newest first. Otherwise, in an
 * overload, every session would be served at the moment when its client gives up.
 */
import { assert } from '../../runtime/errors.js';

/** Users and addresses without a waiting session are only deleted once there are about this many. */
const SERVED_KEYS_MAX = 1_024;

interface Queued<S, M> {
  readonly session: S;
  /** Null once the session is late. */
  round: number | null;
  readonly addedAt: number;
  readonly keys: readonly string[];
  readonly messages: M[];
}

/** `S`: a session. `M`: a message that it sends while it waits. */
export class FairQueue<S, M> {
  readonly #lateAfterMs: number;
  readonly #queued = new Map<S, Queued<S, M>>();
  /** Invariant: each queued session is in exactly one round or in `#late`, and no round is empty or before `#currentRound`. */
  readonly #rounds = new Map<number, Set<S>>();
  /** By user and address: the round of its session that was added last. */
  readonly #lastRoundOf = new Map<string, number>();
  #currentRound = 0;
  /** In the order in which they became late. Deleted sessions are removed lazily. */
  #late: Queued<S, M>[] = [];

  constructor(lateAfterMs = Number.POSITIVE_INFINITY) {
    this.#lateAfterMs = lateAfterMs;
  }

  get size(): number {
    return this.#queued.size;
  }

  [Symbol.iterator](): Iterator<S> {
    return this.#queued.keys();
  }

  /** `user` and `address` may be empty. Sessions with neither share the key '', as if they had one user. */
  add(session: S, user: string, address: string, now = 0): void {
    assert(!this.#queued.has(session), 'a session is queued once');
    const keys = [user === '' ? '' : `@${user}`, address].filter((key) => key !== '');
    if (keys.length === 0) keys.push('');
    const round = Math.max(this.#currentRound, ...keys.map((key) => (this.#lastRoundOf.get(key) ?? -1) + 1));
    for (const key of keys) this.#lastRoundOf.set(key, round);
    this.#queued.set(session, { session, round, addedAt: now, keys, messages: [] });
    const sessions = this.#rounds.get(round) ?? new Set();
    this.#rounds.set(round, sessions.add(session));
    // a waiting session needs at most two keys: its user and its address
    if (this.#lastRoundOf.size > 2 * this.#queued.size + SERVED_KEYS_MAX) this.#deleteServed();
  }

  /** The messages that a waiting session has sent; null if it is not waiting. */
  messagesOf(session: S): M[] | null {
    return this.#queued.get(session)?.messages ?? null;
  }

  delete(session: S): void {
    const queued = this.#queued.get(session);
    if (queued === undefined) return;
    this.#queued.delete(session);
    this.#leaveRound(queued);
    if (this.#late.length > 2 * this.size) this.#late = this.#late.filter((late) => this.#isQueued(late));
  }

  take(now = 0): { readonly session: S; readonly messages: readonly M[] } | undefined {
    if (this.size === 0) return undefined;
    const queued = this.#firstInTime(now) ?? this.#popLate();
    this.delete(queued.session);
    return queued;
  }

  /** Moves the late sessions before it to `#late`. */
  #firstInTime(now: number): Queued<S, M> | undefined {
    while (this.#rounds.size > 0) {
      while (!this.#rounds.has(this.#currentRound)) this.#currentRound++;
      for (const session of this.#rounds.get(this.#currentRound)!) {
        const queued = this.#queued.get(session)!;
        if (now - queued.addedAt <= this.#lateAfterMs) return queued;
        this.#leaveRound(queued);
        this.#late.push(queued);
      }
    }
    return undefined;
  }

  #popLate(): Queued<S, M> {
    for (;;) {
      const queued = this.#late.pop();
      assert(queued !== undefined, 'a queued session that is in no round is late');
      if (this.#isQueued(queued)) return queued;
    }
  }

  #isQueued(queued: Queued<S, M>): boolean {
    return this.#queued.get(queued.session) === queued;
  }

  #leaveRound(queued: Queued<S, M>): void {
    if (queued.round === null) return;
    const sessions = this.#rounds.get(queued.round)!;
    sessions.delete(queued.session);
    if (sessions.size === 0) this.#rounds.delete(queued.round);
    queued.round = null;
  }

  /**
   * Deletes the keys that no waiting session has. Deleting only those of finished rounds would leak memory, because the
   * current round never ends while each new session has a new user and address.
   */
  #deleteServed(): void {
    const waiting = new Set([...this.#queued.values()].flatMap(({ keys }) => keys));
    for (const key of this.#lastRoundOf.keys()) if (!waiting.has(key)) this.#lastRoundOf.delete(key);
  }
}
