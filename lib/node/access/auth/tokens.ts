/**
 * Verifies the tokens of clients, which are JWTs: those signed with HS256 against the configured secrets, all others against the
 * configured key set. Claims are only read after the signature was checked.
 */

import { createHash } from 'node:crypto';
import type { JWTPayload } from 'jose';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import { YEAR } from '../../../config/kinds.js';
import type { NodeOptions } from '../../../config/options.js';
import type { Grants } from '../../../core/delivery/grants.js';
import { checkUser } from '../../../wire/names.js';
import { encodeJson } from '../../../wire/payload.js';
import { KEY_SET_TIMES, KeySet, type VerificationKey } from './key-set.js';
import type { Rights } from './limited-key.js';
import { loadJose } from './load-jose.js';
import { stripValidSignature } from './plain-hs256.js';

/** An identified client or app, and what it may do. */
export interface Principal {
  readonly user: string;
  readonly grants: Grants;
  /** The application's `info` about the user, as JSON; '' if there is none. */
  readonly info: string;
  /** Names the secret or the key of the key set on which the credential depends; '' without a credential. */
  readonly keyId: string;
  /** Present for a limited key, which is derived from the API key and has only some rights (limited-key.ts). */
  readonly rights?: Rights;
  /** Patterns of the sockets (byte streams, `--socket`) that the token allows; absent for the API key, and without a token. */
  readonly sockets?: readonly string[];
  /** With `--centrifugo`: the token is only for subscribing to this channel, on a connection that its user has already. */
  readonly channel?: string;
  /** With `channel`: the token is only for the connection with this id. */
  readonly client?: string;
  /** With `--centrifugo`: the token's server-side subscriptions. They apply only where `grants` allow them. */
  readonly subscriptions?: readonly string[];
}

/** Unlike other refusals of a token, this one lets the client try again with a fresh token. */
export class ExpiredToken extends HalodError {
  constructor() {
    super('unauthorized', 'the token has expired');
  }
}

export type TokenOptions = Pick<NodeOptions, (keyof NodeOptions & `token${string}`) | 'centrifugo'>;

export interface TokenPorts {
  keySetFailed?(): void;
  warn(text: string): void;
  /** These secrets or keys of the key set were removed, so connections whose tokens they signed need new tokens. */
  keysRemoved(ids: ReadonlySet<string>): void;
}

const ASYMMETRIC_ALGORITHMS = [
  'EdDSA',
  'Ed25519',
  'ES256',
  'ES384',
  'ES512',
  'PS256',
  'PS384',
  'PS512',
  'RS256',
  'RS384',
  'RS512',
];
/** How much the clocks of the issuer and of this node may differ. */
export const CLOCK_SKEW_MS = 5_000;
/** A wrong time zone can put an issuer's clock up to 14 hours ahead. */
const CLOCK_AHEAD_MAX_MS = 15 * 3_600_000;
/** Claims that name a token's audience. Only the first one present counts. */
const AUDIENCE_CLAIMS = ['aud', 'azp', 'client_id'];
/** The limit on a token's channel patterns. It applies to reading and to publishing separately. */
const PATTERNS_MAX = 256;
/** Cached tokens. Without the cache, each publish over HTTP would check the client's token again. */
const CACHE_MAX = 10_000;
/** Limits the distinct warnings about claims, because an issuer may put a unique id into a claim's name. */
const WARNINGS_MAX = 20;

/** Names a secret in memory, so that the connections that depend on it can be found when it is removed. */
export function idOfSecret(kind: 'api' | 'token', secret: string): string {
  return `${kind} ${createHash('sha256').update(secret).digest('base64url')}`;
}

/** Called once for each secret, because importing a key takes as long as checking a signature. */
async function importSecret(secret: string): Promise<VerificationKey> {
  const hmac = { name: 'HMAC', hash: 'SHA-256' };
  const key = await crypto.subtle.importKey('raw', new TextEncoder().encode(secret), hmac, false, ['verify']);
  return { id: idOfSecret('token', secret), key, secret };
}

export class Tokens {
  readonly #options: TokenOptions;
  readonly #ports: TokenPorts;
  readonly #unlisted: readonly string[];
  readonly #warned = new Set<string>();
  #secrets: Promise<readonly VerificationKey[]> = Promise.resolve([]);
  #secretIds: readonly string[] = [];
  readonly #keySet: KeySet | null;
  readonly #verified = new Map<string, Principal>();
  /** Checks in progress, by token, because a client may send many requests with the same token meanwhile. */
  readonly #checking = new Map<string, Promise<Principal>>();
  #refreshTimer: NodeJS.Timeout | undefined;

  /** `appAuthorizes`: a token without the claim `channels` leaves the shared channels to the app, instead of allowing none. */
  constructor(options: TokenOptions, ports: TokenPorts, appAuthorizes = false) {
    this.#unlisted = appAuthorizes ? ['*'] : [];
    this.#options = options;
    this.#ports = ports;
    this.replaceSecrets(options.tokenSecret);
    const onRemoved = (ids: ReadonlySet<string>): void => this.#onKeysRemoved(ids);
    const keySetPorts = { now: Date.now, warn: ports.warn, onRemoved, onReadFailed: () => ports.keySetFailed?.() };
    this.#keySet = options.tokenJwks === '' ? null : new KeySet(options.tokenJwks, keySetPorts);
  }

  /** @throws OptionError if the key set is a file that cannot be used */
  async start(): Promise<void> {
    const keySet = this.#keySet;
    if (keySet === null) return;
    await keySet.start();
    this.#refreshTimer = setInterval(() => void keySet.refresh(), KEY_SET_TIMES.refreshMs).unref();
  }

  replaceSecrets(secrets: readonly string[]): void {
    const removed = new Set(this.#secretIds);
    this.#secrets = Promise.all(secrets.map(importSecret));
    this.#secretIds = secrets.map((secret) => idOfSecret('token', secret));
    for (const id of this.#secretIds) removed.delete(id);
    if (removed.size > 0) this.#onKeysRemoved(removed);
  }

  /** Resolves with whether the keys have changed. */
  async reloadKeySet(): Promise<boolean> {
    return (await this.#keySet?.reload()) ?? false;
  }

  #onKeysRemoved(ids: ReadonlySet<string>): void {
    for (const [token, { keyId }] of this.#verified) if (ids.has(keyId)) this.#verified.delete(token);
    this.#ports.keysRemoved(ids);
  }

  stop(): void {
    clearInterval(this.#refreshTimer);
  }

  /** @throws HalodError `unauthorized`, or `unavailable` if the token cannot be checked now */
  async verify(token: string): Promise<Principal> {
    const known = this.#verified.get(token);
    if (known !== undefined && Date.now() < known.grants.expiresAt) return known;
    if (token.length > LIMITS.tokenBytesMax) throw unauthorized('the token is too long');
    let checking = this.#checking.get(token);
    if (checking === undefined) {
      checking = this.#check(token).finally(() => this.#checking.delete(token));
      this.#checking.set(token, checking);
    }
    const principal = await checking;
    for (const [oldest, { grants }] of this.#verified) {
      if (Date.now() < grants.expiresAt) break;
      this.#verified.delete(oldest);
    }
    remember(this.#verified, token, principal, CACHE_MAX);
    return principal;
  }

  async #check(token: string): Promise<Principal> {
    const { decodeProtectedHeader, errors } = await loadJose();
    try {
      checkForm(token);
      const header = decodeProtectedHeader(token) as { alg: string; kid?: string };
      this.#checkAlgorithm(header.alg);
      const keySet = this.#keySet;
      let principal: Principal | null = null;
      // the two kinds of algorithms never share a key, so that a public key is never used as an HMAC secret
      if (keySet === null || header.alg === 'HS256') {
        principal = await this.#verifyWithAny(await this.#secrets, token);
        // the secret may have been removed during the check
        if (principal !== null && !this.#secretIds.includes(principal.keyId)) principal = null;
      } else {
        const keys = await keySet.keysFor(header);
        principal = await this.#verifyWithAny(keys, token);
        // without a key id, only the signature shows that the issuer has a new key
        if (keys.length > 0 && header.kid === undefined)
          principal ??= await this.#verifyWithAny(await keySet.newestKeysFor(header), token);
      }
      if (principal !== null) return principal;
    } catch (error) {
      throw toHalodError(error, errors);
    }
    throw unauthorized('the token is not signed with a key that this node accepts');
  }

  /** @throws HalodError `unauthorized` */
  #checkAlgorithm(alg: unknown): void {
    const accepted = [
      ...(this.#options.tokenSecret.length > 0 ? ['HS256'] : []),
      ...(this.#keySet === null ? [] : ASYMMETRIC_ALGORITHMS),
    ];
    if (accepted.includes(alg as string)) return;
    const shown = typeof alg === 'string' ? JSON.stringify(alg.slice(0, 20)) : 'missing';
    throw invalid(`its algorithm (alg) is ${shown}, and this node accepts ${accepted.join(', ')}`);
  }

  /** null if none of the keys has signed the token. */
  async #verifyWithAny(keys: readonly VerificationKey[], token: string): Promise<Principal | null> {
    const { jwtVerify, UnsecuredJWT, errors } = await loadJose();
    const { tokenIssuer, tokenLifetimeMs, centrifugo } = this.#options;
    for (const { id, key, secret } of keys) {
      const isSymmetric = key.type === 'secret';
      try {
        const checks = {
          algorithms: isSymmetric ? ['HS256'] : ASYMMETRIC_ALGORITHMS,
          requiredClaims: ['sub', 'exp'],
          clockTolerance: CLOCK_SKEW_MS / 1_000,
          ...(tokenIssuer === '' ? {} : { issuer: tokenIssuer }),
        };
        const verified = secret === undefined ? null : stripValidSignature(token, secret);
        const { payload } =
          verified === null ? await jwtVerify(token, key, checks) : UnsecuredJWT.decode(verified, checks);
        this.#checkAudience(payload);
        const claims = centrifugo ? this.#applyCentrifugoClaims(payload) : payload;
        if (centrifugo && claims['channel']) return { ...readChannelToken(claims, tokenLifetimeMs), keyId: id };
        this.#checkChannelsClaim(payload);
        const subscriptions = centrifugo ? subscriptionsOf(payload) : [];
        const listed = payload['channels'];
        // Centrifugo's tokens list the channels that a client reads
        const channels = centrifugo && Array.isArray(listed) ? { sub: listed } : listed;
        const unlisted = { sub: [...this.#unlisted, ...subscriptions.filter(isSharedName)], pub: this.#unlisted };
        const principal = { ...readClaims({ ...claims, channels: channels ?? unlisted }, tokenLifetimeMs), keyId: id };
        return centrifugo ? Object.assign(principal, { subscriptions }) : principal;
      } catch (error) {
        if (!(error instanceof errors.JWSSignatureVerificationFailed)) throw error;
      }
    }
    return null;
  }

  /**
   * Handles the Centrifugo claims that restrict a token. None is ignored silently: each takes effect, is refused, or
   * causes a warning.
   * @throws HalodError `unauthorized`
   */
  #applyCentrifugoClaims(payload: JWTPayload): JWTPayload {
    const { caps, allow, channels, subs } = payload;
    if (caps && typeOf(channels) !== 'an object')
      throw invalid('halod does not read its claim caps; give the rights as "channels": {"sub": […], "pub": […]}');
    if (caps || allow)
      this.#warnOnce(
        `a token's claim ${caps ? 'caps' : 'allow'} has no effect; rights come from channels and channel, and reading includes history and presence`,
      );
    if ([payload, ...Object.values(subs ?? {})].some((options) => (options as JWTPayload | null)?.['override']))
      this.#warnOnce(`a token's claim override has no effect, so it cannot hide its user from presence`);
    const expireAt = payload['expire_at'] ?? 0;
    if (typeof expireAt !== 'number') throw invalid('its expire_at must be a number of seconds since 1970');
    if (expireAt <= 0) return payload;
    if (expireAt * 1_000 + CLOCK_SKEW_MS < Date.now()) throw new ExpiredToken();
    return { ...payload, exp: Math.min(payload.exp!, expireAt) };
  }

  /** Some issuers, such as Cognito and Clerk, name the application in another claim than `aud`. @throws HalodError `unauthorized` */
  #checkAudience(payload: JWTPayload): void {
    const accepted: readonly unknown[] = this.#options.tokenAudience;
    if (accepted.length === 0 && payload.aud !== undefined)
      throw unauthorized(
        'the token names an audience (aud), which --token-audience must accept (in createNode: tokenAudience)',
      );
    if (accepted.length === 0 || accepted.includes('*')) return;
    const claim = AUDIENCE_CLAIMS.find((name) => payload[name] !== undefined);
    if (claim === undefined)
      throw unauthorized(
        `the token has no aud, azp or client_id; --token-audience '*' accepts such tokens (in createNode: tokenAudience)`,
      );
    if ([payload[claim]].flat().some((audience) => accepted.includes(audience))) return;
    throw unauthorized(
      `the token is for another application: its ${claim} does not match --token-audience (in createNode: tokenAudience)`,
    );
  }

  /** @throws HalodError `unauthorized` */
  #checkChannelsClaim({ channels }: JWTPayload): void {
    if ((channels ?? null) === null && this.#options.tokenRequireChannels)
      throw invalid(
        'it has no claim channels, which --token-require-channels refuses (in createNode: tokenRequireChannels)',
      );
    const parts = typeOf(channels) === 'an object' ? Object.keys(channels as object) : [];
    const other = parts.find((name) => name !== 'sub' && name !== 'pub');
    if (other !== undefined)
      this.#warnOnce(`${quoted(other)} in a token's claim channels is ignored; only sub and pub count`);
  }

  #warnOnce(text: string): void {
    if (this.#warned.has(text) || this.#warned.size >= WARNINGS_MAX) return;
    this.#warned.add(text);
    this.#ports.warn(text);
  }
}

function quoted(name: string): string {
  return JSON.stringify(name.slice(0, 50));
}

function unauthorized(message: string): HalodError {
  return new HalodError('unauthorized', message);
}

function invalid(why: string): HalodError {
  return unauthorized(`the token is not valid: ${why}`);
}

/** Explains common mistakes in passing a token, such as quotes around it. @throws HalodError `unauthorized` */
function checkForm(token: string): void {
  if (/^b['"]/.test(token)) throw invalid("it is written as b'…'; decode Python's bytes to a string");
  if (/^['"]/.test(token)) throw invalid('it is in quotes');
  if (/^bearer\s/i.test(token)) throw invalid('it begins with "Bearer", which is not part of it');
  if (token.startsWith('{')) throw invalid('it is JSON; pass only the field that has the token');
  const parts = token.split('.').length;
  if (parts !== 3) throw invalid(`a signed JWT has three parts with dots between them, and this has ${parts}`);
}

function toHalodError(error: unknown, errors: typeof import('jose')['errors']): HalodError {
  if (error instanceof HalodError) return error;
  if (error instanceof errors.JWTExpired) return new ExpiredToken();
  if (error instanceof errors.JWTInvalid) return invalid('its claims are not a JSON object');
  if (!(error instanceof errors.JWTClaimValidationFailed)) return invalid('its header or signature cannot be read');
  const { claim, reason, payload } = error;
  if (reason === 'missing') return invalid(`it has no ${claim}`);
  if (reason !== 'check_failed') return invalid(`its ${claim} must be a number of seconds since 1970`);
  if (claim === 'nbf') return notYetValid(claim, payload.nbf! * 1_000 - Date.now());
  return unauthorized(
    'the token is for another application: its iss does not match --token-issuer (in createNode: tokenIssuer)',
  );
}

/** The error is retryable, unless the time is further ahead than a wrong time zone can explain. */
function notYetValid(claim: 'nbf' | 'iat', aheadMs: number): HalodError {
  const message = `the token is not valid yet: its ${claim} is ${Math.ceil(aheadMs / 1_000)} s ahead of this node's clock; compare the clocks`;
  return new HalodError(aheadMs <= CLOCK_AHEAD_MAX_MS ? 'unavailable' : 'unauthorized', message);
}

function readClaims(payload: JWTPayload, lifetimeMs: number): Omit<Principal, 'keyId'> {
  // jose has checked that the times are numbers
  const { sub, exp, iat, jti, sockets } = payload as JWTPayload & { exp: number };
  if (typeof sub !== 'string') throw invalid(`its sub must be a string, not ${typeOf(sub)}`);
  if (sub === '') throw unauthorized('sub is empty; a token needs a user');
  const now = Date.now();
  const validFrom = iat === undefined ? now : iat * 1_000;
  if (validFrom > now + CLOCK_SKEW_MS) throw notYetValid('iat', validFrom - now);
  // if --token-lifetime is at its maximum of a year, a longer token is accepted, and `expiresAt` below cuts it to a year
  if (exp * 1_000 - validFrom > lifetimeMs + CLOCK_SKEW_MS && lifetimeMs < YEAR)
    throw unauthorized('the token is valid for longer than --token-lifetime allows (in createNode: tokenLifetimeMs)');
  if (typeof jti === 'string' && jti.length > LIMITS.revokedNameBytesMax)
    throw unauthorized(`the id of the token (jti) is longer than ${LIMITS.revokedNameBytesMax} characters`);
  // revocations are kept for a year at most, so no token may outlast that
  const expiresAt = Math.min(exp * 1_000, validFrom + YEAR);
  if (expiresAt + CLOCK_SKEW_MS < now) throw unauthorized('the token was issued more than a year ago');
  // a token without `iat` counts as old, so that any revocation of its user applies to it
  const times = { expiresAt, issuedAt: (iat ?? 0) * 1_000 };
  const id = jti === undefined ? {} : { tokenId: jti };
  const info = readInfo(payload['info']);
  return {
    user: readUser(sub),
    info,
    // an issuer may use a claim of this name for something else, which must not make the token invalid
    sockets: Array.isArray(sockets) ? sockets.filter((name) => typeof name === 'string') : [],
    grants: { ...readChannels(payload['channels']), ...times, ...id },
  };
}

/** The claim `channel` allows reading that channel. A name with `*` allows nothing, because it would act as a pattern. */
function readChannelToken(payload: JWTPayload, lifetimeMs: number): Omit<Principal, 'keyId'> {
  const { channel, client } = payload;
  if (typeof channel !== 'string') throw invalid(`its channel must be a string, not ${typeOf(channel)}`);
  const channels = { sub: channel.includes('*') ? [] : [channel] };
  return {
    ...readClaims({ ...payload, channels }, lifetimeMs),
    channel,
    ...(client ? { client: String(client) } : {}),
  };
}

/** The channels in the claim `subs`, and in `channels` if that is a list. Patterns in `channels` are skipped. */
function subscriptionsOf({ channels, subs }: JWTPayload): readonly string[] {
  const listed = Array.isArray(channels) ? (channels as string[]).filter((name) => !name.includes('*')) : [];
  return [...new Set([...listed, ...Object.keys(typeof subs === 'object' ? (subs ?? {}) : {})])];
}

function isSharedName(name: string): boolean {
  return !/^[@#]|\*/.test(name);
}

function readUser(sub: string): string {
  try {
    return checkUser(sub);
  } catch (error) {
    throw new HalodError((error as HalodError).code, `the token's sub is not valid: ${(error as Error).message}`);
  }
}

function typeOf(value: unknown): string {
  if (value === null) return 'null';
  return Array.isArray(value) ? 'a list' : typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

/** Returns a user's `info`, which others see in presence, as JSON; '' if there is none. @throws HalodError `unauthorized` */
export function readInfo(claim: unknown): string {
  try {
    return claim === undefined ? '' : encodeJson(claim, 'the info of the user', LIMITS.userInfoBytesMax);
  } catch (error) {
    throw unauthorized((error as Error).message);
  }
}

/** `["a:*"]` allows both subscribing and publishing, and `{"sub": […], "pub": […]}` separates them. */
function readChannels(claim: unknown): Pick<Grants, 'subscribe' | 'publish'> {
  if (Array.isArray(claim)) return { subscribe: readPatterns(claim), publish: readPatterns(claim) };
  if (typeof claim !== 'object')
    throw invalid(`its channels must be a list, or an object with sub and pub, not ${typeOf(claim)}`);
  const { sub, pub } = claim as { sub?: unknown; pub?: unknown };
  return { subscribe: readPatterns(sub ?? []), publish: readPatterns(pub ?? []) };
}

function readPatterns(value: unknown): readonly string[] {
  const fits = (pattern: unknown) => typeof pattern === 'string' && pattern.length <= LIMITS.channelBytesMax;
  if (!Array.isArray(value)) throw invalid(`sub and pub in its channels must be lists, not ${typeOf(value)}`);
  if (value.length > PATTERNS_MAX)
    throw invalid(`its channels has ${value.length} patterns, and may have ${PATTERNS_MAX}`);
  if (!value.every(fits))
    throw invalid(`each pattern in its channels must be a string of at most ${LIMITS.channelBytesMax} characters`);
  return value as string[];
}
