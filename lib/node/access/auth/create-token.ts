/** Creates tokens for clients, signed with a secret that the nodes accept. */
import type { JWTPayload } from 'jose';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { warnOfMisspellings } from '../../../base/misspelling.js';
import { duration, SECOND, YEAR } from '../../../config/kinds.js';
import { readValue } from '../../../config/values.js';
import { checkUser } from '../../../wire/names.js';
import { encodeJson } from '../../../wire/payload.js';
import { loadJose } from './load-jose.js';

/** The contents of a token, and the secret that signs it. */
export interface NewToken {
  /** The user's name, which becomes the claim `sub`. */
  readonly user: string;
  /** One of the secrets that nodes have as `tokenSecret`. */
  readonly secret: string;
  /** How long the token is valid: seconds, or a text such as `10m`. The default is one hour. */
  readonly expires?: number | string;
  /** Patterns of the channels for reading (`sub`) and for publishing (`pub`), or one list for both. The default is none. */
  readonly channels?: readonly string[] | { readonly sub?: readonly string[]; readonly pub?: readonly string[] };
  /** Names of the sockets that the user may open. The default is none. */
  readonly sockets?: readonly string[];
  /** Any JSON value that others see in presence. */
  readonly info?: unknown;
  /** The claim `aud`, for nodes that have `tokenAudience`. */
  readonly audience?: string;
  /** The claim `iss`, for nodes that have `tokenIssuer`. */
  readonly issuer?: string;
}

const OPTION_NAMES: readonly (keyof NewToken)[] = [
  'user',
  'secret',
  'expires',
  'channels',
  'sockets',
  'info',
  'audience',
  'issuer',
];

/**
 * Creates a JWT with which a client authenticates, signed with HS256.
 * @throws HalodError `bad-request`, or OptionError if `expires` is not valid
 * @example
 * ```ts
 * import { createToken } from 'halod/token';
 *
 * const token = await createToken({
 *   user: 'alice',
 *   secret: process.env.HALOD_TOKEN_SECRET!,
 *   channels: { sub: ['room:*'], pub: ['room:1'] },
 *   expires: '12h',
 * });
 * ```
 */
export async function createToken(token: NewToken): Promise<string> {
  const { user, secret, expires = '1h', channels, sockets, info, audience, issuer } = token;
  warnOfMisspellings(Object.keys(token), OPTION_NAMES);
  if (checkUser(user) === '') throw new HalodError('bad-request', 'a token needs a user');
  // a secret that is undefined would sign with an empty key
  if (typeof secret !== 'string' || secret === '')
    throw new HalodError('bad-request', 'the secret is empty or not a string');
  const infoJson = info === undefined ? '' : encodeJson(info, 'the info of the user', LIMITS.userInfoBytesMax);
  const checkedInfo: unknown = infoJson === '' ? undefined : JSON.parse(infoJson);
  const validMs = readValue({ kind: duration(SECOND, YEAR) }, expires, 'expires') as number;
  const { SignJWT } = await loadJose();
  const now = Date.now();
  // claims that are undefined do not appear in the token's JSON
  return new SignJWT({ channels, sockets, info: checkedInfo, aud: audience, iss: issuer } as JWTPayload)
    .setProtectedHeader({ alg: 'HS256', typ: 'JWT' })
    .setSubject(user)
    .setIssuedAt(Math.floor(now / 1_000))
    .setExpirationTime(Math.floor((now + validMs) / 1_000))
    .sign(new TextEncoder().encode(secret));
}
