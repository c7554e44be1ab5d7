/**
 * Incoming links whose other side has not yet proved that it knows a cluster secret. Silent connections must not use up the limit
 * and lock real nodes out. So a new link is always accepted, and if there are too many, an old one is closed. A real node's
 * link is hardly ever that old, because it stays here for only one round trip.
 */
import type { IncomingMessage } from 'node:http';
import { LIMITS } from '../../../base/limits.js';

const LOOPBACK = /^(::ffff:)?127\.|^::1$/;
const ADDRESS_CHARACTERS_MAX = 64;

export class UnprovenLinks<T> {
  /** By address, oldest first. */
  readonly #byAddress = new Map<string, Set<T>>();
  readonly #addressOf = new Map<T, string>();

  /**
   * If there are too many links, returns one that the caller must close and `delete`: the oldest from `address` if that has too
   * many, otherwise the oldest from the address with the most.
   */
  add(link: T, address: string): T | undefined {
    const links = this.#byAddress.get(address) ?? new Set();
    links.add(link);
    this.#byAddress.set(address, links);
    this.#addressOf.set(link, address);
    if (links.size > LIMITS.unprovenLinksPerAddressMax) return oldestOf(links);
    return this.#addressOf.size > LIMITS.unprovenLinksMax ? oldestOf(this.#largestGroup) : undefined;
  }

  delete(link: T): void {
    const address = this.#addressOf.get(link);
    if (address === undefined) return;
    this.#addressOf.delete(link);
    const links = this.#byAddress.get(address)!;
    links.delete(link);
    if (links.size === 0) this.#byAddress.delete(address);
  }

  [Symbol.iterator](): IterableIterator<T> {
    return this.#addressOf.keys();
  }

  get #largestGroup(): Set<T> {
    let largest = new Set<T>();
    for (const links of this.#byAddress.values()) if (links.size > largest.size) largest = links;
    return largest;
  }
}

function oldestOf<T>(set: Set<T>): T {
  return set.values().next().value as T;
}

/**
 * The address that a request comes from. A proxy on this machine connects from loopback and appends the address of its
 * client to x-forwarded-for, so the last one there is the right one.
 */
export function addressOf(request: IncomingMessage): string {
  const remote = request.socket.remoteAddress ?? '';
  const forwarded = request.headers['x-forwarded-for'];
  if (!LOOPBACK.test(remote) || forwarded === undefined) return remote;
  const last = String(forwarded).split(',').at(-1)!.trim();
  return last === '' ? remote : last.slice(0, ADDRESS_CHARACTERS_MAX);
}
