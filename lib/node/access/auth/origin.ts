/**
 * Checks which web pages may use a node. The first case that applies decides:
 * - with `--origin`, pages of these origins and of the nodes themselves;
 * - if an app identifies clients by their cookies, only the app's own pages, because browsers add cookies to any request;
 * - if clients need tokens, all pages, because browsers do not add tokens by themselves;
 * - otherwise, only pages from this machine and the hosts of the cluster's nodes, because any page could claim to be any user.
 */

import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { nodeUrlOf } from '../../../config/node-url.js';
import { isLoopback, usesTokens } from '../../../config/openness.js';
import type { NodeOptions } from '../../../config/options.js';
import type { Core } from '../../../core/core.js';
import type { NodeId } from '../../../wire/ids.js';
import { readTarget } from '../../process/net/target.js';
import type { Stats } from '../../process/stats.js';
import type { Authenticator } from './authenticator.js';
import { credentialsFrom } from './credentials.js';
import { isForwarded } from './forwarded.js';
import { createOriginProof, isValidOriginProof, ORIGIN_PROOF_PARAMETER, type Signer } from './origin-proof.js';

type RequestHead = Pick<IncomingMessage, 'method' | 'url' | 'headers'>;

const NODE_HOSTS_REFRESH_MS = 5_000;
/** Names that no one can register, so they cannot belong to a foreign site. */
const PRIVATE_NAME = /^[^.]+$|\.(?:home\.arpa|internal|lan|local|localhost|svc|test)$/;
const ANY_SITE = /^(?:[^/]*\/\/)?[*.]+(?::[^/]*)?\/?$/;

export class Origins {
  readonly #authenticator: Pick<Authenticator, 'isApiKey' | 'refusesForwarded'>;
  readonly #signer: Signer;
  readonly #stats: Stats;
  readonly #core: () => Pick<Core, 'cluster' | 'membership'>;
  readonly #requiresTokens: boolean;
  readonly #usesCookies: boolean;
  /** From `--origin`. */
  readonly #patterns: readonly RegExp[];
  /** `#patterns` without those that match every site, such as `*` and `https://*`. */
  readonly #specificPatterns: readonly RegExp[];
  readonly #configuredHosts: ReadonlySet<string>;
  /** Caches the last `Host` header that is always allowed. Nearly all requests have the same one, and parsing is slow. */
  #lastAllowedHost: string | null = null;
  #nodeHosts: ReadonlySet<string> = new Set();
  #nodeHostsExpireAt = 0;

  /** `usesCookies`: an app identifies clients from their requests, usually by cookies. */
  constructor(
    options: NodeOptions,
    usesCookies: boolean,
    authenticator: Pick<Authenticator, 'isApiKey' | 'refusesForwarded'>,
    signer: Signer,
    stats: Stats,
    core: () => Pick<Core, 'cluster' | 'membership'>,
  ) {
    this.#authenticator = authenticator;
    this.#signer = signer;
    this.#stats = stats;
    this.#core = core;
    this.#requiresTokens = usesTokens(options) && !usesCookies;
    this.#usesCookies = usesCookies;
    this.#patterns = options.origins.map(patternOf);
    this.#specificPatterns = this.#patterns.filter((_, i) => !ANY_SITE.test(options.origins[i]!));
    const nodeUrls = [options.advertise, ...options.seeds.map((seed) => nodeUrlOf(seed))].filter(Boolean);
    this.#configuredHosts = new Set([options.host.toLowerCase(), ...nodeUrls.map(hostOf)]);
  }

  /** @throws HalodError `forbidden` */
  check(request: RequestHead): void {
    const { host, origin } = request.headers;
    if (this.#authenticator.refusesForwarded && isForwarded(request.headers))
      this.#refuse('halod dev refuses requests that a proxy has forwarded; use halod start, with credentials');
    if (!this.allowsHost(request)) {
      this.#refuse(
        `this node does not accept the host name ${JSON.stringify(host)}; set the option advertise or origins (--origin)`,
      );
    }
    if (!this.#allowsOrigin(request)) {
      const page = origin === 'null' ? 'an opaque origin' : JSON.stringify(origin);
      this.#refuse(`pages of ${page} may not use this node; allow them with the option origins (--origin)`);
    }
  }

  /**
   * Whether CORS may allow credentials. The page must come from a node or from a named site, so `--origin '*'` is not
   * enough. Nor is the origin `null` with a proof, because any page can obtain a proof elsewhere.
   */
  allowsCookies(request: RequestHead): boolean {
    const { origin } = request.headers;
    if (origin === undefined || origin === 'null' || !this.#refusesSomeSites) return false;
    return this.#matchesPattern(origin, this.#specificPatterns) || this.#isOwnPage(origin, request);
  }

  #refuse(why: string): never {
    this.#stats.refusedOrigins++;
    throw new HalodError('forbidden', why.slice(0, 200));
  }

  /** For the URL of a redirect: proof that this node has accepted the request's origin. Null if none is needed. */
  originProofFor({ headers }: RequestHead): string | null {
    return headers.origin !== undefined && this.#refusesSomeSites ? createOriginProof(this.#signer, Date.now()) : null;
  }

  /**
   * Prevents DNS rebinding: a foreign site can point its own name at this machine, and its pages then have the same origin
   * as the node. But their requests still name the foreign host, and have no token, cookie or API key.
   */
  allowsHost({ url = '/', headers }: RequestHead): boolean {
    if (this.#requiresTokens || this.#usesCookies || headers.host === undefined) return true;
    if (headers.host === this.#lastAllowedHost) return true;
    const host = hostOf(`http://${headers.host}`);
    const isIpAddress = isIP(host.replace(/^\[|\]$/g, '')) !== 0;
    if (isIpAddress || PRIVATE_NAME.test(host) || this.#configuredHosts.has(host)) {
      this.#lastAllowedHost = headers.host;
      return true;
    }
    if (this.#isHostOfNode(host)) return true;
    if (this.#matchesPattern(`http://${host}`) || this.#matchesPattern(`https://${host}`)) return true;
    return this.#authenticator.isApiKey(credentialsFrom({ headers }, readTarget(url).query).bearer);
  }

  #allowsOrigin(request: RequestHead): boolean {
    const { origin } = request.headers;
    if (request.headers['sec-fetch-site'] === 'same-origin') return true;
    if (origin === undefined || !this.#refusesSomeSites || this.#matchesPattern(origin)) return true;
    // browsers send `null` after a redirect from another node, which has checked the real origin
    return origin === 'null' ? this.#hasOriginProof(request) : this.#isOwnPage(origin, request);
  }

  #isOwnPage(origin: string, { headers: { host, 'x-forwarded-host': publicHost } }: RequestHead): boolean {
    const pageHost = hostOf(origin);
    if (pageHost === '') return false;
    // pages that nodes serve themselves
    if (this.#configuredHosts.has(pageHost) || this.#isHostOfNode(pageHost) || pageHost === hostOf(`http://${host}`))
      return true;
    // a page of another site cannot set X-Forwarded-Host
    if (typeof publicHost === 'string' && pageHost === hostOf(`http://${publicHost}`)) return true;
    // if the app uses cookies, a page of any local program could act as the user, so it is only allowed if the app is local too
    const allowsLocalPages = !this.#usesCookies || isLoopback(hostOf(`http://${publicHost ?? host}`));
    return this.#patterns.length === 0 && isLoopback(pageHost) && allowsLocalPages;
  }

  get #refusesSomeSites(): boolean {
    return !this.#requiresTokens || this.#patterns.length > 0;
  }

  #matchesPattern(origin: string, patterns = this.#patterns): boolean {
    // a pattern with two stars takes quadratic time on a long origin
    if (origin.length > LIMITS.urlBytesMax) return false;
    return patterns.some((pattern) => pattern.test(origin.toLowerCase()));
  }

  #hasOriginProof({ url = '/' }: RequestHead): boolean {
    const proof = readTarget(url).query.get(ORIGIN_PROOF_PARAMETER);
    const keyOf = (node: NodeId): Uint8Array | undefined => this.#core().membership.get(node)?.record.key;
    return proof !== null && isValidOriginProof(proof, keyOf, Date.now());
  }

  get #nodeUrls(): string[] {
    const { nodes } = this.#core().cluster();
    return nodes.map(({ url }) => url);
  }

  #isHostOfNode(host: string): boolean {
    if (performance.now() >= this.#nodeHostsExpireAt) {
      this.#nodeHostsExpireAt = performance.now() + NODE_HOSTS_REFRESH_MS;
      this.#nodeHosts = new Set(this.#nodeUrls.map(hostOf));
    }
    return this.#nodeHosts.has(host);
  }
}

/** In `https://*.example.com` the star matches any part of the host. */
function patternOf(origin: string): RegExp {
  const parts = origin.toLowerCase().replace(/\/$/, '').split('*');
  const escaped = parts.map((part) => part.replace(/[.+?^${}()|[\]\\]/g, '\\$&'));
  return origin === '*' ? /^/ : new RegExp(`^${escaped.join('[^/:]*')}$`);
}

/** Returns '' if the URL is invalid, or longer than a node's URL can be: normalising 16 kB of Unicode would take 40 ms. */
function hostOf(url: string): string {
  return url.length <= LIMITS.urlBytesMax && URL.canParse(url) ? new URL(url).hostname.toLowerCase() : '';
}
