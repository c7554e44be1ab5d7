/** Tracks when the tokens of connections expire. One timer serves all of them. */
import { COST, type Slices, type Work } from '../../../core/runtime/slices.js';
import { entriesOf, visitInSteps } from '../../../core/runtime/visit-in-steps.js';
import { CLOCK_SKEW_MS, type Principal } from './tokens.js';

export interface TokenBearer {
  /** Called as a warning when the token expires, and again, with `isWarning` false, if no new one comes. */
  onTokenExpiry(isWarning: boolean): void;
}

const NEW_TOKEN_TIMEOUT_MS = 15_000;

interface Deadline {
  /** The secret or key on which the credential depends; '' without a credential. */
  readonly keyId: string;
  /** Milliseconds since 1970: when the client is warned or, if `isFinal`, when its connection is closed. */
  at: number;
  isFinal: boolean;
}

export class TokenExpiry {
  readonly #deadlines = new Map<TokenBearer, Deadline>();
  readonly #slices: () => Pick<Slices, 'start'>;
  #timer: NodeJS.Timeout | null = null;

  constructor(slices: () => Pick<Slices, 'start'>) {
    this.#slices = slices;
  }

  /** Call it again when the client has sent a new token. */
  add(connection: TokenBearer, { grants, keyId }: Pick<Principal, 'grants' | 'keyId'>): void {
    // skips only clients without a credential: an API key never expires either, but a reload may remove it
    if (grants.expiresAt === Number.POSITIVE_INFINITY && keyId === '') return;
    this.#deadlines.set(connection, { keyId, at: grants.expiresAt + CLOCK_SKEW_MS, isFinal: false });
    this.#timer ??= setInterval(() => this.tick(Date.now()), 1_000).unref();
  }

  delete(connection: TokenBearer): void {
    if (this.#timer !== null) this.#deadlines.delete(connection);
  }

  /** Tokens signed with these keys expire now. An app gets no time to renew, because it cannot change its API key. */
  keysRemoved(ids: ReadonlySet<string>): void {
    for (const deadline of this.#deadlines.values()) {
      if (!ids.has(deadline.keyId) || deadline.isFinal) continue;
      const isApiKey = deadline.at === Number.POSITIVE_INFINITY;
      deadline.isFinal = isApiKey;
      deadline.at = 0;
    }
    if (this.#deadlines.size > 0) this.tick(Date.now());
  }

  tick(now: number): void {
    this.#slices().start(this.#expire(now));
  }

  /** In slices, because all tokens expire at once when their key is removed. */
  #expire(now: number): Work {
    return visitInSteps(entriesOf(this.#deadlines), ([connection, deadline]) => {
      if (deadline.at > now) return COST.glance;
      const isWarning = !deadline.isFinal;
      if (isWarning) {
        deadline.at = now + NEW_TOKEN_TIMEOUT_MS;
        deadline.isFinal = true;
      } else this.#deadlines.delete(connection);
      connection.onTokenExpiry(isWarning);
      return 2 * COST.send;
    });
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }
}
