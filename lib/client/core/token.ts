/** The token that connections send, and when to ask the application for a new one. */
import { isStaleToken } from '../../base/error-texts.js';
import { CLOSE, type ErrorBody } from '../../base/errors.js';
import { backoffMs } from './backoff.js';
import type { Connection } from './connection.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { ConnectionOptions, ConnectionPorts } from './ports.js';

export class Token {
  value: string | undefined;
  /** When to ask the application for a new token. */
  requestAt = NEVER;
  /** The application has been asked for a token, and has not answered yet. */
  isAwaited = false;
  readonly #options: ConnectionOptions;
  readonly #ports: ConnectionPorts;
  readonly #isRenewable: boolean;
  /** Before this time, a refused call does not cause another request. */
  #renewAt = 0;
  /** Consecutive tokens that a node has refused. */
  #refusedTokens = 0;
  /** Consecutive connections that a node has refused temporarily (45xx). */
  #refusedConnections = 0;

  constructor(options: ConnectionOptions, ports: ConnectionPorts) {
    this.#options = options;
    this.#ports = ports;
    this.#isRenewable = options.token === 'callback';
    if (typeof options.token === 'object') this.value = options.token.value;
  }

  get isUsed(): boolean {
    return this.#isRenewable || this.value !== undefined;
  }

  /** Whether the application must provide a token before a connection is opened. */
  get isMissing(): boolean {
    return this.#isRenewable && this.value === undefined;
  }

  /** Asks the application for a new token, unless an answer is already awaited. Returns false if it has no `getToken`. */
  request(): boolean {
    this.requestAt = NEVER;
    if (this.#isRenewable && !this.isAwaited) this.#ports.requestToken();
    this.isAwaited = true;
    return this.#isRenewable;
  }

  /** A publish or query was refused because of the token. Many may be, so the requests for a new one are rate-limited. */
  onCallRefused(now: number): void {
    if (now < this.#renewAt) return;
    this.#renewAt = now + CLIENT_LIMITS.tokenRetryMs;
    this.request();
  }

  /** Whether a call that failed with this error may succeed with a new token. */
  mayFix(error: ErrorBody): boolean {
    return this.#isRenewable && error.code === 'unauthorized' && error.subcode !== 'needs-api-key';
  }

  /** Undefined discards the current token. A fixed token is never changed. */
  set(value: string | undefined): void {
    if (this.#isRenewable) this.value = value;
  }

  /** Ends the wait for the application's answer. With `retryAt`, the application is asked again at that time. */
  onAnswer(retryAt = NEVER): void {
    this.isAwaited = false;
    this.requestAt = retryAt;
  }

  onAccepted(): void {
    this.#refusedTokens = 0;
    this.#refusedConnections = 0;
  }

  /** A node has closed a connection because of the token. Returns false if there will be no new one. */
  onRefused(reason: string, now: number): boolean {
    // another connection was refused with this token before, so a new one has been or will be requested
    if (this.isMissing) return true;
    if (!this.#isRenewable) return false;
    this.#refusedTokens++;
    const mayPass = isStaleToken(reason);
    if (this.#refusedTokens > (mayPass ? CLIENT_LIMITS.staleTokenTriesMax : CLIENT_LIMITS.tokenTriesMax)) return false;
    this.value = undefined;
    // the backoff begins with the second refusal
    if (this.#refusedTokens === 1) return this.request();
    const waitMs = backoffMs(this.#options, this.#refusedTokens - 2, this.#ports.random.next());
    this.requestAt = now + CLIENT_LIMITS.tokenRetryMs + waitMs;
    return true;
  }

  /**
   * Counts connections that were refused with 45xx, and returns whether to try a new token. A new one helps if the signing key
   * was replaced, but a token whose validity has not begun must be kept. So it is only tried after refusal 1, 16, 32, 64 and so on.
   */
  shouldRenewAfter(c: Connection, code: number): boolean {
    if (c.phase !== 'greeting' || code < CLOSE.internal) return false;
    const refusals = ++this.#refusedConnections;
    return refusals === 1 || (refusals >= 16 && Number.isInteger(Math.log2(refusals)));
  }
}
