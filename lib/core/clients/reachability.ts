/**
 * Notices members that are alive but out of this node's reach, and tells the readers that get nothing as a result. Publishes
 * find their way through a third node, but a feed needs a link with the owner. A node that still waits for its cluster
 * cannot serve readers either, nor one that has too few peers to confirm what a channel holds.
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
/** A member that is unreachable for this long, and still not suspected, is alive. A node may also search this long at its start. */
const PATIENCE_MS = 3_000;
/** A client that is still not served this long after it got the error is disconnected, so that it can try another node. */
const DISCONNECT_AFTER_MS = 5_000;

const NO_CLUSTER = new HalodError('starting', 'this node waits for the other nodes of its cluster');
const NO_COPIES = new HalodError('copies', 'too few nodes are up to confirm what a subscribed channel holds');

export class Reachability {
  readonly #parts: DeliveryParts;
  #unreachableSince = new Map<NodeId, number>();
  /** The sessions that are not served, and when they got the error. */
  #toldAt = new Map<Session, number>();
  #startedAt: number | undefined;
  #isTelling = false;

  constructor(parts: DeliveryParts) {
    this.#parts = parts;
    parts.timers.every(CHECK_INTERVAL_MS, (now) => this.#check(now), NOT_URGENT);
  }

  #check(now: number): void {
    if (this.#isTelling) return;
    this.#startedAt ??= now;
    const { table } = this.#parts.placement;
    const cutOff = this.#findCutOff(now);
    if (table.members.length === 0 && now - this.#startedAt >= PATIENCE_MS) this.#tell(() => true, NO_CLUSTER, now);
    else if (cutOff.size > 0)
      this.#tell(({ channel }) => cutOff.has(table.ownerOf(table.slotOf(channel))!), noLinkTo(cutOff), now);
    else if (this.#parts.channels.copies.refusesPublishes)
      this.#tell(({ hasStarted, attachedAt }) => !hasStarted && now - attachedAt >= PATIENCE_MS, NO_COPIES, now);
    else this.#toldAt.clear();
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
      if (member.state === 'suspect' || now - since < PATIENCE_MS) continue;
      cutOff.add(id);
      this.#parts.ports.onUnreachable?.(id, member.record.url);
    }
    return cutOff;
  }

  /** The error names no channel, because that would end the subscription, which continues once the link is back. */
  #tell(isUnserved: (reader: FeedReader) => boolean, error: HalodError, now: number): void {
    this.#isTelling = true;
    this.#parts.slices.start(this.#tellInSteps(isUnserved, error, now));
  }

  *#tellInSteps(isUnserved: (reader: FeedReader) => boolean, error: HalodError, now: number): Work {
    const { feeds } = this.#parts;
    const previous = this.#toldAt;
    this.#toldAt = new Map();
    for (const channel of feeds.channels()) {
      for (const reader of feeds.readersOf(channel)) {
        yield COST.check;
        // a subscription of the app has no other node to try, and the app gets the node's warning
        if (!(reader instanceof SessionReader) || reader.session.isHidden || !isUnserved(reader)) continue;
        this.#toldAt.set(reader.session, previous.get(reader.session) ?? now);
      }
    }
    for (const [session, toldAt] of this.#toldAt) {
      if (toldAt === now) session.send({ type: 'error', error: error.toBody() });
      else if (now - toldAt >= DISCONNECT_AFTER_MS) session.closeAfterAnswers(CLOSE.draining, error.message, now);
      yield COST.send;
    }
    this.#isTelling = false;
  }
}

function noLinkTo(owners: ReadonlySet<NodeId>): HalodError {
  const ids = [...owners].slice(0, 3).join(' or ');
  return new HalodError('unavailable', `this node cannot reach the node that owns a subscribed channel: ${ids}`);
}
