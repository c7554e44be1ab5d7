/** The peers with an open link. Gossip gets them in random order. */

import type { NodeId } from '../../../wire/ids.js';
import { assert } from '../../runtime/errors.js';
import { type Random, shuffle } from '../../runtime/random.js';

export class LinkedPeers {
  /** Invariant: it maps exactly the `#peers`, each to its index there. */
  readonly #indexOf = new Map<NodeId, number>();
  readonly #peers: NodeId[] = [];
  #restOfRound: NodeId[] = [];

  has(peer: NodeId): boolean {
    return this.#indexOf.has(peer);
  }

  get peers(): readonly NodeId[] {
    return this.#peers;
  }

  add(peer: NodeId): void {
    if (this.#indexOf.has(peer)) return;
    this.#indexOf.set(peer, this.#peers.length);
    this.#peers.push(peer);
  }

  delete(peer: NodeId): void {
    const at = this.#indexOf.get(peer);
    if (at === undefined) return;
    assert(this.#peers[at] === peer, 'a linked peer is at its index');
    const last = this.#peers.pop() as NodeId;
    this.#indexOf.delete(peer);
    if (last === peer) return;
    this.#peers[at] = last;
    this.#indexOf.set(last, at);
  }

  /** Returns each peer once, then starts again in a new random order, so that consecutive gossip rounds reach different peers. */
  next(random: Random): NodeId | undefined {
    for (let id = this.#restOfRound.pop(); id !== undefined; id = this.#restOfRound.pop()) if (this.has(id)) return id;
    this.#restOfRound = shuffle([...this.#peers], random);
    return this.#restOfRound.pop();
  }
}
