/** Answers the frames with which the client of one WebSocket asks for pages of patterns. */
import { setMaxListeners } from 'node:events';
import { rateError } from '../../core/session/request-costs.js';
import type { Session } from '../../core/session/session.js';
import type { ClientMessageOf, ServerMessage } from '../../wire/client.js';
import { HalodError } from '../../wire/errors.js';
import { LIMITS } from '../../wire/limits.js';
import { checkPattern, PATTERN_WAIT_S } from '../../wire/pattern-pages.js';
import { remember } from '../../wire/remember.js';
import type { NodeContext } from '../node-context.js';
import { bytesBefore, readPageOrState } from './pages.js';

type Request = ClientMessageOf<'history'>;

export class SocketReads {
  readonly #session: Session;
  readonly #context: NodeContext;
  readonly #send: (page: ServerMessage, chargedBytes: number) => void;
  readonly #closed = new AbortController();
  /** By pattern and position of the last answers: since when the client has read without a break. */
  readonly #readingSince = new Map<string, number>();
  readonly #unanswered = new Set<Request>();

  constructor(session: Session, context: NodeContext, send: (page: ServerMessage, chargedBytes: number) => void) {
    this.#session = session;
    this.#context = context;
    this.#send = send;
    setMaxListeners(LIMITS.patternReadsPerSession, this.#closed.signal);
  }

  /** Those of the unanswered requests, of which a reader nearly always has one. */
  get patterns(): string[] {
    return [...new Set([...this.#unanswered].map(({ match }) => String(match)))];
  }

  read(request: Request): void {
    this.#unanswered.add(request);
    this.#answer(request)
      .catch((error: unknown) => {
        const refusal = this.#context.boundary.handleError(error);
        this.#send({ type: 'error', ref: request.ref, error: refusal.toBody() }, 0);
      })
      .finally(() => this.#unanswered.delete(request));
  }

  close(): void {
    this.#closed.abort();
  }

  async #answer({ ref, match = '', after = 'now', wait = 0, limit }: Request): Promise<void> {
    checkPattern(match);
    const max = LIMITS.patternReadsPerSession;
    if (this.#unanswered.size > max)
      throw new HalodError('too-many', `a connection may have at most ${max} unanswered requests for patterns`);
    const { sink } = this.#session;
    if (sink.isInDebt) throw rateError();
    const since = this.#readingSince.get(`${match}\n${after}`) ?? Date.now();
    this.#readingSince.delete(`${match}\n${after}`);
    const reading = { context: this.#context, client: this.#session, match, signal: this.#closed.signal };
    const page = await readPageOrState(reading, after, Math.min(wait, PATTERN_WAIT_S) * 1_000, limit);
    const chargedBytes = bytesBefore(page, since);
    // one frame may ask for many pages
    if (chargedBytes > 0 && (sink.isInDebt || sink.full)) throw rateError();
    remember(this.#readingSince, `${match}\n${page.position}`, since, max);
    this.#send({ type: 'history', ref, ...page }, chargedBytes);
  }
}
