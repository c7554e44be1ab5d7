/**
 * Identifies the sender of a request. An app sends the API key or a limited key. A user sends a token, or is
 * identified by the app's `authenticate`. Any other client is a visitor. Only on an open node can a client claim to be a user.
 */

import type { IncomingMessage } from 'node:http';
import { HalodError, withSubcode } from '../../../base/errors.js';
import { isPromise } from '../../../base/is-promise.js';
import { isTooOld, OLDEST_RELEASE } from '../../../base/oldest-release.js';
import { isOpen, type Launcher, usesTokens } from '../../../config/openness.js';
import type { NodeOptions } from '../../../config/options.js';
import type { Permissions } from '../../../core/clients/access/permissions.js';
import type { ClientAccess } from '../../../core/clients/access/revocations.js';
import { ALL_GRANTS, APP_GRANTS } from '../../../core/delivery/grants.js';
import { checkUser } from '../../../wire/names.js';
import type { Stats } from '../../process/stats.js';
import type { UserLog } from '../logs/user-log.js';
import { WrongCredentials } from '../logs/wrong-credentials.js';
import { ApiKeys } from './api-keys.js';
import { REFUSED_BY_APP } from './app-errors.js';
import type { Authorizer } from './authorizer.js';
import { type AllowedCallers, checkRights, lacksRight } from './callers.js';
import type { TokenExpiry } from './token-expiry.js';
import { ExpiredToken, type Principal, Tokens } from './tokens.js';

export interface Credentials {
  /** The value after `Authorization: Bearer`; '' if there is none. */
  readonly bearer: string;
  /** From the query or a connect message; '' if there is none. */
  readonly token: string;
  /** Who the client claims to be. Ignored if a token or the app identifies the client. */
  readonly user: string;
  /** How long ago the client first connected; 0 if that is not known. */
  readonly clientAgeMs: number;
  /** The release of halod's client library. Other clients state none, and neither does that of 1.0.0. */
  readonly release?: string | null;
  /** The call is not for clients, so `checkCaller` refuses a visitor, and names what the call needs. */
  readonly needsKey?: boolean;
}

export interface Access extends Principal {
  /** In milliseconds since 1970. */
  readonly firstConnectedAt: number;
  /** Replaces `firstConnectedAt` in deciding where chosen channels begin. */
  readonly chosenSince?: number;
}

const WRONG_KEY = 'the API key is wrong';
const CLIENT_TOO_OLD = `this node works with clients of halod ${OLDEST_RELEASE} or later; upgrade this client`;
const NO_LOGIN = 'a login is required';
const HOW_TO_ADMIT = 'to let visitors read, list the public channels in --anonymous (in createNode: anonymous)';

const looksLikeJwt = (text: string): boolean => text.split('.').length === 3;

export interface AuthenticatorPorts {
  readonly launcher?: Launcher;
  readonly userLog?: Pick<UserLog, 'onUnidentified'>;
  readonly stats: Stats;
  readonly expiry: Pick<TokenExpiry, 'keysRemoved'>;
  permissions(): Pick<Permissions, 'checkNotRevoked'>;
  warn(text: string): void;
}

export class Authenticator {
  /** Whether the node believes what clients say about themselves. */
  readonly isOpen: boolean;
  readonly refusesForwarded: boolean;
  #keys: ApiKeys;
  readonly #tokens: Tokens | null;
  readonly #authorizer: Authorizer;
  readonly #ports: AuthenticatorPorts;
  readonly #wrongCredentials: WrongCredentials;
  readonly #needsLogin: boolean;
  /** False if the options say what visitors may do, so that a refusal is no surprise. */
  readonly #namesVisitorRule: boolean;
  #hasWarnedOfVisitor = false;
  #refusesClients = false;

  constructor(options: NodeOptions, authorizer: Authorizer, ports: AuthenticatorPorts) {
    this.#authorizer = authorizer;
    this.#keys = new ApiKeys(options.apiKey);
    const keysRemoved = (ids: ReadonlySet<string>): void => ports.expiry.keysRemoved(ids);
    const keySetFailed = (): void => void ports.stats.keySetFailures++;
    this.#tokens = usesTokens(options)
      ? new Tokens(options, { warn: ports.warn, keysRemoved, keySetFailed }, authorizer.authorizes)
      : null;
    this.#ports = ports;
    const { launcher = 'start' } = ports;
    this.isOpen = isOpen(options, launcher, authorizer.authenticates);
    this.refusesForwarded = launcher === 'dev' && !options.insecure;
    this.#needsLogin = !this.isOpen && !options.anonymous;
    this.#namesVisitorRule = options.anonymous === null;
    this.#wrongCredentials = new WrongCredentials(ports.warn);
  }

  get acceptsTokens(): boolean {
    return this.#tokens !== null;
  }

  get requiresTokens(): boolean {
    return this.#tokens !== null && !this.#authorizer.authenticates && !this.#authorizer.listsPublicChannels;
  }

  /** Whether every client may do what apps may do. */
  get trustsEveryone(): boolean {
    return this.isOpen && this.#keys.isEmpty && !this.#authorizer.authorizes && !this.#refusesClients;
  }

  /** What a WebSocket passes to `authenticate` later: its upgrade request, or null to save memory if a token alone decides. */
  requestToKeep(request: IncomingMessage): IncomingMessage | null {
    return this.requiresTokens ? null : request;
  }

  /** Limited keys count too. */
  isApiKey(bearer: string): boolean {
    return this.#keys.identify(bearer) !== undefined;
  }

  /** @throws OptionError */
  async start(): Promise<void> {
    await this.#tokens?.start();
  }

  /** Ends the connections that depend on a removed secret, unless their clients send a new token. */
  replaceSecrets({ apiKey, tokenSecret }: Pick<NodeOptions, 'apiKey' | 'tokenSecret'>): void {
    const removed = new Set(this.#keys.ids);
    this.#keys = new ApiKeys(apiKey);
    for (const id of this.#keys.ids) removed.delete(id);
    this.#ports.expiry.keysRemoved(removed);
    this.#tokens?.replaceSecrets(tokenSecret);
  }

  /** Resolves with whether the keys have changed. */
  async reloadKeySet(): Promise<boolean> {
    return (await this.#tokens?.reloadKeySet()) ?? false;
  }

  /** For a node that lacks a protection which its app has asked for. Clients keep trying, and return after a restart. */
  refuseClients(): void {
    this.#refusesClients = true;
  }

  stop(): void {
    this.#tokens?.stop();
  }

  /**
   * Returns a promise only if a signature must be checked or an app asked. `request` is the HTTP or upgrade request, or null for
   * a new token on an open connection.
   * @throws HalodError `unauthorized`, `bad-request`
   */
  authenticate(credentials: Credentials, request: IncomingMessage | null = null): Access | Promise<Access> {
    const firstConnectedAt = Date.now() - credentials.clientAgeMs;
    const refuse = (error: unknown): never => {
      if (error instanceof HalodError) this.#ports.userLog?.onUnidentified(credentials, error, request?.url);
      throw error;
    };
    const admit = (client: Principal): Access => {
      const isVisitor = client.user === '' && !client.grants.isApp;
      // a client whose token the app does not know must get a new one, instead of going on without its user
      const hasTriedLogin = !this.isOpen && credentials.token + credentials.bearer !== '';
      if (isVisitor && (this.#needsLogin || hasTriedLogin) && !credentials.needsKey) throw this.#noLogin(credentials);
      // the spread comes last, because V8 gives each object its own hidden class if a new field follows a spread
      return this.#checkNotRevoked({ firstConnectedAt, ...client });
    };
    try {
      if (credentials.release && isTooOld(credentials.release)) throw new HalodError('bad-request', CLIENT_TOO_OLD);
      const identified = this.#identify(credentials, request);
      return isPromise(identified) ? identified.then(admit).catch(refuse) : admit(identified);
    } catch (error) {
      return refuse(error);
    }
  }

  /** The access that a new token gives a connected client. It does not change what the app has decided. @throws HalodError */
  async renew({ user, grants, firstConnectedAt }: ClientAccess, token: string): Promise<Access> {
    const access = await this.authenticate({ bearer: '', token, user: '', clientAgeMs: 0 });
    if (access.user !== user) throw new HalodError('forbidden', 'the token is for another user');
    const { decisions, chosen } = grants;
    return {
      ...access,
      firstConnectedAt,
      grants: { ...access.grants, ...(decisions && { decisions }), ...(chosen && { chosen }) },
    };
  }

  /** Verifies a Centrifugo subscription token, which allows a connected client one channel. @throws HalodError */
  async verifyChannelToken(
    { user, firstConnectedAt }: ClientAccess,
    clientId: string,
    channel: string,
    token: string,
  ): Promise<Access> {
    const refuse = (error: unknown): never => {
      this.#ports.stats.refusedTokens++;
      throw error;
    };
    const principal = await this.#tokens!.verify(token).catch(refuse);
    if (principal.channel === channel && principal.user === user && (principal.client ?? clientId) === clientId)
      return this.#checkNotRevoked({ firstConnectedAt, ...principal });
    return refuse(new HalodError('forbidden', 'the token is for another channel, user or client'));
  }

  #noLogin({ bearer, token }: Credentials): HalodError {
    this.#ports.stats.refusedTokens++;
    if (bearer !== '' && !this.#keys.isEmpty && !looksLikeJwt(bearer))
      return new HalodError('unauthorized', `${NO_LOGIN}; if an API key was sent, it is wrong`);
    if (token + bearer !== '') {
      const hint = this.#needsLogin ? '' : '; a visitor must send no token';
      return new HalodError('unauthorized', `${NO_LOGIN}, and the token identifies no user${hint}`);
    }
    const needed = this.#keys.isEmpty ? NO_LOGIN : 'a login or the API key is required';
    const message = this.#namesVisitorRule ? `${needed}; ${HOW_TO_ADMIT}` : needed;
    if (this.#namesVisitorRule && !this.#hasWarnedOfVisitor) {
      this.#hasWarnedOfVisitor = true;
      this.#ports.warn(`refused a visitor: ${message}`);
    }
    return new HalodError('unauthorized', message);
  }

  #checkNotRevoked(access: Access): Access {
    try {
      this.#ports.permissions().checkNotRevoked(access);
      return access;
    } catch (error) {
      this.#ports.stats.refusedTokens++;
      throw error;
    }
  }

  #identify(credentials: Credentials, request: IncomingMessage | null): Principal | Promise<Principal> {
    const { bearer, token } = credentials;
    const app = this.#keys.identify(bearer);
    if (app !== undefined && credentials.user === '') return app;
    // acting as a user would let a limited key read that user's channel, and publish in that user's name
    if (app?.rights !== undefined) throw lacksRight('the API key itself, because it names a user');
    if (app !== undefined) return { ...app, user: checkUser(credentials.user) };
    if (this.#refusesClients) throw new HalodError('unavailable', 'the server must be restarted; its log says why');
    const mayBeWrongKey = bearer !== '' && !this.#keys.isEmpty && !looksLikeJwt(bearer);
    const appIdentifies = this.#authorizer.authenticates && request !== null;
    const hasCredential = token !== '' || bearer !== '';
    if (this.#tokens !== null && (hasCredential || request === null || this.requiresTokens))
      return this.#authenticateToken(credentials, request);
    if (appIdentifies) {
      // browsers cannot send this header with a WebSocket, so add it for the app's `authenticate`
      if (token !== '') request.headers.authorization ??= `Bearer ${token}`;
      const identified = this.#authorizer.identify(request);
      return mayBeWrongKey ? identified.then(this.#countIfAnonymous, this.#mentionKey) : identified;
    }
    if (mayBeWrongKey) this.#wrongCredentials.count(WRONG_KEY);
    return this.#acceptUnverified(credentials);
  }

  readonly #countIfAnonymous = (principal: Principal): Principal => {
    if (principal.user === '') this.#wrongCredentials.count('it is not the API key, and the app knows no user by it');
    return principal;
  };

  /** The node cannot tell a wrong API key from a token of the app's own, so both go to `authenticate`. */
  readonly #mentionKey = (error: HalodError): never => {
    if (error.message !== REFUSED_BY_APP) throw error;
    const message = `${REFUSED_BY_APP}; if an API key was sent, it is wrong`;
    this.#wrongCredentials.count(message);
    throw new HalodError(error.code, message);
  };

  /** For a client that neither a token nor the app identifies. */
  #acceptUnverified({ bearer, user: claimed }: Credentials): Principal {
    const user = this.isOpen ? checkUser(claimed) : '';
    if (this.trustsEveryone) return { user, grants: APP_GRANTS, info: '', keyId: '' };
    if (bearer !== '' && !this.#keys.isEmpty && !this.#authorizer.authorizes) {
      this.#ports.stats.refusedKeys++;
      throw new HalodError('unauthorized', WRONG_KEY);
    }
    const readsAll = this.isOpen && !this.#authorizer.authorizes;
    const grants = readsAll ? { ...ALL_GRANTS, publish: [] } : this.#authorizer.createGrants({ user });
    return { user, grants, info: '', keyId: '' };
  }

  /** @throws HalodError unless the caller is one of `callers`: `forbidden` for a limited key, `unauthorized` for a client */
  checkCaller(access: Access, callers: AllowedCallers): void {
    if (access.grants.isApp) return checkRights(access, callers);
    if (callers.includes('client') || (callers.includes('token') && this.requiresTokens)) return;
    this.#ports.stats.refusedKeys++;
    const hint = this.#keys.isEmpty ? ', and this node has none: start it with --api-key (in createNode: apiKey)' : '';
    throw withSubcode('needs-api-key', new HalodError('unauthorized', `this call needs the API key${hint}`));
  }

  async #authenticateToken({ token, bearer }: Credentials, request: IncomingMessage | null): Promise<Principal> {
    try {
      const nodeHasKey = !this.#keys.isEmpty;
      if (token === '' && bearer === '')
        throw new HalodError('unauthorized', `${nodeHasKey ? 'the API key or ' : ''}a token is missing`);
      // only the Authorization header can carry an API key
      if (nodeHasKey && token === '' && !looksLikeJwt(bearer))
        throw new HalodError('unauthorized', 'the API key is wrong, or the token is not valid');
      const principal = await this.#tokens!.verify(token || bearer);
      if (principal.channel === undefined) return this.#authorizer.completeToken(principal, request);
      throw new HalodError(
        'unauthorized',
        'a token with the claim channel is for a subscription, not for a connection',
      );
    } catch (error) {
      this.#ports.stats.refusedTokens++;
      // tokens expire all the time, and visitors who have not logged in send none
      const isWrong = token + bearer !== '' && !(error instanceof ExpiredToken);
      if (isWrong && (error as HalodError).code === 'unauthorized')
        this.#wrongCredentials.count((error as Error).message);
      throw error;
    }
  }
}
