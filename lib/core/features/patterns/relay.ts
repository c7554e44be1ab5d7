/**
 * Routes messages about patterns and groups through a third node when the direct link is broken. A client could move to
 * another node instead, but a worker or a reader in an embedding app cannot. Relayed messages may be lost or
 * reordered without any link event on this node.
 */

import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import type { NodeId } from '../../../wire/ids.js';
import {
  decodePattern,
  encodePattern,
  type PatternMessage,
  type PatternMessageOf,
} from '../../../wire/peer/patterns.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import type { BaseParts } from '../../host/base-parts.js';
import type { ClusterHealth } from '../../log/health.js';

export interface RelayParts extends BaseParts {
  readonly network: PeerNetwork;
  readonly health: ClusterHealth;
}

export class PatternRelay {
  readonly #parts: RelayParts;
  /** For each node whose last message was relayed, the node that relayed it. Answers take the same way back. */
  readonly #hops = new Map<NodeId, NodeId>();
  #turn = 0;

  constructor(parts: RelayParts) {
    this.#parts = parts;
  }

  /** The node through which messages to `to` go; undefined if they go directly. */
  hopTo(to: NodeId): NodeId | undefined {
    const { network } = this.#parts;
    if (!network.isUnreachable(to)) return undefined;
    const proven = this.#hops.get(to);
    if (proven !== undefined && network.linked.has(proven)) return proven;
    const candidates = [...network.linked].filter((id) => id !== to);
    return candidates[this.#turn % candidates.length];
  }

  /** The node that has relayed the last message of `from`; undefined if that came directly. */
  hopFrom(from: NodeId): NodeId | undefined {
    return this.#hops.get(from);
  }

  onDirectMessage(from: NodeId): void {
    this.#hops.delete(from);
  }

  /** A request has got no answer through `hop`, so the next one tries another node. */
  onSilence(to: NodeId, hop: NodeId): void {
    if (this.hopTo(to) === hop && !this.#hops.delete(to)) this.#turn++;
  }

  send(hop: NodeId, to: NodeId, message: PatternMessage): void {
    const { network, self } = this.#parts;
    network.send(hop, encodePattern({ type: 'pattern-relay', from: self, to, message: encodePattern(message) }));
  }

  /** Returns the enclosed message if it is for this node, and otherwise forwards it. A message is relayed by at most one node. */
  open(peer: NodeId, envelope: PatternMessageOf<'pattern-relay'>): PatternMessage | null {
    const { network, self } = this.#parts;
    const { from, to } = envelope;
    if (from === self) return null;
    if (to === self) {
      remember(this.#hops, from, peer, LIMITS.membersMax);
      return decodePattern(envelope.message);
    }
    if (from === peer && network.linked.has(to)) network.send(to, encodePattern(envelope));
    return null;
  }
}
