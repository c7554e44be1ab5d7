/**
 * Distributes holds (wire/peer/holds.ts) to all nodes and to the journal. A node forwards a new group's hold before
 * anything else, and sends all holds first on each new link. By the time a node receives an entry or a confirmation
 * from a peer, it therefore knows every group that the peer knows.
 */

import type { NodeId } from '../../../wire/ids.js';
import { encodeHolds, type Hold, type HoldMessage } from '../../../wire/peer/holds.js';
import type { Directory } from '../../cluster/directory.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { ANY_LINK_EVENT, type PeerRequest } from '../../runtime/peer-requests.js';
import { NEVER } from '../../runtime/timers.js';
import type { StorageParts } from './storage.js';

const ANSWER_MS = 1_000;
/** The value of `req` when the sender needs no confirmation. */
const NO_REQUEST = 0;
/** Lower versions were counted by a lone node (holds.ts), whereas all others are stamps. */
const STAMP_VERSION_MIN = 2 ** 32;
/** How long a lone node keeps the work of its own hold for a merge. */
const MERGE_MS = 60_000;

export interface HoldParts extends StorageParts {
  readonly network: PeerNetwork;
  readonly directory: Directory;
}

export class HoldSpread {
  readonly #parts: HoldParts;
  readonly #store: ChannelStore;
  /** For each journaled hold, the peers that have it too. A changed hold is a new object, so it starts without an entry here. */
  readonly #knownTo = new WeakMap<Hold, Set<NodeId>>();
  #sentFull: ReadonlySet<string>;
  #gossipCount = 0;

  constructor(parts: HoldParts) {
    this.#parts = parts;
    this.#store = parts.channels.store;
    const { work } = this.#store;
    this.#sentFull = work.fullGroups;
    parts.timers.whenDue(
      () => (work.fullGroups === this.#sentFull ? NEVER : parts.slices.now),
      () => {
        this.#sentFull = work.fullGroups;
        for (const peer of parts.network.linked) this.#sendFull(peer);
      },
    );
  }

  /** Applies a hold of a group that this node owns, and sends it to all nodes. */
  publish(hold: Hold): void {
    this.#sendToAll(this.#apply(hold));
  }

  /** `done` gets true once retention obeys the hold on all nodes. */
  confirm(hold: Hold, done: (ok: boolean) => void): void {
    const { directory, requests } = this.#parts;
    const request: PeerRequest<Extract<HoldMessage, { type: 'hold-stored' }>> = {
      send: (to, req) => this.#send(to, { type: 'hold', req, hold }),
      answerTypes: ['hold-stored'],
      timeoutMs: ANSWER_MS,
      endsOn: ANY_LINK_EVENT,
    };
    // one node may stay silent: it cannot commit without a peer, and that peer sends it the hold first
    const silentMax = this.#store.options.acks > 1 ? 1 : 0;
    requests.askAll(directory.livePeers(), request, (_, missing) => done(missing.size <= silentMax));
  }

  /**
   * Sends the holds that the store has changed to all nodes. Also picks one peer in rotation and sends it every hold
   * that it may lack, in case that peer cannot reach a group's owner.
   */
  gossip(): void {
    const peers = [...this.#parts.network.linked];
    const peer = peers[this.#gossipCount++ % peers.length];
    for (const hold of this.#store.holds.byGroup.values()) {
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
        if (this.#store.lone.isAlone) this.#onHoldWhileAlone(m.hold);
        const hold = this.#apply(m.hold);
        const isSame = hold.version === m.hold.version && hold.lostUpTo === m.hold.lostUpTo;
        if (isSame) this.#peersWith(hold).add(from);
        if (this.#store.holds.epoch !== epoch && hold.mode !== 'deleted') this.#sendToAll(hold);
        if (m.req > NO_REQUEST) this.#send(from, { type: 'hold-stored', req: m.req });
        return;
      }
      case 'hold-stored':
        return this.#parts.requests.onAnswer(from, m);
      case 'holds-full':
        return this.#store.work.setFullAt(from, m.groups);
      default:
        m satisfies never;
    }
  }

  /**
   * If the hold is that of a running cluster, it is about to replace this node's own. It may already be past the jobs
   * that wait here, so they are kept until the cluster's group has got them as late entries.
   */
  #onHoldWhileAlone({ group, mode, version }: Hold): void {
    const { lone, holds, addedBytes } = this.#store;
    const ownVersion = holds.byGroup.get(group)?.version ?? 0;
    if (mode === 'deleted' || version < STAMP_VERSION_MIN || ownVersion >= STAMP_VERSION_MIN) return;
    lone.onGroupOfPeer(group);
    const backlog = [...holds.backlogs].find(({ hold }) => hold.group === group);
    backlog?.awaitLateEntries(backlog.oldestStamp, this.#parts.slices.now + MERGE_MS, addedBytes);
  }

  /** Returns the hold that applies now. */
  #apply(hold: Hold): Hold {
    const store = this.#store;
    // before the hold arrived, this node may have evicted the group's channels without raising `lostUpTo`
    const isNew = hold.mode !== 'deleted' && (store.holds.byGroup.get(hold.group)?.mode ?? 'deleted') === 'deleted';
    store.holds.merge(isNew ? { ...hold, lostUpTo: Math.max(hold.lostUpTo, store.evictedHereUpTo) } : hold);
    return store.holds.byGroup.get(hold.group)!;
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
