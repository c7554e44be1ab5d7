/** The clients of this node and of its peers at one moment, compared with the share that each should have by its weight. */
import type { NodeId } from '../../../wire/ids.js';
import type { Random } from '../../runtime/random.js';

/** Differences between nodes that are not worth a redirect. */
const TOLERANCE = { clients: 8, share: 0.03 } as const;

export interface NodeLoad {
  readonly id: NodeId;
  readonly url: string;
  readonly weight: number;
  readonly clients: number;
}

export class Shares {
  readonly total: number;
  /** Clients that this node has beyond its share. */
  readonly surplus: number;
  /** This node's lead in clients over the emptiest peer, adjusted for weight, as a multiple of the tolerance. */
  readonly #lead: number;
  /** `upTo`: the running total of the clients that these peers lack. */
  readonly #peersBelowShare: { readonly peer: NodeLoad; readonly upTo: number }[] = [];
  #totalLacking = 0;

  /** If this node's weight is 0, the peers share all clients. */
  constructor(own: Pick<NodeLoad, 'clients' | 'weight'>, peers: readonly NodeLoad[]) {
    const sumOf = (key: 'clients' | 'weight'): number => peers.reduce((sum, peer) => sum + peer[key], own[key]);
    this.total = sumOf('clients');
    const clientsPerWeight = this.total / sumOf('weight');
    let emptiest = Number.POSITIVE_INFINITY;
    for (const peer of peers) {
      emptiest = Math.min(emptiest, peer.clients / peer.weight);
      const lacks = clientsPerWeight * peer.weight - peer.clients;
      if (lacks <= 0) continue;
      this.#totalLacking += lacks;
      this.#peersBelowShare.push({ peer, upTo: this.#totalLacking });
    }
    this.surplus = peers.length === 0 ? 0 : Math.floor(own.clients - clientsPerWeight * own.weight);
    this.#lead = (own.clients - emptiest * own.weight) / Shares.toleranceAt(own.clients);
  }

  static toleranceAt(clients: number): number {
    return Math.max(TOLERANCE.clients, TOLERANCE.share * clients);
  }

  /** New readers of a crowd should go to other nodes. */
  get isAboveShare(): boolean {
    return this.surplus > 0 && this.#lead > 1;
  }

  /** Readers that are connected should move. The margin is wider, so that redirects alone never lead to moves. */
  get isFarAboveShare(): boolean {
    return this.surplus > 0 && this.#lead > 2;
  }

  /** Picks a random peer below its share, weighted by the number of clients that it lacks. */
  draw(random: Random): NodeLoad | undefined {
    const at = random.next() * this.#totalLacking;
    return this.#peersBelowShare.find(({ upTo }) => at <= upTo)?.peer;
  }
}
