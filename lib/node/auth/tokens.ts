/**
 * Verifies the tokens of clients, which are JWTs: those signed with HS256 against the configured secrets, all others against the
 * configured key set. Claims are only read after the signature was checked.
 */
import { subtle } from 'node:crypto';
import type { JWTPayload } from 'jose';
import { YEAR } from '../../config/kinds.js';
import type { NodeOptions } from '../../config/options.js';
import type { Grants } from '../../core/session/types.js';
import { HalodError } from '../../wire/errors.js';
import { LIMITS } from '../../wire/limits.js';
import { checkUser } from '../../wire/names.js';
import { encodeJson } from '../../wire/payload.js';
import { KEY_SET_TIMES, KeySet, type VerificationKey } from './key-set.js';

export interface Principal {
  readonly user: string;
  readonly grants: Grants;
  /** The application's `info` about the user, as JSON; '' if there is none. */
  readonly info: string;
  /** The key of the key set that signed the token; '' if none did. */
  readonly keyId: string;
  /** Patterns of the sockets that the token allows; absent if there is no token. */
  readonly sockets?: readonly string[];
}

export type TokenOptions = Pick<
  NodeOptions,
  'tokenSecret' | 'tokenJwks' | 'tokenAudience' | 'tokenIssuer' | 'tokenLifetimeMs'
>;

export interface TokenPorts {
  /** Logs a warning for operators. */
  warn(text: string): void;
  /** These keys were removed from the key set, so connections whose tokens they signed need new tokens. */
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
const CLOCK_AHEAD_MAX_MS = 15 * 3_600_000;
/** The first of these that a token has names the application that it is for. */
const AUDIENCE_CLAIMS = ['aud', 'azp', 'client_id'];
/** Channel patterns that a token may have for reading, and as many for publishing. */
const PATTERNS_MAX = 256;
/** Cached tokens. Without the cache, each publish over HTTP would check the client's token again. */
const CACHE_MAX = 10_000;

/** Called once for each secret, because importing a key takes as long as checking a signature. */
async function importSecret(secret: string): Promise<VerificationKey> {
  const hmac = { name: 'HMAC', hash: 'SHA-256' };
  return { id: '', key: await subtle.importKey('raw', new TextEncoder().encode(secret), hmac, false, ['verify']) };
}

export class Tokens {
  readonly #options: TokenOptions;
  readonly #ports: TokenPorts;
  #hasWarnedOfAudience = false;
  readonly #secrets: Promise<readonly VerificationKey[]>;
  readonly #keySet: KeySet | null;
  readonly #verified = new Map<string, Principal>();
  /** Checks in progress, by token, because a client may send many requests with the same token meanwhile. */
  readonly #checking = new Map<string, Promise<Principal>>();
  #refreshTimer: NodeJS.Timeout | undefined;

  constructor(options: TokenOptions, ports: TokenPorts) {
    this.#options = options;
    this.#ports = ports;
    this.#secrets = Promise.all(options.tokenSecret.map(importSecret));
    const onRemoved = (ids: ReadonlySet<string>): void => {
      for (const [token, { keyId }] of this.#verified) if (ids.has(keyId)) this.#verified.delete(token);
      ports.keysRemoved(ids);
    };
    const keySetPorts = { now: Date.now, warn: ports.warn, onRemoved };
    this.#keySet = options.tokenJwks === '' ? null : new KeySet(options.tokenJwks, keySetPorts);
  }

  /** @throws OptionError if the key set is a file that cannot be used */
  async start(): Promise<void> {
    const keySet = this.#keySet;
    if (keySet === null) return;
    await keySet.start();
    this.#refreshTimer = setInterval(() => void keySet.refresh(), KEY_SET_TIMES.refreshMs).unref();
  }

  stop(): void {
    clearInterval(this.#refreshTimer);
  }

  /** @throws HalodError `unauthorized`, or `unavailable` if the token cannot be checked now */
  async verify(token: string): Promise<Principal> {
    const known = this.#verified.get(token);
    if (known !== undefined && Date.now() < known.grants.expiresAt) return known;
    if (token.length > LIMITS.tokenBytesMax) throw new HalodError('unauthorized', 'the token is too long');
    let checking = this.#checking.get(token);
    if (checking === undefined) {
      checking = this.#check(token).finally(() => this.#checking.delete(token));
      this.#checking.set(token, checking);
    }
    const principal = await checking;
    this.#verified.set(token, principal);
    if (this.#verified.size > CACHE_MAX) this.#verified.delete(this.#verified.keys().next().value!);
    return principal;
  }

  async #check(token: string): Promise<Principal> {
    const { decodeProtectedHeader, errors } = await import('jose');
    try {
      const header = decodeProtectedHeader(token) as { alg: string; kid?: string };
      const keySet = this.#keySet;
      let principal: Principal | null = null;
      // the two kinds of algorithms never share a key, so that a public key is never used as an HMAC secret
      if (keySet === null || header.alg === 'HS256') principal = await this.#checkWith(await this.#secrets, token);
      else if (ASYMMETRIC_ALGORITHMS.includes(header.alg)) {
        const keys = await keySet.keysFor(header);
        principal = await this.#checkWith(keys, token);
        // without a key id, only the signature shows that the issuer has a new key
        if (keys.length > 0 && header.kid === undefined)
          principal ??= await this.#checkWith(await keySet.newestKeysFor(header), token);
      }
      if (principal !== null) return principal;
    } catch (error) {
      throw toHalodError(error, errors);
    }
    throw new HalodError('unauthorized', 'the token is not signed with a key that this node accepts');
  }

  /** null if none of the keys has signed the token. */
  async #checkWith(keys: readonly VerificationKey[], token: string): Promise<Principal | null> {
    const { jwtVerify, errors } = await import('jose');
    const { tokenIssuer, tokenLifetimeMs } = this.#options;
    for (const { id, key } of keys) {
      const isSymmetric = key.type === 'secret';
      try {
        const { payload } = await jwtVerify(token, key, {
          algorithms: isSymmetric ? ['HS256'] : ASYMMETRIC_ALGORITHMS,
          requiredClaims: ['sub', 'exp'],
          clockTolerance: CLOCK_SKEW_MS / 1_000,
          ...(tokenIssuer === '' ? {} : { issuer: tokenIssuer }),
        });
        this.#checkAudience(payload);
        return { ...readClaims(payload, tokenLifetimeMs, isSymmetric ? ['*'] : []), keyId: id };
      } catch (error) {
        if (!(error instanceof errors.JWSSignatureVerificationFailed)) throw error;
      }
    }
    return null;
  }

  /** Some issuers, such as Cognito and Clerk, name the application in another claim than `aud`. @throws HalodError `unauthorized` */
  #checkAudience(payload: JWTPayload): void {
    const accepted: readonly unknown[] = this.#options.tokenAudience;
    if (accepted.length === 0 && payload.aud !== undefined && !this.#hasWarnedOfAudience) {
      this.#hasWarnedOfAudience = true;
      this.#ports.warn(
        'a token names an audience (aud), which is not checked; set --token-audience if other applications share the secret',
      );
    }
    if (accepted.length === 0 || accepted.includes('*')) return;
    const claim = AUDIENCE_CLAIMS.find((name) => payload[name] !== undefined);
    if (claim === undefined) {
      throw new HalodError(
        'unauthorized',
        `the token has no aud, azp or client_id; --token-audience '*' accepts such tokens`,
      );
    }
    if ([payload[claim]].flat().some((audience) => accepted.includes(audience))) return;
    throw new HalodError(
      'unauthorized',
      `the token is for another application: its ${claim} does not match --token-audience`,
    );
  }
}

function toHalodError(error: unknown, errors: typeof import('jose')['errors']): HalodError {
  if (error instanceof HalodError) return error;
  if (error instanceof errors.JWTExpired) return new HalodError('unauthorized', 'the token has expired');
  if (!(error instanceof errors.JWTClaimValidationFailed))
    return new HalodError('unauthorized', 'the token is not valid');
  const { claim, reason, payload } = error;
  if (reason === 'missing') return new HalodError('unauthorized', `the token is not valid: it has no ${claim}`);
  if (reason !== 'check_failed')
    return new HalodError('unauthorized', `the token is not valid: its ${claim} is malformed`);
  if (claim === 'nbf') return notYetValid(claim, payload.nbf! * 1_000 - Date.now());
  return new HalodError('unauthorized', 'the token is for another application: its iss does not match --token-issuer');
}

/** The client tries again, unless the time is further ahead than a wrong time zone can explain. */
function notYetValid(claim: 'nbf' | 'iat', aheadMs: number): HalodError {
  const message = `the token is not valid yet: its ${claim} is ${Math.ceil(aheadMs / 1_000)} s ahead of this node's clock; compare the clocks`;
  return new HalodError(aheadMs <= CLOCK_AHEAD_MAX_MS ? 'unavailable' : 'unauthorized', message);
}

/** `defaultChannels` applies to a token without a channels claim. */
function readClaims(
  payload: JWTPayload,
  lifetimeMs: number,
  defaultChannels: readonly string[],
): Omit<Principal, 'keyId'> {
  const { sub, exp, iat, jti, sockets } = payload;
  if (typeof sub !== 'string' || typeof exp !== 'number') throw new HalodError('unauthorized', 'sub or exp is missing');
  if (sub === '') throw new HalodError('unauthorized', 'sub is empty; a token needs a user');
  const now = Date.now();
  const validFrom = iat === undefined ? now : iat * 1_000;
  if (validFrom > now + CLOCK_SKEW_MS) throw notYetValid('iat', validFrom - now);
  if (exp * 1_000 - validFrom > lifetimeMs + CLOCK_SKEW_MS && lifetimeMs < YEAR) {
    throw new HalodError('unauthorized', 'the token is valid for longer than --token-lifetime allows');
  }
  if (jti !== undefined && jti.length > LIMITS.revokedNameBytesMax) {
    throw new HalodError(
      'unauthorized',
      `the id of the token (jti) is longer than ${LIMITS.revokedNameBytesMax} characters`,
    );
  }
  // revocations are kept for a year at most, so no token may outlast that
  const expiresAt = Math.min(exp * 1_000, validFrom + YEAR);
  if (expiresAt + CLOCK_SKEW_MS < now)
    throw new HalodError('unauthorized', 'the token was issued more than a year ago');
  // a token without `iat` counts as old, so that any revocation of its user applies to it
  const times = { expiresAt, issuedAt: (iat ?? 0) * 1_000 };
  const id = jti === undefined ? {} : { tokenId: jti };
  const info = readInfo(payload['info']);
  return {
    user: checkUser(sub),
    info,
    // an issuer may use a claim of this name for something else, which must not make the token invalid
    sockets: Array.isArray(sockets) ? sockets.filter((name) => typeof name === 'string') : [],
    grants: { ...readChannels(payload['channels'] ?? defaultChannels), ...times, ...id },
  };
}

/** Returns a user's `info`, which others see in presence, as JSON; '' if there is none. @throws HalodError `unauthorized` */
export function readInfo(claim: unknown): string {
  try {
    return claim === undefined ? '' : encodeJson(claim, 'the info of the user', LIMITS.userInfoBytesMax);
  } catch (error) {
    throw new HalodError('unauthorized', (error as Error).message);
  }
}

/**
 * `["a:*"]` allows both subscribing and publishing, and `{"sub": […], "pub": […]}` separates them. A token without this
 * claim means `["*"]` if it is signed with a secret of the nodes. If it comes from an issuer, its user may only read their own
 * channel, because the issuer may not know about halod.
 */
function readChannels(claim: unknown): Pick<Grants, 'subscribe' | 'publish'> {
  if (Array.isArray(claim)) return { subscribe: readPatterns(claim), publish: readPatterns(claim) };
  if (typeof claim !== 'object') throw new HalodError('unauthorized', 'the channels claim is malformed');
  const { sub, pub } = claim as { sub?: unknown; pub?: unknown };
  return { subscribe: readPatterns(sub ?? []), publish: readPatterns(pub ?? []) };
}

function readPatterns(value: unknown): readonly string[] {
  const fits = (pattern: unknown) => typeof pattern === 'string' && pattern.length <= LIMITS.channelBytesMax;
  if (!Array.isArray(value) || value.length > PATTERNS_MAX || !value.every(fits)) {
    throw new HalodError('unauthorized', 'the channels claim is malformed');
  }
  return value as string[];
}
