/**
 * Asks an app in any language over HTTP who clients are and what they may do (`--auth-url`). For each client the node posts
 * `{"action":"connect"}` with the client's cookies and Authorization header, and for each channel
 * `{"action","channel","user","info"}` with the API key. The answer about who a client is applies to all requests with the
 * same cookies and header for five seconds.
 */

import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { plainError } from '../../../base/error-meanings.js';
import { HalodError, withSubcode } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeOptions } from '../../../config/options.js';
import { FairQueue } from '../../../core/clients/session/fair-queue.js';
import { QueueShares } from '../../../core/runtime/memory/fair-shares.js';
import { ANONYMOUS } from '../../../wire/entry/entry.js';
import type { Fields } from '../../../wire/json.js';
import { ClientAddresses } from '../../process/net/client-address.js';
import { readText } from '../../process/net/read-text.js';
import type { Stats } from '../../process/stats.js';
import { readAnswer } from './app-answer.js';
import type { AppAction, AppCallbacks, AskedPattern, ClientIdentity, Who } from './hooks.js';

const IDENTITY_CACHE_MS = 5_000;
const IDENTITIES_MAX = 10_000;
/** Questions about channels may use only a share of the concurrent calls, so that new clients can still be identified. */
const OPEN_CHANNEL_CALLS_MAX = LIMITS.authCallsMax / 4;

interface CachedIdentity {
  readonly identity: Promise<ClientIdentity | null>;
  readonly expiresAt: number;
  /** Undefined until the app has answered. */
  user?: string;
}

export class AuthService implements Required<Pick<AppCallbacks, 'authenticate' | 'authorize'>> {
  /** The API key is read from here at each call, because a reload replaces it. */
  readonly #options: Pick<NodeOptions, 'authUrl' | 'apiKey'>;
  readonly #warn: (text: string) => void;
  readonly #stats: Stats;
  readonly #identities = new Map<string, CachedIdentity>();
  readonly #clientAddresses: ClientAddresses;
  #openCalls = 0;
  readonly #openIdentityCallsByAddress = new Map<string, number>();
  #openChannelCalls = 0;
  /** For each question about a channel that has not been sent yet, the function that sends it. */
  readonly #waitingChannelCalls = new FairQueue<() => void, never>();
  /** Keeps one user from filling that queue. */
  readonly #waitingShares = new QueueShares(LIMITS.authCallsWaitingMax);

  constructor(
    options: Pick<NodeOptions, 'authUrl' | 'apiKey' | 'trustProxy'>,
    warn: (text: string) => void,
    stats: Stats,
  ) {
    this.#stats = stats;
    this.#clientAddresses = new ClientAddresses(options.trustProxy, warn);
    this.#warn = warn;
    this.#options = options;
  }

  readonly authenticate = (request: IncomingMessage): Promise<ClientIdentity | null> => {
    const { headers } = request;
    const { cookie = '', authorization = '' } = headers;
    // a hash saves memory, because anyone may send many long cookies
    const key = createHash('sha256').update(`${cookie}\n${authorization}`).digest('base64');
    const known = this.#identities.get(key);
    if (known !== undefined && performance.now() < known.expiresAt) return known.identity;
    const identity = this.#identify(this.#clientAddresses.of(request), {
      ...(cookie === '' ? {} : { cookie }),
      ...(authorization === '' ? {} : { authorization }),
      ...(headers['user-agent'] === undefined ? {} : { 'user-agent': headers['user-agent'] }),
    });
    this.#identities.delete(key);
    const cached: CachedIdentity = { identity, expiresAt: performance.now() + IDENTITY_CACHE_MS };
    remember(this.#identities, key, cached, IDENTITIES_MAX);
    identity.then(
      (answer) => (cached.user = String(answer?.user ?? '')),
      // after an error the next request asks again
      () => this.#identities.delete(key),
    );
    return identity;
  };

  /** Also forgets the answers that are on their way, because they may be about this user. */
  forgetIdentitiesOf(user: string): void {
    for (const [key, cached] of this.#identities) if ((cached.user ?? user) === user) this.#identities.delete(key);
  }

  readonly authorize = async (
    { user, info }: Who,
    action: AppAction,
    channel: string,
    pattern?: AskedPattern,
  ): Promise<boolean> => {
    const answer = await this.#askWithKey(
      user,
      { action, channel, pattern: pattern && true, user, info },
      readDecision,
    );
    if (answer?.['allowAll'] === true) pattern?.allowAll();
    return answer !== null;
  };

  /** Only with `--auth-subscriptions`. A user whom the app refuses has no channels. */
  async subscriptions({ user, info }: Who): Promise<string[]> {
    const answer = await this.#askWithKey(user, { action: 'subscriptions', user, info }, readChannels);
    return (answer?.['channels'] ?? []) as string[];
  }

  async #askWithKey(user: string, question: object, read: typeof readDecision): Promise<Fields | null> {
    const [apiKey] = this.#options.apiKey;
    const headers = apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` };
    const askedAt = performance.now();
    await this.#reserveChannelCall(user);
    try {
      // the client has already received a timeout, so do not ask
      if (performance.now() - askedAt > TIMEOUTS.appAnswerMs)
        throw withSubcode('app-timeout', new HalodError('timeout', 'the application is too slow'));
      return await this.#ask(question, headers, read);
    } finally {
      // the next waiting call takes this one's place; `FairQueue` names its items `session`
      const sendNext = this.#waitingChannelCalls.take()?.session;
      if (sendNext === undefined) this.#openChannelCalls--;
      else sendNext();
    }
  }

  /** Resolves when the app may get another question. The queue is fair, because one user may cause thousands of questions. */
  async #reserveChannelCall(user: string): Promise<void> {
    if (this.#openChannelCalls < OPEN_CHANNEL_CALLS_MAX) this.#openChannelCalls++;
    else if (!this.#waitingShares.tryAdd({ user: user || ANONYMOUS }, this.#waitingChannelCalls.size))
      throw this.#overloaded();
    else await new Promise<void>((resolve) => this.#waitingChannelCalls.add(resolve, user, ''));
  }

  /** Resolves with null for an anonymous client. `address` is '' if many clients may share it, such as that of a proxy. */
  async #identify(address: string, headers: Record<string, string>): Promise<ClientIdentity | null> {
    const open = this.#openIdentityCallsByAddress.get(address) ?? 0;
    if (address !== '' && open >= LIMITS.authCallsPerAddress) throw this.#overloaded();
    this.#openIdentityCallsByAddress.set(address, open + 1);
    const answer = await this.#ask({ action: 'connect' }, headers, readIdentity).finally(() => {
      const left = this.#openIdentityCallsByAddress.get(address)! - 1;
      if (left === 0) this.#openIdentityCallsByAddress.delete(address);
      else this.#openIdentityCallsByAddress.set(address, left);
    });
    if (answer === null) throw new HalodError('unauthorized', 'refused by the application');
    const { user, info } = answer as Partial<ClientIdentity>;
    return user === undefined || user === null || user === '' ? null : { user, info };
  }

  #overloaded(error = plainError('overloaded')): HalodError {
    this.#stats.refusedOverload++;
    this.#warn('requests are refused because --auth-url does not keep up with them');
    return error;
  }

  /** Resolves with the fields of the answer, or with null if the app refuses. @throws HalodError `overloaded`, `unavailable` */
  async #ask(question: object, headers: Record<string, string>, read: typeof readDecision): Promise<Fields | null> {
    if (this.#openCalls >= LIMITS.authCallsMax)
      throw this.#overloaded(new HalodError('overloaded', 'too many questions to the application'));
    this.#openCalls++;
    try {
      const response = await fetch(this.#options.authUrl, {
        method: 'POST',
        headers: { ...headers, 'content-type': 'application/json' },
        body: JSON.stringify(question),
        redirect: 'error',
        signal: AbortSignal.timeout(TIMEOUTS.appAnswerMs),
      });
      const body = await readText(response, LIMITS.dataBytesMax);
      if (response.ok) return read(response, body);
      if (response.status === 401 || response.status === 403) return null;
      throw new Error(`it answered ${response.status}`);
    } catch (error) {
      const { message, cause } = error as Error & { cause?: Error };
      this.#stats.authFailures++;
      this.#warn(`--auth-url ${this.#options.authUrl}: ${cause?.message || message}`);
      throw new HalodError('unavailable', 'the application cannot be asked now; try again');
    } finally {
      this.#openCalls--;
    }
  }
}

/** Only the status allows or refuses. A 200 with `{"allow":false}` is reported as a mistake of the app. @throws Error */
function readDecision(response: Response, body: string): Fields {
  const fields = readAnswer(response, body, []);
  const denial = Object.keys(fields).find((name) => /^(?:allow|allowed|ok)$/i.test(name) && fields[name] === false);
  if (denial !== undefined) throw new Error(`it answered ${response.status} with "${denial}":false; refuse with 403`);
  return fields;
}

/** @throws Error */
function readChannels(response: Response, body: string): Fields {
  const fields = readAnswer(response, body, ['channels']);
  if (Array.isArray(fields['channels'])) return fields;
  throw new Error('its answer to the action subscriptions needs a list, as in {"channels":["room:1"]}');
}

/** Requires JSON or an empty body, because a plain `OK` may come from a route that does not check users. @throws Error */
function readIdentity(response: Response, body: string): Fields {
  const fields = readAnswer(response, body, ['user']);
  if (!/^\s*(?:[{[]|$)/.test(body)) throw new Error('its answer is not a JSON object');
  return fields;
}
