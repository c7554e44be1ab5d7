/** Dials seeds, each at all current addresses of its name. */
import type { DialFailure } from '../../../core/cluster/membership/types.js';
import type { NodeId } from '../../../wire/ids.js';
import { isOtherRelease } from '../../../wire/peer/handshake.js';
import { type Address, resolveAddresses } from './addresses.js';
import { type LinkEnd, localEnd, type PeerLink } from './link.js';

/**
 * A seed that is the node's own URL leads to any of the nodes that share it. So it is first dialled with this many connections,
 * which a load balancer, or the primary process of `node:cluster`, hands to the nodes in turn.
 */
const OWN_URL_CONNECTIONS = 12;
/** If the addresses of a seed fail in different ways, the later one in this list is reported. */
const BY_IMPORTANCE: readonly DialFailure[] = ['self', 'refused', 'timeout', 'rejected', 'incompatible'];

export interface SeedDialsPorts {
  readonly ownUrl: string;
  open(address: Address): PeerLink | null;
  /** Whether the node is this one, or has a link with it. */
  isLinked(id: NodeId): boolean;
  /** No address of the seed led to a link with another node. */
  onFailed(seed: string, why: DialFailure, end: LinkEnd): void;
}

interface Dial {
  readonly seed: string;
  linksInHandshake: number;
  hasReachedPeer: boolean;
  /** The most important failure so far. */
  failure: LinkEnd | null;
}

export class SeedDials {
  readonly #ports: SeedDialsPorts;
  readonly #dials = new Map<string, Dial>();
  readonly #links = new Map<PeerLink, { readonly dial: Dial; readonly label: string }>();
  /** For each seed, the node that last answered at each of its addresses. */
  readonly #nodesBySeed = new Map<string, Map<string, NodeId>>();

  constructor(ports: SeedDialsPorts) {
    this.#ports = ports;
  }

  dial(seed: string): void {
    if (this.#dials.has(seed)) return;
    const dial: Dial = { seed, linksInHandshake: 0, hasReachedPeer: false, failure: null };
    this.#dials.set(seed, dial);
    resolveAddresses(seed).then(
      (addresses) => this.#openAll(dial, this.#choose(dial, addresses)),
      (error: Error) => this.#finish(dial, error.message),
    );
  }

  /** The seed that `link` was dialled for, until `settle`. */
  seedOf(link: PeerLink): string | undefined {
    return this.#links.get(link)?.dial.seed;
  }

  /** Call it when `newLink` dials the address of `link` again. */
  replace(link: PeerLink, newLink: PeerLink): void {
    const target = this.#links.get(link);
    if (target === undefined) return;
    this.#links.delete(link);
    this.#links.set(newLink, target);
  }

  /** Call it when a link is up or has ended. A seed has failed when the links to all its addresses have. */
  settle(link: PeerLink, end: LinkEnd | 'up'): void {
    const target = this.#links.get(link);
    if (target === undefined) return;
    this.#links.delete(link);
    const { dial, label } = target;
    if (link.peer !== null) this.#nodesBySeed.get(dial.seed)!.set(label, link.peer.id);
    // a duplicate ended because there is already a link
    if (end === 'up' || end.code === 'duplicate') dial.hasReachedPeer = true;
    else if (dial.failure === null || importanceOf(end) >= importanceOf(dial.failure)) dial.failure = end;
    dial.linksInHandshake--;
    if (dial.linksInHandshake === 0) this.#finish(dial);
  }

  /**
   * Chooses the addresses to dial: all at which no linked node is known, and a random one of the rest, because one
   * address may lead to several nodes.
   */
  #choose(dial: Dial, addresses: readonly Address[]): readonly Address[] {
    const previous = this.#nodesBySeed.get(dial.seed);
    const nodeByAddress = new Map<string, NodeId>();
    this.#nodesBySeed.set(dial.seed, nodeByAddress);
    const isFirstDial = previous === undefined;
    if (isFirstDial && dial.seed === this.#ports.ownUrl && addresses.length === 1)
      return Array(OWN_URL_CONNECTIONS).fill(addresses[0]);
    for (const { label } of addresses) {
      const id = previous?.get(label);
      if (id !== undefined && this.#ports.isLinked(id)) nodeByAddress.set(label, id);
    }
    const known = addresses.filter(({ label }) => nodeByAddress.has(label));
    // a single known node may be this node itself, but of two, at least one is a linked peer
    dial.hasReachedPeer = new Set(nodeByAddress.values()).size > 1;
    const redialled = known[Math.floor(Math.random() * known.length)];
    return addresses.filter((address) => address === redialled || !nodeByAddress.has(address.label));
  }

  #openAll(dial: Dial, addresses: readonly Address[]): void {
    for (const address of addresses) {
      const link = this.#ports.open(address);
      if (link === null) continue;
      dial.linksInHandshake++;
      this.#links.set(link, { dial, label: address.label });
    }
    if (dial.linksInHandshake === 0) this.#finish(dial);
  }

  #finish({ seed, hasReachedPeer, failure }: Dial, text = 'there is no address to dial'): void {
    this.#dials.delete(seed);
    if (hasReachedPeer) return;
    const end = failure ?? localEnd('timeout', text);
    this.#ports.onFailed(seed, failureOf(end), end);
  }
}

function failureOf(end: LinkEnd): DialFailure {
  if (end.kind !== 'rejected') return end.kind === 'refused' ? 'refused' : 'timeout';
  // do not trust the other side if it says `self`
  if (end.endedByUs && end.code === 'self') return 'self';
  if (isOtherRelease(end)) return 'incompatible';
  // only these codes show that a node is there; any other WebSocket server could have caused the rest
  if (['secret', 'differs', 'quarantined', 'superseded'].includes(end.code)) return 'rejected';
  return end.code === 'timeout' || end.code === 'busy' ? 'timeout' : 'refused';
}

function importanceOf(end: LinkEnd): number {
  return BY_IMPORTANCE.indexOf(failureOf(end));
}
