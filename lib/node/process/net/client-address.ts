/**
 * Finds the address of a client: that of its connection or, behind a trusted proxy, the address that the proxy adds to
 * `X-Forwarded-For`. The header is ignored from anyone else, because any client can send it.
 */
import type { IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { Networks } from '../../../config/networks.js';
import type { Waiter } from '../../../core/clients/session/waiting-line.js';

/**
 * Addresses without limits. Any of them may be a proxy that `--trust-proxy` does not name, and a limit would apply to all its
 * clients together.
 */
const UNLIMITED = new Networks(['loopback', 'private']);
/** Any client can cause the warning of a shared limit, so it is rare. */
const LIMIT_WARNING_INTERVAL_MS = 600_000;

export class ClientAddresses {
  readonly #proxies: Networks;
  readonly #warn: (text: string) => void;
  #hasWarned = false;
  #nextLimitWarningAt = 0;

  constructor(trustedProxies: readonly string[], warn: (text: string) => void) {
    this.#proxies = new Networks(trustedProxies);
    this.#warn = warn;
  }

  /** The client's address as the name of its quota, which for IPv6 is the /64 network; '' for an address without limits. */
  of(request: Pick<IncomingMessage, 'socket' | 'headers'>): string {
    let address = normalized(request.socket.remoteAddress ?? '');
    const header = request.headers['x-forwarded-for'];
    if (typeof header !== 'string') return quotaNameOf(address);
    if (!this.#proxies.has(address)) this.#warnOfProxy(address, header);
    else {
      // each proxy appends the address of its client, so go back from the end while the addresses are trusted proxies
      for (const hop of header.split(',').reverse()) {
        const next = addressIn(hop);
        if (next === '') break;
        address = next;
        if (!this.#proxies.has(address)) break;
      }
    }
    return quotaNameOf(address);
  }

  /** Call it when the request's address has reached a limit. Warns if that address claims to forward for another one. */
  onLimited(request: Pick<IncomingMessage, 'socket' | 'headers'>, now: number): void {
    const header = request.headers['x-forwarded-for'];
    if (typeof header !== 'string' || now < this.#nextLimitWarningAt) return;
    const address = this.of(request);
    if (networkOf(addressIn(header.split(',')[0]!)) === address) return;
    this.#nextLimitWarningAt = now + LIMIT_WARNING_INTERVAL_MS;
    this.#warn(
      `${address} has reached the limits for one address, and claims to forward for others; if it belongs to your proxy, host or CDN, add it to --trust-proxy`,
    );
  }

  /**
   * Warns about a private proxy that `--trust-proxy` does not name, because its clients have no limits by address. Local
   * clients, such as those of a development server's proxy, would have none anyway.
   */
  #warnOfProxy(address: string, forwardedFor: string): void {
    if (this.#hasWarned || !UNLIMITED.has(address)) return;
    if (
      forwardedFor
        .split(',')
        .map(addressIn)
        .every((hop) => hop === '' || UNLIMITED.has(hop))
    )
      return;
    this.#hasWarned = true;
    this.#warn(`there seems to be a proxy at ${address}; add --trust-proxy ${address} to limit its clients by address`);
  }
}

/** For a connection that has not sent a request yet. Health checks, other nodes and apps usually come from private addresses. */
export function waiterOf(socket: Socket): Waiter {
  const address = normalized(socket.remoteAddress ?? '');
  return { source: networkOf(address), isUrgent: UNLIMITED.has(address) };
}

function quotaNameOf(address: string): string {
  return UNLIMITED.has(address) ? '' : networkOf(address);
}

/** Removes the port or the brackets that some proxies add. Returns '' if it is not an address. */
function addressIn(hop: string): string {
  const text = hop.trim();
  const bare = /^\[([^\]]*)\]|^([\d.]+):\d+$/.exec(text);
  const address = normalized(bare?.[1] ?? bare?.[2] ?? text);
  return isIP(address) === 0 ? '' : address;
}

/** Removes the zone of a link-local address, and the prefix of an IPv4 address that was mapped into IPv6. */
function normalized(address: string): string {
  return address.replace(/%.*$/s, '').replace(/^::ffff:(?=[\d.]+$)/i, '');
}

/** Returns the /64 network of an IPv6 address, because providers give each customer a whole one. */
function networkOf(address: string): string {
  if (isIP(address) !== 6) return address;
  const [head = '', tail] = address.toLowerCase().split('::');
  const groups = head === '' ? [] : head.split(':');
  if (tail !== undefined) {
    const after = tail === '' ? [] : tail.split(':');
    while (groups.length + after.length < 8) groups.push('0');
    groups.push(...after);
  }
  return `${groups.slice(0, 4).join(':')}::/64`;
}
