/**
 * Decides where a client connects next, and when: first to the nodes that its previous node recommended, then to the configured
 * addresses in turn, and then to the previous node itself, which may be the only one that comes back.
 */
import { ARRIVALS_PER_SERVED, TIMEOUTS } from '../../base/timeouts.js';
import { backoffMs } from './backoff.js';
import type { ClientRandom, ConnectionOptions } from './ports.js';

/** In case a faulty node sends a long list. */
const FALLBACKS_MAX = 16;
/**
 * Caps the backoff after a node could not serve the client. By default, `triesMax` limits each wait to 1.6 s. The cap
 * lasts for `forMs`, which is long enough to try several silent nodes.
 */
const UNSERVED_BACKOFF = { triesMax: 3, forMs: 60_000 } as const;

/**
 * How long a client that returns in a crowd waits for its socket. `spreadMs` grows with the crowd, and `perSpread` is so large that
 * a few hundred clients reach the cap, because the nodes may be cold. Behind a load balancer, the socket may instead have been
 * sent to a node that is gone.
 */
const PATIENCE = { perSpread: 1_000, directMs: 30_000, balancedMs: 15_000 } as const;

export class NodeSelector {
  readonly #options: ConnectionOptions;
  readonly #random: ClientRandom;
  /** The configured addresses, starting at a random one, so that clients with the same list spread over the nodes. */
  readonly #configured: readonly string[];
  #hasFallbacks = false;
  #lastUrl = '';
  /** The addresses that `pick` tries in turn, now at `#index`. */
  #urls: readonly string[];
  #index = 0;
  #tries = 0;
  #shortBackoffUntil = 0;
  /** URLs of nodes that refused or broke a connection, and until when they are skipped. */
  readonly #avoidedUntil = new Map<string, number>();

  constructor(options: ConnectionOptions, random: ClientRandom) {
    this.#options = options;
    this.#random = random;
    const start = Math.floor(random.next() * options.urls.length);
    this.#configured = [...options.urls.slice(start), ...options.urls.slice(0, start)];
    this.#urls = this.#configured;
  }

  /** `next`: the URLs that the node recommends in case it dies. `lastUrl`: where the client has reached that node. */
  setFallbacks(next: readonly string[], lastUrl = this.#lastUrl): void {
    this.#hasFallbacks = next.length > 0;
    this.#lastUrl = lastUrl;
    this.#urls = [...new Set([...next.slice(0, FALLBACKS_MAX), ...this.#configured, lastUrl])];
    this.#index = 0;
  }

  pick(now: number): string {
    if (now < this.#shortBackoffUntil) this.#tries = Math.min(this.#tries, UNSERVED_BACKOFF.triesMax);
    // if all addresses are avoided, take the one that failed longest ago
    const at = Math.max(now, Math.min(...this.#urls.map((url) => this.#avoidedUntil.get(url) ?? 0)));
    while (this.avoids(this.#urls[this.#index]!, at)) this.#selectNext();
    return this.#urls[this.#index]!;
  }

  findAlternative(now: number): string | undefined {
    return this.#urls.find((url) => !this.avoids(url, now));
  }

  /** A configured address other than `url`; if there is none, `url` itself, because a load balancer may choose another node. */
  otherThan(url: string): string {
    return this.#configured.find((other) => other !== url) ?? url;
  }

  avoids(url: string, now: number): boolean {
    return (this.#avoidedUntil.get(url) ?? 0) > now;
  }

  /**
   * A connection that had been ready was lost. Starts over with the recommended nodes, and returns how long to wait
   * before the next attempt. `spreadMs`: the node's clients spread their reconnects over this time.
   */
  backoffAfterLoss(wasStable: boolean, spreadMs: number, isNodeGone: boolean): number {
    if (wasStable) this.#tries = 0;
    this.#index = 0;
    // if the connection was stable and other nodes are known, spreading is enough
    const minMs = wasStable && this.#hasFallbacks ? 0 : this.#nextBackoffMs(isNodeGone);
    return Math.max(this.#random.next() * spreadMs, minMs);
  }

  /** After the loss of a ready connection: for how long the client should not give up on a socket that is slow to open. */
  patienceMs(spreadMs: number, wasSilent: boolean): number {
    const isDirect = this.#hasFallbacks;
    // a load balancer takes a while to notice that a node hangs
    if (wasSilent && !isDirect) return 0;
    const capMs = isDirect ? PATIENCE.directMs + ARRIVALS_PER_SERVED * spreadMs : PATIENCE.balancedMs;
    return Math.min(PATIENCE.perSpread * spreadMs, capMs);
  }

  /** An attempt failed. Selects the next address, and returns how long to wait before trying it. */
  backoffAfterFailure(isNodeGone = false): number {
    this.#selectNext();
    return this.#nextBackoffMs(isNodeGone);
  }

  avoid(url: string, now: number): void {
    for (const [other, until] of this.#avoidedUntil) if (until <= now) this.#avoidedUntil.delete(other);
    this.#avoidedUntil.set(url, now + TIMEOUTS.avoidNodeMs);
  }

  /**
   * Keeps the backoff short during a fault between the nodes, since the fault may end at any moment. A connection that
   * was never ready can extend this period but not start it: the cause may be an overloaded app, which would have to
   * authenticate every retry.
   */
  shortenBackoff(wasReady: boolean, now: number): void {
    if (wasReady || now < this.#shortBackoffUntil) this.#shortBackoffUntil = now + UNSERVED_BACKOFF.forMs;
  }

  /** Failures in the previous network say nothing about this one. */
  onNetworkChange(): void {
    this.#tries = 0;
    this.#avoidedUntil.clear();
  }

  allow(url: string): void {
    this.#avoidedUntil.delete(url);
  }

  #selectNext(): void {
    this.#index = (this.#index + 1) % this.#urls.length;
  }

  /**
   * While nodes are gone, the waits for all addresses share the cap, so that dead addresses do not keep the client from a node
   * that is back. After a refusal each wait may take the whole cap, because the cause may be an overloaded app.
   */
  #nextBackoffMs(isNodeGone: boolean): number {
    return backoffMs(this.#options, this.#tries++, this.#random.next(), isNodeGone ? this.#urls.length : 1);
  }
}
