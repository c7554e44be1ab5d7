/**
 * What `reauthenticate` and a recheck need of the clients that the app has identified: the head of each one's request, with which the
 * app can be asked again. Times are this process's own, so a difference between the nodes' clocks does not matter.
 */
import { IncomingMessage } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import type { ClientAccess } from '../../../core/clients/access/revocations.js';
import type { LoginGrant } from '../../../core/host/ports.js';
import type { Who } from './hooks.js';

type RequestHead = Pick<IncomingMessage, 'socket' | 'method' | 'url' | 'httpVersion' | 'headers'> & {
  readonly originalUrl?: string | undefined;
};

/** Who the app says that a client is. `info` is the JSON of `who.info`, or '' if there is none. */
export interface AppIdentity {
  readonly who: Who;
  readonly info: string;
}

const QUESTIONS_MAX = 10;
const SESSION_ENDED = 'the session has ended';
const ASK_AGAIN = 'the application has to be asked again; try again';

export class Logins {
  /** @throws HalodError */
  readonly askApp: (request: IncomingMessage) => Promise<AppIdentity>;
  readonly #loggedOutAt = new Map<string, number>();
  /** Those of the HTTP calls that are being handled. The core does not know these, because most have no session. */
  readonly #ofCalls = new Set<Login>();

  constructor(askApp: Logins['askApp']) {
    this.askApp = askApp;
  }

  /** When the node last learned that one of the user's sessions may have ended. */
  loggedOutAt(user: string): number {
    return this.#loggedOutAt.get(user) ?? Number.NEGATIVE_INFINITY;
  }

  /** Resolves once each login is confirmed or has a refusal. It may be called within a step of the core. */
  async onLogout(user: string, ofConnections: readonly LoginGrant[]): Promise<void> {
    this.#loggedOutAt.delete(user);
    remember(this.#loggedOutAt, user, performance.now(), LIMITS.revocationsMax);
    const ofCalls = [...this.#ofCalls].filter((login) => login.user === user);
    await Promise.all([...(ofConnections as Login[]), ...ofCalls].map((login) => login.confirm()));
  }

  /** Runs the handler of an HTTP call, whose login is confirmed if its user logs out meanwhile. */
  during(login: LoginGrant | undefined, handle: () => void | Promise<void>): void | Promise<void> {
    if (!(login instanceof Login)) return handle();
    this.#ofCalls.add(login);
    return login
      .confirm()
      .then(handle)
      .finally(() => this.#ofCalls.delete(login));
  }
}

/** A copy, which leaves out the body and whatever middleware adds to the request. */
export function headOf(request: RequestHead): RequestHead {
  const { socket, method, url, originalUrl, httpVersion, headers } = request;
  return { socket, method, url, originalUrl, httpVersion, headers };
}

export function loginOf({ grants }: Pick<ClientAccess, 'grants'>): Login | undefined {
  return grants.login as Login | undefined;
}

export class Login implements LoginGrant {
  readonly user: string;
  readonly #logins: Logins;
  readonly #head: RequestHead;
  /** When the app was last asked. Its answer says nothing about a later logout. */
  #askedAt: number;
  /** Invariant: once set, it stays. */
  #refusal: HalodError | null = null;

  constructor(logins: Logins, user: string, head: RequestHead, askedAt: number) {
    this.#logins = logins;
    this.user = user;
    this.#head = head;
    this.#askedAt = askedAt;
  }

  /** A login stays outdated only if its client was still connecting during the logout. */
  get refusal(): HalodError | null {
    if (this.#refusal !== null || !this.#isOutdated) return this.#refusal;
    return new HalodError('unavailable', ASK_AGAIN);
  }

  get #isOutdated(): boolean {
    return this.#askedAt < this.#logins.loggedOutAt(this.user);
  }

  /**
   * Asks the app again if the user has logged out since it was last asked. `refusal` then has the result. This never waits
   * for an earlier question, because a login library that deletes an expired session may report a logout while it answers.
   */
  async confirm(): Promise<void> {
    // further logouts may come meanwhile, as when a user ends all other sessions
    for (let asked = 0; asked < QUESTIONS_MAX && this.#refusal === null && this.#isOutdated; asked++) await this.#ask();
  }

  /**
   * Asks the app whether the session is still valid. If it is not, `refusal` says so, and the result is undefined.
   * @throws HalodError if the app does not answer, which changes nothing
   */
  async recheck(): Promise<AppIdentity | undefined> {
    const answer = await this.#logins.askApp(requestWith(this.#head)).catch((error: HalodError) => {
      if (error.retry) throw error;
    });
    if (answer && answer.who.user === this.user) return answer;
    // only a user's client tries its current cookies after `unauthorized`
    this.#refusal ??=
      this.user === '' ? new HalodError('unavailable', ASK_AGAIN) : new HalodError('unauthorized', SESSION_ENDED);
    return undefined;
  }

  /** After a logout, the client must not go on unless the app confirms it. */
  async #ask(): Promise<void> {
    this.#askedAt = performance.now();
    // the app may call the core, which may be running
    await setImmediate();
    await this.recheck().catch((error: HalodError) => (this.#refusal ??= error));
  }
}

/** A new object, because session middleware skips a request that it has seen, and would report the old session. */
function requestWith({ socket, ...head }: RequestHead): IncomingMessage {
  const [httpVersionMajor, httpVersionMinor] = head.httpVersion.split('.').map(Number);
  const request = Object.assign(new IncomingMessage(socket), head, { httpVersionMajor, httpVersionMinor });
  request.rawHeaders = Object.entries(head.headers).flatMap(([name, value]) => [name, String(value)]);
  request.complete = true;
  request.push(null);
  return request;
}
