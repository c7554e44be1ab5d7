/**
 * The order in which waiting sessions are admitted. Each round has room for one session of every user and of every address,
 * and the rounds are served in turn. So the first client of a user and an address is admitted in the current round, however many
 * sessions of others are waiting.
 */
import { assert } from '../../runtime/errors.js';

/** Users and addresses without a waiting session are only deleted once there are about this many. */
const SERVED_KEYS_MAX = 1_024;

/** `S`: a session. `M`: a message that it sends while it waits. */
export class FairQueue<S, M> {
  readonly #queued = new Map<S, { readonly round: number; readonly keys: readonly string[]; readonly messages: M[] }>();
  /** Invariant: each queued session is in exactly one round, and no round is empty or before `#currentRound`. */
  readonly #rounds = new Map<number, Set<S>>();
  /** By user and address: the round of its session that was added last. */
  readonly #lastRoundOf = new Map<string, number>();
  #currentRound = 0;

  get size(): number {
    return this.#queued.size;
  }

  [Symbol.iterator](): Iterator<S> {
    return this.#queued.keys();
  }

  /** `user` and `address` may be empty. Sessions with neither share the key '', as if they had one user. */
  add(session: S, user: string, address: string): void {
    assert(!this.#queued.has(session), 'a session is queued once');
    const keys = [user === '' ? '' : `@${user}`, address].filter((key) => key !== '');
    if (keys.length === 0) keys.push('');
    const round = Math.max(this.#currentRound, ...keys.map((key) => (this.#lastRoundOf.get(key) ?? -1) + 1));
    for (const key of keys) this.#lastRoundOf.set(key, round);
    this.#queued.set(session, { round, keys, messages: [] });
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
    const sessions = this.#rounds.get(queued.round)!;
    sessions.delete(session);
    if (sessions.size === 0) this.#rounds.delete(queued.round);
  }

  take(): { readonly session: S; readonly messages: readonly M[] } | undefined {
    if (this.size === 0) return undefined;
    assert(this.#rounds.size > 0, 'each queued session is in a round');
    while (!this.#rounds.has(this.#currentRound)) this.#currentRound++;
    const session = this.#rounds.get(this.#currentRound)!.values().next().value!;
    const messages = this.messagesOf(session)!;
    this.delete(session);
    return { session, messages };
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
