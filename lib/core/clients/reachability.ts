/**
 * Sends an error to clients whose subscriptions this node cannot serve. That happens if the owner is alive but
 * unreachable (a third node can relay publishes, but not feeds), if this node still waits for its cluster, or if it has
 * too few peers to confirm what a channel holds.
 */

import { CLOSE, HalodError } from '../../base/errors.js';
import type { NodeId } from '../../wire/ids.js';
import { isLive } from '../cluster/membership/types.js';
import type { FeedReader } from '../delivery/feed/reader.js';
import type { DeliveryParts } from '../delivery/parts.js';
import { COST, type Work } from '../runtime/slices.js';
import { NOT_URGENT } from '../runtime/timers.js';
import { type Session, SessionReader } from './session/session.js';

const CHECK_INTERVAL_MS = 500;
/** How long a problem must last before clients get the error. By then an unreachable member that has died would be suspected. */
const GRACE_MS = 3_000;
/** A client that is still not served this long after it got the error is disconnected, so that it can try another node. */
const DISCONNECT_AFTER_MS = 5_000;

const NO_CLUSTER = new HalodError('starting', 'this node waits for the other nodes of its cluster');
const NO_COPIES = new HalodError('copies', 'too few nodes are up to confirm what a subscribed channel holds');

export class Reachability {
  readonly #parts: DeliveryParts;
  #unreachableSince = new Map<NodeId, number>();
  /** The sessions that are not served, and when they got the error. */
  #notifiedAt = new Map<Session, number>();
  #startedAt: number | undefined;
  #isNotifying = false;

  constructor(parts: DeliveryParts) {
    this.#parts = parts;
    parts.timers.every(CHECK_INTERVAL_MS, (now) => this.#check(now), NOT_URGENT);
  }

  #check(now: number): void {
    if (this.#isNotifying) return;
    this.#startedAt ??= now;
    const { placement, channels, slices } = this.#parts;
    const { table } = placement;
    const cutOff = this.#findCutOff(now);
    const isCutOff = ({ channel }: FeedReader): boolean => cutOff.has(table.ownerOf(table.slotOf(channel))!);
    const isOverdue = ({ hasStarted, attachedAt }: FeedReader): boolean => !hasStarted && now - attachedAt >= GRACE_MS;
    const hasNoCluster = table.members.length === 0 && now - this.#startedAt >= GRACE_MS;
    if (hasNoCluster) slices.start(this.#notify(() => true, NO_CLUSTER, now));
    else if (cutOff.size > 0) slices.start(this.#notify(isCutOff, noLinkTo(cutOff), now));
    else if (channels.copies.refusesPublishes) slices.start(this.#notify(isOverdue, NO_COPIES, now));
    else this.#notifiedAt.clear();
  }

  #findCutOff(now: number): Set<NodeId> {
    const previous = this.#unreachableSince;
    this.#unreachableSince = new Map();
    const cutOff = new Set<NodeId>();
    for (const id of this.#parts.network.unreachable) {
      const member = this.#parts.membership.get(id);
      if (member === undefined || !isLive(member)) continue;
      const since = previous.get(id) ?? now;
      this.#unreachableSince.set(id, since);
      if (member.state === 'suspect' || now - since < GRACE_MS) continue;
      cutOff.add(id);
      this.#parts.ports.onUnreachable?.(id, member.record.url);
    }
    return cutOff;
  }

  /** The error names no channel, because that would end the subscription, which continues once the link is back. */
  *#notify(isUnserved: (reader: FeedReader) => boolean, error: HalodError, now: number): Work {
    this.#isNotifying = true;
    const { feeds } = this.#parts;
    const previous = this.#notifiedAt;
    this.#notifiedAt = new Map();
    for (const channel of feeds.channels()) {
      for (const reader of feeds.readersOf(channel)) {
        yield COST.check;
        // a subscription of the app has no other node to try, and the app gets the node's warning
        if (!(reader instanceof SessionReader) || !reader.isClient || !isUnserved(reader)) continue;
        this.#notifiedAt.set(reader.session, previous.get(reader.session) ?? now);
      }
    }
    for (const [session, notifiedAt] of this.#notifiedAt) {
      const isNewlyUnserved = notifiedAt === now;
      if (isNewlyUnserved) session.send({ type: 'error', error: error.toBody() });
      else if (now - notifiedAt >= DISCONNECT_AFTER_MS) session.closeAfterAnswers(CLOSE.draining, error.message, now);
      yield COST.send;
    }
    this.#isNotifying = false;
  }
}

function noLinkTo(owners: ReadonlySet<NodeId>): HalodError {
  const ids = [...owners].slice(0, 3).join(' or ');
  return new HalodError('unavailable', `this node cannot reach the node that owns a subscribed channel: ${ids}`);
}
