/**
 * Failover between app servers that have no load balancer in front. A node in an app does not redirect clients, because
 * it cannot know whether they can reach the other servers. But a client that has reached this server directly can
 * probably reach the others too, so it receives their URLs.
 */
import type { IncomingMessage } from 'node:http';
import { LIMITS } from '../../../base/limits.js';
import { isLoopback } from '../../../config/openness.js';
import type { DirectUrlOf } from '../../../core/clients/session/types.js';

const NO_USABLE_URL = '';
const PROXY_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip'];

export class DirectUrls {
  readonly #own: URL;
  /** The names under which the nodes know each other. */
  readonly #hosts: ReadonlySet<string>;
  readonly #usesCookies: boolean;

  /** `usesCookies`: the app identifies clients by their requests, and a browser sends a host's cookies to no other host. */
  constructor(ownUrl: string, seeds: readonly string[], usesCookies: boolean) {
    this.#own = new URL(ownUrl);
    this.#hosts = new Set([ownUrl, ...seeds].map((url) => new URL(url).hostname));
    this.#usesCookies = usesCookies;
  }

  /** A function from a node's URL to the one that this client can use; undefined if the request may have come through a proxy. */
  for({ headers, socket }: IncomingMessage): DirectUrlOf | undefined {
    if (PROXY_HEADERS.some((name) => headers[name] !== undefined)) return undefined;
    const asked = this.#parseIfKnownHost(`${this.#own.protocol}//${headers.host}`);
    const defaultPort = this.#own.protocol === 'https:' ? 443 : 80;
    if (asked === null || Number(asked.port || defaultPort) !== socket.localPort) return undefined;
    // a proxy may have replaced the host, but not the address of the page
    const page = headers.origin ?? headers.referer;
    if (page !== undefined && this.#parseIfKnownHost(page) === null) return undefined;
    return this.#translatorFor(asked.hostname);
  }

  #translatorFor(askedHost: string): DirectUrlOf {
    return (nodeUrl) => {
      if (!URL.canParse(nodeUrl)) return NO_USABLE_URL;
      const url = new URL(nodeUrl);
      if (url.host === this.#own.host) return NO_USABLE_URL;
      // another port of this machine, under the name that the client's cookies belong to
      if (url.hostname === this.#own.hostname) url.hostname = askedHost;
      // the other machine would not know the user, or would refuse a page of this machine's loopback address
      else if (this.#usesCookies || isLoopback(askedHost) !== isLoopback(url.hostname)) return NO_USABLE_URL;
      return url.href.replace(/\/$/, '');
    };
  }

  #parseIfKnownHost(text: string): URL | null {
    const truncated = text.slice(0, LIMITS.urlBytesMax);
    const url = URL.canParse(truncated) ? new URL(truncated) : null;
    return url !== null && (this.#hosts.has(url.hostname) || isLoopback(url.hostname)) ? url : null;
  }
}
