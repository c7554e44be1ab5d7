/**
 * Distributes holds (wire/peer/holds.ts) to all nodes and to the journal. A node forwards a new group's hold before
 * anything else, and sends all holds first on each new link. By the time a node receives an entry or a confirmation
 * from a peer, it therefore knows every group that the peer knows.
 */

import type { NodeId } from '../../../wire/ids.js';
import { encodeHolds, type Hold, type HoldMessage } from '../../../wire/peer/holds.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { NEVER, NOT_URGENT } from '../../runtime/timers.js';
import { HoldIndex } from './hold-index.js';
import type { GroupParts } from './parts.js';

const GOSSIP_MS = 250;
/** The value of `req` when the sender needs no confirmation. */
const NO_REQUEST = 0;

interface SpreadParts extends GroupParts {
  readonly groups: { onHoldsChanged(): void };
  readonly groupCalls: { forgetOffers(): void };
}

export class HoldSpread {
  readonly #parts: SpreadParts;
  readonly #store: ChannelStore;
  /** For each journaled hold, the peers that have it too. A changed hold is a new object, so it starts without an entry here. */
  readonly #knownTo = new WeakMap<Hold, Set<NodeId>>();
  #sentFull: ReadonlySet<string>;
  #gossipCount = 0;

  constructor(parts: SpreadParts) {
    this.#parts = parts;
    this.#store = parts.channels.store;
    const { work, holds } = this.#store;
    holds.setIndex(new HoldIndex());
    this.#sentFull = work.fullGroups;
    parts.timers.every(GOSSIP_MS, () => this.#gossip(), NOT_URGENT);
    parts.timers.whenDue(
      () => (work.fullGroups === this.#sentFull ? NEVER : parts.slices.now),
      () => {
        this.#sentFull = work.fullGroups;
        for (const peer of parts.network.linked) this.#sendFull(peer);
      },
    );
  }

  /** Applies a hold, and sends it to all nodes. Returns the hold that applies now. */
  publish(hold: Hold): Hold {
    const merged = this.#apply(hold);
    this.#sendToAll(merged);
    return merged;
  }

  /**
   * Sends the holds that the store has changed to all nodes. Also picks one peer in rotation and sends it every hold
   * that it may lack, in case that peer cannot reach the node that has changed one.
   */
  #gossip(): void {
    const { byGroup } = this.#store.holds;
    if (byGroup.size === 0) return;
    const peers = [...this.#parts.network.linked];
    const peer = peers[this.#gossipCount++ % peers.length];
    for (const hold of byGroup.values()) {
      if (!this.#knownTo.has(hold)) this.#sendToAll(hold);
      else if (peer !== undefined) this.#sendUnlessKnown(peer, hold);
    }
  }

  onLinkUp(peer: NodeId): void {
    for (const hold of this.#store.holds.byGroup.values()) this.#send(peer, { type: 'hold', req: NO_REQUEST, hold });
    if (this.#sentFull.size > 0) this.#sendFull(peer);
  }

  onPeerReset(peer: NodeId): void {
    this.#store.work.setFullAt(peer, []);
  }

  onMessage(from: NodeId, m: HoldMessage): void {
    switch (m.type) {
      case 'hold': {
        const { epoch } = this.#store.holds;
        const hold = this.#apply(m.hold, from);
        if (this.#store.holds.epoch !== epoch) this.#sendToAll(hold);
        if (m.req > NO_REQUEST) this.#send(from, { type: 'hold-stored', req: m.req });
        return;
      }
      case 'hold-stored':
        return;
      case 'holds-full':
        return this.#store.work.setFullAt(from, m.groups);
      default:
        m satisfies never;
    }
  }

  /** Returns the hold that applies now, which is in the journal before any entry that follows. */
  #apply(hold: Hold, from?: NodeId): Hold {
    const { channels, groups, groupCalls } = this.#parts;
    const { holds } = this.#store;
    const [known, { epoch }] = [holds.byGroup.get(hold.group), holds];
    const merged = holds.merge(hold);
    const peers = this.#peersWith(merged);
    if (merged === hold && from !== undefined) peers.add(from);
    if (merged === known) return merged;
    groups.onHoldsChanged();
    if (holds.epoch === epoch) return merged;
    channels.onHoldsChanged();
    groupCalls.forgetOffers();
    return merged;
  }

  /** Returns the peers that have the hold. The first call for a hold also writes it to the journal. */
  #peersWith(hold: Hold): Set<NodeId> {
    if (!this.#knownTo.has(hold)) {
      this.#knownTo.set(hold, new Set());
      this.#parts.channels.writeHold(hold);
      this.#parts.core.requestFlush();
    }
    return this.#knownTo.get(hold)!;
  }

  #sendToAll(hold: Hold): void {
    this.#peersWith(hold);
    for (const peer of this.#parts.network.linked) this.#sendUnlessKnown(peer, hold);
  }

  #sendUnlessKnown(peer: NodeId, hold: Hold): void {
    const peers = this.#peersWith(hold);
    if (!peers.has(peer)) this.#send(peer, { type: 'hold', req: NO_REQUEST, hold });
    peers.add(peer);
  }

  #sendFull(peer: NodeId): void {
    this.#send(peer, { type: 'holds-full', groups: [...this.#sentFull] });
  }

  #send(to: NodeId, message: HoldMessage): void {
    const { network } = this.#parts;
    // a peer's first link begins with all holds
    if (network.hasHadLink(to)) network.send(to, encodeHolds(message));
  }
}
