/** Recognises the API keys of a node, and the limited keys that were derived from them. */
import { timingSafeEqual } from 'node:crypto';
import { remember } from '../../../base/remember.js';
import { APP_GRANTS } from '../../../core/delivery/grants.js';
import { claimOf, rightsOf, signedKey } from './limited-key.js';
import { idOfSecret, type Principal } from './tokens.js';

/** Without the cache, each request with a limited key would compute its signature several times. */
const CACHE_MAX = 1_000;

export class ApiKeys {
  readonly #keys: readonly { readonly text: string; readonly bytes: Buffer; readonly app: Principal }[];
  readonly #verifiedLimitedKeys = new Map<string, Principal>();

  constructor(keys: readonly string[]) {
    this.#keys = keys.map((text) => ({
      text,
      bytes: Buffer.from(text),
      app: { user: '', grants: APP_GRANTS, info: '', keyId: idOfSecret('api', text) },
    }));
  }

  get isEmpty(): boolean {
    return this.#keys.length === 0;
  }

  /** The `keyId` of each API key. A limited key has the id of the key that it was derived from. */
  get ids(): string[] {
    return this.#keys.map(({ app }) => app.keyId);
  }

  /** Undefined unless `bearer`, from the Authorization header, is one of the keys or was derived from one. */
  identify(bearer: string): Principal | undefined {
    if (bearer === '' || this.isEmpty) return undefined;
    const given = Buffer.from(bearer);
    const app = this.#keys.find(({ bytes }) => isSameSecret(given, bytes))?.app;
    return app ?? this.#verifiedLimitedKeys.get(bearer) ?? this.#verifyLimitedKey(bearer, given);
  }

  #verifyLimitedKey(bearer: string, given: Buffer): Principal | undefined {
    const encodedRights = claimOf(bearer);
    if (encodedRights === undefined) return undefined;
    const signer = this.#keys.find(({ text }) => isSameSecret(given, Buffer.from(signedKey(text, encodedRights))));
    if (signer === undefined) return undefined;
    const rights = rightsOf(encodedRights);
    const grants = { ...APP_GRANTS, subscribe: rights.read, publish: rights.publish };
    const principal = { ...signer.app, grants, rights, sockets: [] };
    remember(this.#verifiedLimitedKeys, bearer, principal, CACHE_MAX);
    return principal;
  }
}

/** Compares in constant time, so that the timing reveals neither the key's content nor its length. */
function isSameSecret(given: Buffer, key: Buffer): boolean {
  const hasSameLength = given.length === key.length;
  return timingSafeEqual(given, hasSameLength ? key : given) && hasSameLength;
}
