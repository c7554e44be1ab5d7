/**
 * The public keys for checking tokens, from a file or from the issuer's URL. They are read again every minute, so a key
 * stops working soon after the issuer has removed it. While the issuer cannot be reached, the known keys stay valid for a day.
 */
import { isDeepStrictEqual } from 'node:util';
import type { createLocalJWKSet, JSONWebKeySet, JWSHeaderParameters } from 'jose';
import { HalodError } from '../../../base/errors.js';
import { OptionError } from '../../../config/options.js';
import { parseJsonText, readTextFile } from '../../../config/text.js';
import { readText } from '../../process/net/read-text.js';
import { loadJose } from './load-jose.js';

export interface VerificationKey {
  /** The text of an HS256 key. No key of a key set has it. */
  readonly secret?: string;
  /** The key's thumbprint, or `idOfSecret` for a secret. It is not `kid`, which an issuer may reuse for a new key. */
  readonly id: string;
  readonly key: CryptoKey;
}

export interface KeySetPorts {
  /** Milliseconds since 1970. */
  now(): number;
  warn(text: string): void;
  onReadFailed?(): void;
  /** Tokens that were signed with these keys are no longer valid. */
  onRemoved(ids: ReadonlySet<string>): void;
}

export const KEY_SET_TIMES = {
  refreshMs: 60_000,
  /** A token with an unknown key makes the node read the set again at once, but only if the last try was this long ago. */
  onDemandMs: 10_000,
  /** How long the known keys are used while the issuer cannot be reached. */
  keepMs: 86_400_000,
  timeoutMs: 5_000,
} as const;

const SET_CHARACTERS_MAX = 1024 * 1024;

export class KeySet {
  readonly #source: string;
  readonly #ports: KeySetPorts;
  readonly #thumbprints = new WeakMap<CryptoKey, string>();
  #keys: { readonly find: ReturnType<typeof createLocalJWKSet>; readonly readAt: number } | null = null;
  /** Thumbprints of the keys that were read last, even if they are too old to be used. */
  #lastReadIds: ReadonlySet<string> = new Set();
  #reading: Promise<void> | null = null;
  #triedAt: number | null = null;
  /** Why the last read failed; '' if it succeeded. */
  #failure = '';

  constructor(source: string, ports: KeySetPorts) {
    this.#source = source;
    this.#ports = ports;
  }

  /** @throws OptionError if a file does not hold a key set. A URL that cannot be reached is read again later. */
  async start(): Promise<void> {
    const reading = this.refresh();
    if (isUrl(this.#source)) return;
    await reading;
    if (this.#keys === null) throw new OptionError('--token-jwks', `--token-jwks: ${this.#failure}`);
  }

  /** The keys that may have signed a token with this header. @throws HalodError `unavailable` */
  async keysFor(header: JWSHeaderParameters): Promise<VerificationKey[]> {
    const known = await this.#find(header);
    return known.length > 0 ? known : this.newestKeysFor(header);
  }

  /** Like `keysFor`, but reads the set again first, in case the issuer has a new key. @throws HalodError `unavailable` */
  async newestKeysFor(header: JWSHeaderParameters): Promise<VerificationKey[]> {
    const isDue = this.#triedAt === null || this.#ports.now() - this.#triedAt >= KEY_SET_TIMES.onDemandMs;
    const mayRead = this.#reading !== null || isDue;
    if (!mayRead && this.#failure === '') {
      throw new HalodError(
        'unavailable',
        'the key of the token is not known; the node soon reads the keys again, so try again',
      );
    }
    if (mayRead) await this.refresh();
    const found = await this.#find(header);
    if (this.#failure === '') return found;
    throw new HalodError('unavailable', 'the keys that sign tokens cannot be read now; try again');
  }

  /** Reads the keys again. Never rejects: if that fails, the known keys stay in use for up to a day. */
  refresh(): Promise<void> {
    this.#reading ??= this.#read().finally(() => {
      this.#reading = null;
    });
    return this.#reading;
  }

  /** Like `refresh`, but rejects if that fails. Resolves with whether the keys have changed. */
  async reload(): Promise<boolean> {
    const before = this.#lastReadIds;
    // a read that is under way may have begun before the change
    await this.#reading;
    await this.refresh();
    const hasChanged = !isDeepStrictEqual(before, this.#lastReadIds);
    if (this.#failure !== '' && !hasChanged) throw new Error(this.#failure);
    return hasChanged;
  }

  async #read(): Promise<void> {
    this.#triedAt = this.#ports.now();
    try {
      const text = await (isUrl(this.#source) ? download(this.#source) : readTextFile(this.#source));
      await this.#replace(parseJsonText(text) as JSONWebKeySet);
    } catch (error) {
      return this.#onFailure(`${this.#source} does not give a JSON Web Key Set: ${reasonOf(error)}`);
    }
    if (this.#failure !== '') this.#ports.warn(`${this.#source} can be read again`);
    this.#failure = '';
  }

  #onFailure(failure: string): void {
    this.#ports.onReadFailed?.();
    const isFirstFailure = this.#failure === '';
    this.#failure = failure;
    const keysExpireAt = (this.#keys?.readAt ?? 0) + KEY_SET_TIMES.keepMs;
    if (this.#keys !== null && keysExpireAt <= this.#ports.now()) {
      this.#keys = null;
      this.#ports.warn(`${failure}; the last keys are a day old, so clients with a token must try again later`);
    } else if (isFirstFailure) {
      const consequence =
        this.#keys === null
          ? 'clients with a token must try again later'
          : `tokens are checked with the last keys until ${new Date(keysExpireAt).toISOString()}`;
      this.#ports.warn(`${failure}; ${consequence}`);
    }
  }

  async #replace(set: JSONWebKeySet): Promise<void> {
    const { createLocalJWKSet, calculateJwkThumbprint } = await loadJose();
    if (!Array.isArray(set?.keys)) throw new Error('it has no list "keys"');
    const find = createLocalJWKSet(set);
    const ids = new Set(await Promise.all(set.keys.map((jwk) => calculateJwkThumbprint(jwk).catch(() => ''))));
    // '' stands for keys of an unknown type, which sign no tokens
    ids.delete('');
    const removed = new Set([...this.#lastReadIds].filter((id) => !ids.has(id)));
    this.#lastReadIds = ids;
    this.#keys = set.keys.length === 0 ? null : { find, readAt: this.#ports.now() };
    if (removed.size > 0) {
      this.#ports.warn(`--token-jwks has withdrawn ${removed.size} of its keys, whose tokens are no longer accepted`);
      this.#ports.onRemoved(removed);
    }
    // An empty set withdraws all keys. It may be the issuer's mistake, so it also counts as a failure, and clients try again.
    if (this.#keys === null) throw new Error('it holds no keys');
  }

  async #find(header: JWSHeaderParameters): Promise<VerificationKey[]> {
    if (this.#keys === null) return [];
    const { errors } = await loadJose();
    const found: CryptoKey[] = [];
    try {
      found.push(await this.#keys.find(header));
    } catch (error) {
      // a token without a key id may be signed with any key of its algorithm
      if (error instanceof errors.JWKSMultipleMatchingKeys) for await (const key of error) found.push(key);
    }
    return Promise.all(found.map(async (key) => ({ id: await this.#thumbprintOf(key), key })));
  }

  async #thumbprintOf(key: CryptoKey): Promise<string> {
    const known = this.#thumbprints.get(key);
    if (known !== undefined) return known;
    const { calculateJwkThumbprint, exportJWK } = await loadJose();
    const id = await calculateJwkThumbprint(await exportJWK(key));
    this.#thumbprints.set(key, id);
    return id;
  }
}

function isUrl(source: string): boolean {
  return /^https?:\/\//i.test(source);
}

async function download(url: string): Promise<string> {
  const response = await fetch(url, {
    headers: { accept: 'application/json' },
    redirect: 'error',
    signal: AbortSignal.timeout(KEY_SET_TIMES.timeoutMs),
  });
  if (!response.ok) throw new Error(`it answered ${response.status}`);
  return readText(response, SET_CHARACTERS_MAX);
}

/** `fetch` puts the network error into `cause`. */
function reasonOf(error: unknown): string {
  const { cause, message } = error as Error & { cause?: NodeJS.ErrnoException };
  return cause?.code ?? (cause?.message || message);
}
