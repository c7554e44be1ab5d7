/**
 * Presence on this node: passes each input to the part that handles it. docs/design/presence.md describes the protocol.
 *
 *   reports.ts        reports to the owner of a channel who reads it on this node
 *   rosters.ts        on the owner, merges the reports of all nodes into the channel's user list, its roster
 *   roster-views.ts   gets rosters from their owners, for the clients of this node and for the observer
 *   observer.ts       turns the changes of rosters into events for the app
 */

import { Batching } from '../../../base/batching.js';
import { HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId, Slot } from '../../../wire/ids.js';
import { encodePresence, type PresenceMessage } from '../../../wire/peer/presence.js';
import { hasPresence } from '../../log/options.js';
import type { UserPresence } from '../../log/ports.js';
import { Deque } from '../../runtime/memory/deque.js';
import { failure, type ResultCallback } from '../../runtime/result.js';
import { COST, COST_PER_SHARE } from '../../runtime/slices.js';
import { NEVER } from '../../runtime/timers.js';
import { visitInSteps } from '../../runtime/visit-in-steps.js';
import { EndedReaders } from './ended-readers.js';
import type { EventQueue } from './event-queue.js';
import { PresenceObserver } from './observer.js';
import type { CoreParts, PresenceParts } from './parts.js';
import { PresenceBacklog } from './presence-backlog.js';
import { PresenceQueries } from './presence-queries.js';
import { ReaderStates } from './reader-states.js';
import { Reports } from './reports.js';
import { RosterViews } from './roster-views.js';
import { Rosters } from './rosters.js';
import { PRESENCE_TIMES } from './times.js';
import type {
  ClientReader,
  ConnectionEnd,
  PresenceEvent,
  PresenceResult,
  Snapshot,
  TabRequest,
  Viewer,
} from './types.js';

/** The id that this node gives a tab begins with this many characters of the node's id. */
const TAB_PREFIX_CHARS = 8;

export class ChannelPresence {
  readonly #parts: PresenceParts;
  readonly #reports: Reports;
  readonly #rosters: Rosters;
  readonly #views: RosterViews;
  readonly #queries: Readonly<Record<Viewer, PresenceQueries>>;
  /** Null while the app does not listen to events. */
  #observer: PresenceObserver | null = null;
  /** Users whose long-poll was just answered. A query counts them, because their next poll is about to come. */
  readonly #betweenPolls = new EndedReaders();
  /** Messages from this node to itself wait until their sender has returned, so that no part is called while it runs. */
  readonly #ownMessages = new Deque<PresenceMessage>();
  /** The backlog holds a round of `#sendDue` that has not ended. */
  #isSendingDue = false;
  readonly #batching = new Batching();
  #lastBatchAt = Number.NEGATIVE_INFINITY;
  /** How many inputs have brought changes since the last batch, and when the latest came. */
  #changes = 0;
  #changedAt = 0;

  constructor(coreParts: CoreParts) {
    const { self, network, ports, slices, timers } = coreParts;
    const send = (to: NodeId, message: PresenceMessage): void => {
      if (to === self) this.#ownMessages.push(message);
      else network.send(to, encodePresence(message));
    };
    const handleOwnMessages = (): void => this.#handleOwnMessages();
    const backlog = new PresenceBacklog(slices, handleOwnMessages);
    const states = new ReaderStates(() => ports.wallNow(), self.slice(0, TAB_PREFIX_CHARS));
    this.#parts = { ...coreParts, backlog, states, send, handleOwnMessages, onChange: () => this.#onChange() };
    this.#reports = new Reports(this.#parts);
    this.#rosters = new Rosters(this.#parts);
    this.#queries = {
      app: new PresenceQueries(this.#parts, this.#betweenPolls, 'app'),
      clients: new PresenceQueries(this.#parts, this.#betweenPolls, 'clients'),
    };
    this.#views = new RosterViews(this.#parts, this.#queries);
    const renew = slices.job(() => this.#renewAll(slices.now));
    timers.every(PRESENCE_TIMES.renewMs, () => renew(COST_PER_SHARE));
    timers.whenDue(
      () => this.#nextBatchAt(),
      (now) => this.#sendBatch(now),
    );
    const expireTabs = slices.job(() => this.#expireTabs(slices.now));
    timers.every(
      PRESENCE_TIMES.batchMs,
      () => expireTabs(COST_PER_SHARE),
      () => states.hasPaused,
    );
    // timers run before sockets are read, so after a stall a user's next poll may still be unread
    timers.stalls.watch(PRESENCE_TIMES.batchMs + PRESENCE_TIMES.stallMs, (now) =>
      this.#reports.keepLeavingUntil(now + TIMEOUTS.goneMs),
    );
    timers.whenDue(() => (this.#ownMessages.length > 0 ? slices.now : NEVER), handleOwnMessages);
  }

  // the app

  /** Like `openFeed`, for listeners in this process, which accept every event at once. */
  observe(emit: (event: PresenceEvent, slot: number) => void, now: number, onSnapshot?: (one: Snapshot) => void): void {
    const takeAll = this.#parts.slices.job(function* () {
      for (let batch = queue.next(); batch !== null; batch = queue.next()) {
        for (const { event, slot } of batch.events) emit(event, slot);
        for (const snapshot of batch.snapshots) onSnapshot?.(snapshot);
        queue.settle('accepted', now);
        yield batch.snapshots.length > 0 ? COST_PER_SHARE : batch.events.length * COST.check;
      }
    });
    const queue: EventQueue = this.openFeed(() => takeAll(COST_PER_SHARE), now);
  }

  /** Adds a receiver for the events of the channels that this node owns. Users who are already there cause no `join`. */
  openFeed(onWaiting: () => void, now: number): EventQueue {
    if (this.#observer !== null) return this.#observer.addReceiver(onWaiting);
    this.#observer = new PresenceObserver({ ...this.#parts, views: this.#views, rosters: this.#rosters });
    const queue = this.#observer.addReceiver(onWaiting);
    this.#observer.onTable(now);
    for (const channel of this.#parts.feeds.channels()) this.#observeIfServed(channel, { emitsPresent: false });
    this.#handleOwnMessages();
    return queue;
  }

  /** The time of the oldest event that waits for the app; Infinity if there is none. `includesFailing`: also if the app is down. */
  oldestEventTime(includesFailing: boolean): number {
    return this.#observer?.oldestEventTime(includesFailing) ?? Number.POSITIVE_INFINITY;
  }

  #observeIfServed(channel: string, { emitsPresent } = { emitsPresent: true }): void {
    const { channels, placement } = this.#parts;
    if (this.#observer !== null && channels.serves(placement.slotOf(channel)))
      this.#observer.observe(channel, { emitsPresent });
  }

  // the clients of this node. Hidden ones are never present: the app itself, and polls that do not wait

  attach(reader: ClientReader): void {
    if (reader.session.isHidden) return;
    this.#observeIfServed(reader.channel);
    this.#betweenPolls.onSubscribe(reader);
    this.#reports.onSubscribe(reader);
  }

  /** The client has unsubscribed. */
  detach(reader: ClientReader): void {
    this.#views.unwatch(reader);
    if (!reader.session.isHidden) this.#reports.onUnsubscribe(reader);
  }

  /** The client's connection has ended, and another may replace it. */
  onDisconnect(reader: ClientReader, now: number, end: ConnectionEnd): void {
    const { states } = this.#parts;
    const { user, isHidden } = reader.session;
    this.#views.unwatch(reader);
    if (isHidden) return;
    if (end === 'answered' && user !== '') this.#betweenPolls.add(reader.channel, states.describe(user, [reader]), now);
    this.#reports.onDisconnect(reader, end, now);
    states.onDisconnect(reader, end, now);
  }

  /** The client has subscribed with `presence`. Call it before `setState`. */
  setTab(reader: ClientReader, request: TabRequest): void {
    this.#parts.states.setTab(reader, request);
  }

  /** Sets the client's state in the channel, as JSON. `ageMs`: how long ago the client set it. */
  setState(reader: ClientReader, state: string, ageMs = 0): void {
    this.#parts.states.set(reader, state, ageMs);
    this.#reports.onStateChange(reader.channel, reader.session.user);
  }

  /** From now on the client gets the members of the channel. `knownVersion`: the version of the list that it has, or `NO_VERSION`. */
  watch(reader: ClientReader, knownVersion: string, viewer: Viewer): void {
    if (!hasPresence(this.#parts.options.channels, reader.channel)) return;
    this.#views.watch(reader, knownVersion, viewer);
    this.#handleOwnMessages();
  }

  /** Finds out who reads the channel now, on all nodes. */
  ask(channel: string, viewer: Viewer, answer: ResultCallback<PresenceResult>, now: number): void {
    if (hasPresence(this.#parts.options.channels, channel)) return this.#queries[viewer].ask(channel, answer, now);
    answer(
      failure(
        new HalodError('forbidden', 'presence is off for this channel, see --channels (in createNode: channels)'),
      ),
    );
  }

  // the channels and feeds of this node

  /**
   * Whether the user reads a channel that this node serves. The user only counts as absent once all reports that arrived before
   * `reportsUntil` are handled. The first call for a channel begins to collect reports, and returns `unknown`.
   */
  presenceOf(channel: string, user: string, reportsUntil: number, now: number): UserPresence {
    const presence = this.#rosters.presenceOf(channel, user, now);
    this.#handleOwnMessages();
    return presence === 'present' || this.#parts.backlog.handledUpTo >= reportsUntil ? presence : 'unknown';
  }

  /** Whether the channel's feed must reconnect soon after a move, because an owner only asks the nodes that it feeds for their readers. */
  isTracked(channel: string): boolean {
    return this.#observer !== null || this.#reports.isTracked(channel);
  }

  /** This node now serves a channel that had readers here before. */
  onFeedMovedHere(channel: string): void {
    this.#views.askIfUnanswered(channel);
    this.#observer?.observe(channel);
  }

  // other nodes

  onMessage(from: NodeId, m: PresenceMessage): void {
    // these skip the backlog, because their senders or askers give up after a fixed time
    if (m.type === 'track' || m.type === 'readers-ask' || m.type === 'readers-answer') return this.#handle(from, m);
    const cost = costOf(m);
    // a backlog that is far behind must shrink, so for each new message, old work of twice its cost is done at once
    const budget = this.#parts.backlog.isOverdue ? 2 * cost : 0;
    this.#parts.backlog.addStep(() => this.#handle(from, m), cost, budget);
  }

  /** Another node has begun to read the channel from this one. `isResumed`: it had a stream of the channel before. */
  onInterest(from: NodeId, channel: string, isResumed: boolean, now: number): void {
    if (isResumed) this.#rosters.onStreamResumed(now);
    this.#rosters.onInterest(from, channel);
    this.#observeIfServed(channel);
    this.#handleOwnMessages();
  }

  /** The link broke, or a new one opened. */
  onPeerReset(peer: NodeId, now: number): void {
    // the backlog puts the reset after the messages that came over the old link, and before those of the next
    this.#parts.backlog.add(this.#rosters.onPeerReset(peer, now));
    this.#observer?.onPeerReset(peer, now);
  }

  get hasBacklog(): boolean {
    return !this.#parts.backlog.isEmpty;
  }

  #handle(from: NodeId, m: PresenceMessage): void {
    const { now } = this.#parts.slices;
    switch (m.type) {
      case 'watch':
        for (const item of m.items) this.#rosters.onWatch(from, item, now);
        return;
      case 'unwatch':
        return this.#rosters.onUnwatch(from, m.channel);
      case 'track':
        for (const item of m.items) this.#reports.onTrack(from, item);
        return;
      case 'readers':
      case 'readers-changed':
        // the batch that sends this node's own report also sends the roster's changes
        if (from !== this.#parts.self) this.#onChange();
        return this.#rosters.onReport(from, m, now);
      case 'roster':
      case 'roster-changed':
        return this.#views.onMessage(from, m);
      case 'follow':
        return this.#observer?.onFollow(m, now);
      case 'app-state':
        return this.#observer?.onAppState(m, now);
      case 'readers-ask':
        this.#parts.feeds.prioritize(m.channel);
        return this.#queries[m.isForClients ? 'clients' : 'app'].onAsk(from, m.req, m.channel);
      case 'readers-answer':
        return this.#parts.requests.onAnswer(from, m);
      default:
        m satisfies never;
    }
  }

  #handleOwnMessages(): void {
    while (this.#ownMessages.length > 0) this.#handle(this.#parts.self, this.#ownMessages.shift()!);
  }

  // slots that move

  get isPreparingNextOwners(): boolean {
    return this.#observer?.isPreparing ?? false;
  }

  /** Whether a joining node has been sent the rosters of the slots that it will get from this one. */
  hasPrepared(joiner: NodeId): boolean {
    return !this.isPreparingNextOwners && (this.#observer?.expects(joiner) ?? true);
  }

  onServed(slots: readonly Slot[], now: number): void {
    this.#rosters.onServed(now);
    this.#observer?.onServed(slots, now);
  }

  onTable(now: number): void {
    this.#reports.onTable(now);
    // the observer comes first, because it needs the rosters of the slots that were lost
    this.#observer?.onTable(now);
    this.#rosters.onTable(now);
    this.#parts.backlog.add(this.#adaptToTable());
  }

  *#adaptToTable(): Generator<number, void> {
    yield* this.#views.askNewOwners();
    if (this.#observer === null) return;
    const { feeds } = this.#parts;
    yield* visitInSteps({ size: feeds.size, values: () => feeds.channels() }, (channel) => {
      // if the channel is new to the observer, the app gets a join for each user, because a duplicate is better than a loss
      this.#observeIfServed(channel);
      return COST.check;
    });
  }

  // time

  #onChange(): void {
    const { now } = this.#parts.slices;
    if (this.#changes === 0 || now > this.#changedAt) this.#changes++;
    this.#changedAt = now;
  }

  #nextBatchAt(): number {
    const { batchMs } = PRESENCE_TIMES;
    if (this.#changes > 0) return this.#batching.shouldPause ? this.#batching.lastAt + batchMs : this.#changedAt;
    const isPending = this.#reports.isPending || this.#rosters.isPending || this.#views.isPending;
    return isPending ? this.#lastBatchAt + batchMs : NEVER;
  }

  #sendBatch(now: number): void {
    if (this.#changes > 0) this.#batching.onBatch(this.#changes, now);
    this.#changes = 0;
    this.#lastBatchAt = now;
    this.#reports.sendChanges();
    if (this.#isSendingDue) return;
    this.#isSendingDue = true;
    this.#parts.backlog.add(this.#sendDue(now));
  }

  *#expireTabs(now: number): Generator<number, void> {
    for (const { channel, user } of this.#parts.states.takeExpired(now)) {
      this.#reports.onStateChange(channel, user);
      yield COST.item;
    }
  }

  /** Sends the changes of rosters, and repeats the requests for rosters that were unanswered at `dueAt`. */
  *#sendDue(dueAt: number): Generator<number, void> {
    yield* this.#rosters.sendDue(dueAt);
    yield* this.#views.askAgain(dueAt);
    this.#isSendingDue = false;
  }

  /** Repeats all requests to other nodes, and deletes the state whose TTL had run out at `beganAt`. */
  *#renewAll(beganAt: number): Generator<number, void> {
    for (const steps of [this.#observer?.renew(beganAt) ?? [], this.#views.renew(), this.#rosters.renew(beganAt)]) {
      for (const cost of steps) {
        this.#handleOwnMessages();
        yield cost;
      }
    }
    this.#handleOwnMessages();
    yield* this.#reports.expire(beganAt);
    yield* this.#betweenPolls.expire(beganAt);
  }
}

function costOf(m: PresenceMessage): number {
  if ('items' in m) return COST.channel * Math.max(1, m.items.length);
  if ('channels' in m) return COST.channel * Math.max(1, m.channels.length);
  const users = 'users' in m ? (m.users?.length ?? 0) : 0;
  return COST.channel + COST.item * users;
}
