/** Asks the app who a client is, and what it may read and write. */

import { AsyncResource } from 'node:async_hooks';
import { type IncomingMessage, ServerResponse } from 'node:http';
import { remember } from '../../../base/remember.js';
import type { Permissions } from '../../../core/clients/access/permissions.js';
import type { ClientAccess } from '../../../core/clients/access/revocations.js';
import type { Action, Grants } from '../../../core/delivery/grants.js';
import { ALL_GRANTS, isForApps, mayPublish, maySubscribe } from '../../../core/delivery/grants.js';
import { checkChannel, checkUser } from '../../../wire/names.js';
import type { Revocation } from '../../../wire/peer/revocations.js';
import { AppDecisions, withTimeout } from './app-decisions.js';
import { errorOfHook } from './app-errors.js';
import { askAll } from './ask-each.js';
import type { HookCaller, HookCalls } from './hook-calls.js';
import type { AppCallbacks, Authenticate, Authorize, Middleware, Who } from './hooks.js';
import { headOf, Login, Logins } from './login.js';
import type { OpenChannels } from './open-channels.js';
import { type Principal, readInfo } from './tokens.js';

export interface AuthorizerPorts {
  readonly hookCalls: Pick<HookCalls, 'run'>;
  addressOf(request: IncomingMessage): string;
  permissions(): Pick<Permissions, 'maySubscribe' | 'mayPublish' | 'lastRefreshOf'>;
  warn(text: string): void;
}

const GRANTS_CACHE_MS = 5_000;
const CACHED_GRANTS_MAX = 10_000;

interface CachedGrants {
  readonly grants: Grants;
  readonly expiresAt: number;
  /** A later `refresh` of the user outdates the grants. */
  readonly refresh: Revocation | undefined;
}

export class Authorizer {
  readonly logins = new Logins((request) => this.#askWho(request));
  readonly #authenticate: Authenticate | undefined;
  readonly #authorize: Authorize | undefined;
  readonly #middleware: Middleware | undefined;
  readonly #open: OpenChannels;
  readonly #ports: AuthorizerPorts;
  /** By the JSON of user and `info`. */
  readonly #cachedGrants = new Map<string, CachedGrants>();
  readonly #lastRefreshOf = (user: string): Revocation | undefined => this.#ports.permissions().lastRefreshOf(user);

  constructor({ use, authenticate, authorize }: AppCallbacks, open: OpenChannels, ports: AuthorizerPorts) {
    this.#authenticate = authenticate || undefined;
    this.#authorize = authorize ? exceptOpenChannels(authorize, open) : undefined;
    this.#middleware = use || undefined;
    this.#open = open;
    this.#ports = ports;
  }

  /** Whether the app decides what clients may read and write. */
  get authorizes(): boolean {
    return this.#authorize !== undefined;
  }

  get listsPublicChannels(): boolean {
    return this.#open.limitsVisitors;
  }

  /** Whether the app identifies clients by their requests. */
  get authenticates(): boolean {
    return this.#authenticate !== undefined;
  }

  /** @throws HalodError `unauthorized` if the app refuses the client, `unavailable` or `overloaded` if it cannot decide now */
  async identify(request: IncomingMessage): Promise<Principal> {
    const [head, askedAt] = [headOf(request), performance.now()];
    const { who, info } = await this.#ports.hookCalls.run(
      () => this.#askWho(request),
      () => this.#callerOf(request),
    );
    const { user } = who;
    const grants = this.#grantsOf(who, request);
    if (user === '' && info === '') return { user, grants, info, keyId: '' };
    const login = new Login(this.logins, user, head, askedAt);
    // the user may have logged out while the app was being asked
    await login.confirm();
    return { user, grants: { login, ...grants }, info, keyId: '' };
  }

  /** A client begins with an upgrade or with `hello`. Its other requests, such as polls, go before those of new clients. */
  #callerOf(request: IncomingMessage): HookCaller {
    const isUpgrade = request.headers.upgrade !== undefined;
    return {
      source: this.#ports.addressOf(request),
      isUrgent: !isUpgrade && !/[?&]hello=/.test(request.url ?? ''),
      isPatient: !isUpgrade,
      isGone: () => !request.socket.writable,
    };
  }

  async #askWho(request: IncomingMessage): Promise<{ who: Who; info: string }> {
    let authenticate = this.#authenticate!;
    if (this.#middleware !== undefined)
      authenticate = await withTimeout(runMiddleware(request, this.#middleware, authenticate)).catch(
        (error: unknown) => {
          throw errorOfHook('the Express middleware in `use`', error, 'unauthorized', this.#ports.warn);
        },
      );
    try {
      const identity = await withTimeout(authenticate(request));
      if (identity instanceof Error) throw identity;
      if (identity && !isIdentity(identity))
        this.#ports.warn('authenticate must return { user } or null; this client is anonymous');
      return { who: { user: userNameOf(identity?.user ?? ''), info: identity?.info }, info: readInfo(identity?.info) };
    } catch (error) {
      throw errorOfHook('authenticate', error, 'unauthorized', this.#ports.warn);
    }
  }

  /**
   * Adds the open channels to a token's grants, and then `authorize`: both it and the token must allow any other channel.
   * `request`: null for a new token on an open connection.
   */
  completeToken(ofToken: Principal, request: IncomingMessage | null): Principal {
    const client = withOpenChannels(ofToken, this.#open);
    if (this.#authorize === undefined) return client;
    const who = { user: client.user, info: client.info === '' ? undefined : (JSON.parse(client.info) as unknown) };
    return { ...client, grants: { ...this.#grantsOf(who, request), ...client.grants } };
  }

  /** The grants of HTTP requests are cached, because a client sends many of them and the app should not be asked for each. */
  #grantsOf(who: Who, request: IncomingMessage | null): Grants {
    const isWebSocket = request?.headers.upgrade !== undefined;
    return isWebSocket ? this.createGrants(who) : this.#cachedGrantsOf(who);
  }

  #cachedGrantsOf(who: Who): Grants {
    const key = JSON.stringify(who);
    const cached = this.#cachedGrants.get(key);
    const refresh = this.#lastRefreshOf(who.user);
    if (cached !== undefined && performance.now() < cached.expiresAt && cached.refresh === refresh)
      return cached.grants;
    const grants = this.createGrants(who);
    this.#cachedGrants.delete(key);
    remember(
      this.#cachedGrants,
      key,
      { grants, refresh, expiresAt: performance.now() + GRANTS_CACHE_MS },
      CACHED_GRANTS_MAX,
    );
    return grants;
  }

  /** Without `authorize`, a client has only the open channels, and its user's own. */
  createGrants(who: Who): Grants {
    const authorize = this.#authorize;
    if (who.user === '' && (authorize === undefined || this.#open.limitsVisitors)) return this.#open.toVisitors;
    if (authorize === undefined) return this.#open.toUsers;
    return {
      ...ALL_GRANTS,
      decisions: new AppDecisions(who, { authorize, lastRefreshOf: this.#lastRefreshOf, warn: this.#ports.warn }),
    };
  }

  /** Resolves once the app has decided about all channels; null if there is nothing to ask. */
  ask(client: ClientAccess, action: Action, channels: readonly string[]): Promise<void> | null {
    const { grants, user } = client;
    const { decisions } = grants;
    if (!(decisions instanceof AppDecisions)) return null;
    const permissions = this.#ports.permissions();
    const method = action === 'subscribe' ? 'maySubscribe' : 'mayPublish';
    const tokenAllows = action === 'subscribe' ? maySubscribe : mayPublish;
    // channels that the token allows, and that the app has not allowed yet
    const undecided = [...new Set(channels)].filter(
      (channel) => isChannel(channel) && tokenAllows(grants, user, channel) && !permissions[method](client, channel),
    );
    // no client may read another user's own channel (`@…`) or use the channels of apps (`#…`), whatever `authorize` says
    const toAsk = undecided.filter(
      (channel) => !isForApps(channel) && (action === 'publish' || !channel.startsWith('@')),
    );
    if (toAsk.length === 0) return null;
    return askAll(toAsk, (channel) => decisions.ask(action, channel)).then(() => decisions.catchUp());
  }
}

/** The app is not asked about the open channels. */
function exceptOpenChannels(authorize: Authorize, { toUsers }: OpenChannels): Authorize {
  if (toUsers.subscribe.length + toUsers.publish.length === 0) return authorize;
  return (who, action, channel, ...pattern) => {
    const mayDo = action === 'subscribe' ? maySubscribe : action === 'publish' ? mayPublish : undefined;
    if (who.user === '' || !mayDo?.(toUsers, who.user, channel)) return authorize(who, action, channel, ...pattern);
    return pattern[0]?.allowAll() ?? true;
  };
}

function withOpenChannels(client: Principal, { toUsers }: OpenChannels): Principal {
  if (toUsers.subscribe.length + toUsers.publish.length === 0) return client;
  const { grants } = client;
  const both = (action: Action): Grants[Action] =>
    grants[action] === 'all' ? 'all' : [...grants[action], ...toUsers[action]];
  return { ...client, grants: { ...grants, subscribe: both('subscribe'), publish: both('publish'), ofToken: grants } };
}

/** An object with `user`, or for an anonymous client one with at most `info`. */
function isIdentity(value: object): boolean {
  return typeof value === 'object' && ('user' in value || Object.keys(value).every((key) => key === 'info'));
}

/**
 * Apps name users by strings, numbers, or objects such as the ids of a database. Values that many users would share, such as
 * `false`, `[object Object]` or a rounded number, are refused.
 */
function userNameOf(user: unknown): string {
  if (typeof user === 'string') return checkUser(user);
  const name = String(user);
  const isIdObject = typeof user === 'object' && name !== '' && !name.startsWith('[object ');
  if (isIdObject || typeof user === 'bigint' || Number.isSafeInteger(user)) return checkUser(name);
  throw new Error(`user must be a string or a whole number below 2 ** 53, not ${name.slice(0, 50)}`);
}

/**
 * Runs the middleware and ignores its response, because the node itself answers the request. Resolves with `authenticate`,
 * bound to the values that the middleware has put into an `AsyncLocalStorage`.
 */
function runMiddleware(request: IncomingMessage, use: Middleware, authenticate: Authenticate): Promise<Authenticate> {
  return new Promise((resolve, reject) => {
    const result: unknown = use(request, new ServerResponse(request), (error) =>
      error ? reject(error) : resolve(AsyncResource.bind(authenticate)),
    );
    // an async middleware reports errors with a rejected promise
    Promise.resolve(result).catch(reject);
  });
}

/** Invalid names are skipped here, and refused later with a reason. */
export function isChannel(channel: string): boolean {
  try {
    checkChannel(channel);
    return true;
  } catch {
    return false;
  }
}
