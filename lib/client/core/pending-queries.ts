/** Unanswered queries for history and presence. Until its deadline, a query is sent again on each new connection. */

import { type ErrorBody, HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { ClientMessageOf, ServerMessageOf } from '../../wire/messages.js';
import type { HistoryOptions } from '../../wire/queries.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { ClientPorts, ConnectionId } from './ports.js';

export type Query = ClientMessageOf<'history' | 'presence'>;
export type QueryRequest =
  | ({ readonly type: 'history'; readonly channel: string } & HistoryOptions)
  | { readonly type: 'presence'; readonly channel: string };
type QueryAnswer = ServerMessageOf<'history' | 'presence'>;
export type QueryDone = (answer: QueryAnswer | { readonly error: ErrorBody }) => void;

interface PendingQuery {
  readonly query: Query;
  readonly done: QueryDone;
  /** Until this time, the query is retried after an error. */
  readonly deadlineAt: number;
  /** When the query fails: at its deadline, or later if an answer may still be on the way. */
  failsAt: number;
  /** The connection on which it was last sent; null while it has to be sent (again). */
  conn: ConnectionId | null;
  retryAt: number;
}

const RETRY_DELAY_MS = 250;

export class PendingQueries {
  readonly #queries = new Map<number, PendingQuery>();
  readonly #ports: Pick<ClientPorts, 'send' | 'onProblem'>;
  /** How often reads of patterns have timed out since the last answer. Only the first time is reported. */
  #timeouts = 0;

  constructor(ports: Pick<ClientPorts, 'send' | 'onProblem'>) {
    this.#ports = ports;
  }

  send(query: Query, done: QueryDone, conn: ConnectionId | null, now: number): void {
    if (this.#queries.size >= CLIENT_LIMITS.queriesMax)
      return done({ error: new HalodError('overloaded', 'too many unanswered queries').toBody() });
    const deadlineAt = now + TIMEOUTS.queryMs;
    const pending = { query, done, deadlineAt, failsAt: deadlineAt, conn, retryAt: NEVER };
    this.#queries.set(query.ref, pending);
    this.#sendOn(pending, conn);
  }

  onAnswer(answer: QueryAnswer): void {
    this.#timeouts = 0;
    const pending = this.#queries.get(answer.ref);
    this.#queries.delete(answer.ref);
    pending?.done(answer);
  }

  onError(ref: number, error: ErrorBody, now: number): void {
    const pending = this.#queries.get(ref);
    if (!pending) return;
    // the reader of a pattern retries forever, so no call would fail with this error
    if (error.code === 'timeout' && 'match' in pending.query && this.#timeouts++ === 0) this.#ports.onProblem(error);
    if (error.retry && now + RETRY_DELAY_MS < pending.deadlineAt) {
      pending.conn = null;
      pending.retryAt = now + RETRY_DELAY_MS;
    } else {
      this.#queries.delete(ref);
      pending.done({ error });
    }
  }

  /** Sends unanswered queries on the main connection, unless it already has them, as it does after a failed move. */
  resend(conn: ConnectionId): void {
    for (const pending of this.#queries.values()) {
      if (pending.conn !== conn) this.#sendOn(pending, conn);
    }
  }

  nextWakeAt(): number {
    let at = NEVER;
    for (const pending of this.#queries.values()) at = Math.min(at, pending.failsAt, pending.retryAt);
    return at;
  }

  tick(conn: ConnectionId | null, now: number): void {
    for (const [ref, pending] of this.#queries) {
      const isInFlight = conn !== null && pending.conn === conn;
      if (isInFlight && now >= pending.deadlineAt) pending.failsAt = pending.deadlineAt + TIMEOUTS.slowAnswerMs;
      if (now >= pending.failsAt) {
        this.#queries.delete(ref);
        pending.done({ error: new HalodError('timeout', 'no answer in time').toBody() });
      } else if (now >= pending.retryAt) {
        this.#sendOn(pending, conn);
      }
    }
  }

  /** If `conn` is null, the query waits for `resend`. */
  #sendOn(pending: PendingQuery, conn: ConnectionId | null): void {
    pending.conn = conn;
    pending.retryAt = NEVER;
    if (conn !== null) this.#ports.send(conn, pending.query);
  }

  close(error: ErrorBody = new HalodError('timeout', 'the client is closed').toBody()): void {
    for (const pending of this.#queries.values()) pending.done({ error });
    this.#queries.clear();
  }
}
