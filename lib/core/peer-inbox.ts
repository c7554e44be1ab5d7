/** Passes each message from a peer to the part of this node that handles it. */

import type { NodeId } from '../wire/ids.js';
import { decodeHolds, HOLDS_FROM } from '../wire/peer/holds.js';
import { decodeMembership } from '../wire/peer/membership.js';
import { decodePattern, PATTERNS_FROM } from '../wire/peer/patterns.js';
import { decodePresence, PRESENCE_FROM } from '../wire/peer/presence.js';
import { decodeReplication, REPLICATION_FROM, type ReplicationMessage } from '../wire/peer/replication.js';
import { decodeRevocations, REVOCATIONS_FROM } from '../wire/peer/revocations.js';
import { decodeRouting, type EncodedMessage, ROUTING_FROM, type RoutingMessage } from '../wire/peer/routing.js';
import { decodeSurvey, SURVEYS_FROM } from '../wire/peer/surveys.js';
import type { Parts } from './parts.js';
import type { LinkEvent } from './runtime/peer-requests.js';

export class PeerInbox {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  onMessage(from: NodeId, message: EncodedMessage, hasSameTable: boolean, now: number): void {
    // each family of messages has its own range of type numbers
    const type = message[0] as number;
    if (type < REPLICATION_FROM) return this.#parts.membership.onMessage(from, decodeMembership(message), now);
    if (type < ROUTING_FROM) return this.#onReplication(from, decodeReplication(message), hasSameTable, now);
    if (type >= HOLDS_FROM) return this.#parts.holdSpread.onMessage(from, decodeHolds(message));
    if (type >= PATTERNS_FROM) return this.#parts.patterns.onMessage(from, decodePattern(message));
    if (type >= SURVEYS_FROM) return this.#parts.surveys.onMessage(from, decodeSurvey(message));
    if (type >= PRESENCE_FROM) return this.#parts.presence.onMessage(from, decodePresence(message));
    if (type >= REVOCATIONS_FROM) return this.#parts.revocationSpread.onMessage(from, decodeRevocations(message));
    this.#onRouting(from, decodeRouting(message), now);
  }

  #onReplication(from: NodeId, m: ReplicationMessage, hasSameTable: boolean, now: number): void {
    const { membership, presence } = this.#parts;
    if (m.type === 'ask') {
      const member = membership.get(from);
      // an `ask` without slots only renews the sender's lease, which a failed node must not do: its slots have new owners
      if (member === undefined || (member.state === 'failed' && m.slots.length === 0)) return;
      // A joining node must know who is present before it takes slots over. Until then its request is dropped, and it asks again.
      if (member.record.state === 'joining' && !presence.hasPrepared(from)) return;
    }
    this.#parts.channels.onMessage(from, m, hasSameTable, now);
    if (m.type === 'cover-ask' && m.withdrawnIn !== undefined) membership.onWithdrawn(from, m.withdrawnIn, now);
    if (m.type !== 'inventory') return;
    this.#parts.lostLogs.onInventory(from, m.slots, m.held);
    this.#parts.handover.onInventory(from, m.request, m.held);
  }

  #onRouting(from: NodeId, m: RoutingMessage, now: number): void {
    switch (m.type) {
      case 'forwards':
        return this.#parts.publishRouter.onForwards(from, m.bytes, now);
      case 'answers':
        return this.#parts.publishRouter.onAnswers(from, m.bytes);
      case 'interest':
        return this.#parts.earlyInterests.onInterest(from, m, now);
      case 'interest-drop':
        this.#parts.earlyInterests.onDrop(from, m.channel);
        return this.#parts.peerReaders.onInterestDrop(from, m.channel, m.streamId);
      case 'interest-renew':
        return this.#parts.peerReaders.onInterestRenew(from, m.items, now);
      case 'feed-start':
      case 'feed-entries':
      case 'feed-gap':
      case 'feed-position':
      case 'feed-end':
        return this.#parts.feeds.onMessage(from, m);
      case 'read':
        // entries that were streamed to the peer before must reach it before the answer
        this.#parts.peerReaders.flushChannel(from, m.channel);
        return this.#parts.queries.onRead(from, m, now);
      case 'read-answer':
        return this.#parts.requests.onAnswer(from, m);
      case 'receipt-ask':
      case 'receipt':
      case 'withdraw':
        return this.#parts.answerQueues.onMessage(from, m);
      case 'move-ask':
        return this.#parts.sessionMoves.onRequest(from, m.waiting, now);
      case 'move-grant':
        return this.#parts.sessionMoves.onGrant(from, m.count, m.spreadMs, now);
      case 'load':
        this.#parts.network.onLoad(from, m.connections);
        this.#parts.balance.onReport(from, m.report.clients);
        return this.#parts.load.onReport(from, m.report);
      case 'fault':
        return this.#parts.network.onFault(now);
      case 'gone':
        this.#parts.absentMembers.onAnnouncedGone(m.id, now);
        return this.#parts.deploys.onMessage(from, m, now);
      case 'copies-ask':
      case 'copies-done':
        return this.#parts.deploys.onMessage(from, m, now);
      case 'time':
        return this.#parts.network.onTime(from, m, now);
      default:
        m satisfies never;
    }
  }

  /** Frames to and from the peer may be lost, because its link has changed, or because it has failed or left (`gone`). */
  onPeerEvent(peer: NodeId, event: LinkEvent | 'gone', now: number): void {
    if (event === 'gone') this.#parts.publishRouter.onPeerGone(peer);
    else this.#parts.publishRouter.onPeerReset(peer, event === 'link-up');
    if (event !== 'gone') this.#parts.answerQueues.onLinkEvent(peer);
    this.#parts.feeds.onPeerReset(peer);
    this.#parts.earlyInterests.onPeerReset(peer);
    this.#parts.peerReaders.onPeerReset(peer);
    this.#parts.requests.onPeerEvent(peer, event, now);
    this.#parts.handover.onPeerReset(peer);
    this.#parts.groups.onPeerReset(peer);
    this.#parts.groupCalls.onPeerReset(peer);
    this.#parts.holdSpread.onPeerReset(peer);
    this.#parts.notes.sendAgain([peer]);
    this.#parts.patterns.onPeerEvent(peer, event);
    this.#parts.balance.onReport(peer, undefined); // discards the peer's last report
    this.#parts.presence.onPeerReset(peer, now);
  }
}
