/** Asks the application for tokens, and does not wait forever for an answer. */
import { warnUnheard } from '../reader/backlog.js';
import { CLIENT_LIMITS } from './core/limits.js';

export class TokenSource {
  readonly #getToken: () => Promise<string> | string;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** The number of the latest request. Only that one can fail. */
  #latest = 0;
  /** The number of the request that gave the latest token. */
  #answered = 0;

  constructor(getToken: () => Promise<string> | string) {
    this.#getToken = getToken;
  }

  /** A token that comes after its request has failed still counts, unless a later request has given one. */
  async request(onToken: (token: string) => void, onFailure: (error: Error) => void): Promise<void> {
    const request = ++this.#latest;
    const fail = (error: unknown): void => {
      if (request !== this.#latest) return;
      this.#endRequest();
      onFailure(error instanceof Error ? error : new Error(String((error as Error | null)?.message ?? error)));
    };
    clearTimeout(this.#timer);
    this.#timer = setTimeout(fail, CLIENT_LIMITS.getTokenMs, 'getToken did not answer in time');
    try {
      const token = await this.#getToken();
      if (typeof token !== 'string' || token === '')
        throw new TypeError(
          `getToken did not return a token string, but ${token ? typeof token : JSON.stringify(token)}`,
        );
      if (request <= this.#answered) return;
      this.#answered = request;
      this.#endRequest();
      onToken(token);
    } catch (error) {
      // after a synchronous throw, `onFailure` must not run inside the caller
      queueMicrotask(() => fail(error));
    }
  }

  /** Ignores all answers that are still to come. */
  stop(): void {
    this.#answered = this.#latest;
    this.#endRequest();
  }

  #endRequest(): void {
    // no request has the new number, so none can fail any more
    this.#latest++;
    clearTimeout(this.#timer);
  }
}

/** Names `getToken` in the log, because the application's own error, such as "Failed to fetch", does not. */
export function warnOfTokenError(error: Error): void {
  warnUnheard(error, /^getToken/.test(error.message) ? undefined : 'getToken failed');
}
