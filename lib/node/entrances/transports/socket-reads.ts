/** Answers the frames with which the client of one WebSocket asks for pages of patterns. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import { rateError } from '../../../core/clients/session/request-costs.js';
import type { Session } from '../../../core/clients/session/session.js';
import { checkPattern, PATTERN_WAIT_S } from '../../../wire/client/pattern-pages.js';
import type { ClientMessageOf } from '../../../wire/messages.js';
import { bytesPublishedBefore, PendingReads, readPageOrState } from '../../services/patterns/pages.js';
import type { ClientConnection } from '../pipeline/connection.js';

type Request = ClientMessageOf<'history'>;

/** A reader pauses between pages, so it still counts as reading its pattern for this long after an answer. */
const READING_MS = 2_000;

export class SocketReads {
  readonly #session: Session;
  readonly #connection: ClientConnection;
  readonly #pendingReads = new PendingReads();
  /** Since when the client has read without a break, by pattern and next position. Only older messages count towards its quota. */
  readonly #readingSince = new Map<string, number>();
  readonly #unanswered = new Set<Request>();
  /** By pattern, the time of the last answer. */
  readonly #answeredAt = new Map<string, number>();

  constructor(connection: ClientConnection, session: Session) {
    this.#connection = connection;
    this.#session = session;
  }

  /** The patterns that the client reads: those of its unanswered requests and of recent answers. */
  get patterns(): string[] {
    const recent = [...this.#answeredAt].flatMap(([match, time]) => (Date.now() - time < READING_MS ? match : []));
    return [...new Set([...recent, ...[...this.#unanswered].map(({ match }) => String(match))])];
  }

  read(request: Request): void {
    this.#unanswered.add(request);
    this.#answer(request)
      .catch((error: unknown) => {
        const refusal = this.#connection.context.boundary.handleError(error);
        this.#connection.send({ type: 'error', ref: request.ref, error: refusal.toBody() }, 0);
      })
      .finally(() => this.#unanswered.delete(request));
  }

  close(): void {
    this.#pendingReads.close();
  }

  async #answer({ ref, match = '', after = 'now', wait = 0, limit }: Request): Promise<void> {
    checkPattern(match);
    const max = LIMITS.patternReadsPerSession;
    if (this.#unanswered.size > max)
      throw new HalodError('too-many', `a connection may have at most ${max} unanswered requests for patterns`);
    const connection = this.#connection;
    if (connection.isInDebt) throw rateError();
    const since = this.#readingSince.get(`${match}\n${after}`) ?? Date.now();
    this.#readingSince.delete(`${match}\n${after}`);
    const reading = {
      context: connection.context,
      client: this.#session,
      match,
      pendingReads: this.#pendingReads,
      since,
    };
    const page = await readPageOrState(reading, after, Math.min(wait, PATTERN_WAIT_S) * 1_000, limit);
    const chargedBytes = bytesPublishedBefore(page, since);
    // one frame may ask for many pages, which together would exceed the client's limits or its queue
    if (chargedBytes > 0 && connection.isInDebt) throw rateError();
    if (connection.isBehind) throw new HalodError('too-many', 'earlier answers have not been read yet');
    remember(this.#readingSince, `${match}\n${page.position}`, since, max);
    remember(this.#answeredAt, match, Date.now(), max);
    connection.send({ type: 'history', ref, ...page }, chargedBytes);
  }
}
