/**
 * Presence on this node. It tells the owners of channels which clients read them here, keeps the rosters (user lists) of
 * channels that this node owns, and sends rosters to its clients. docs/design/presence.md describes the protocol.
 */
import { HalodError } from '../../wire/errors.js';
import type { NodeId, Slot } from '../../wire/ids.js';
import { encodePresence, type PresenceMessage, type TrackedChannel } from '../../wire/presence.js';
import type { ResultCallback } from '../api.js';
import { ruleOf } from '../channel/options.js';
import { Deque } from '../memory/deque.js';
import { COST, COST_PER_SHARE } from '../slices.js';
import { visitInSteps } from '../visit-in-steps.js';
import { EndedReaders } from './ended-readers.js';
import type { EventQueue } from './event-queue.js';
import { LocalReaders } from './local-readers.js';
import { PresenceObserver } from './observer.js';
import type { CoreParts, PresenceParts } from './parts.js';
import { PresenceBacklog } from './presence-backlog.js';
import { PresenceQueries } from './presence-queries.js';
import { ReaderStates } from './reader-states.js';
import { RosterViews } from './roster-views.js';
import { Rosters } from './rosters.js';
import { PRESENCE_TIMES } from './times.js';
import type { ClientReader, ConnectionEnd, PresenceEvent, PresenceResult, Snapshot, UserPresence } from './types.js';

export class ChannelPresence {
  readonly #parts: PresenceParts;
  readonly #states: ReaderStates;
  readonly #rosters: Rosters;
  readonly #views: RosterViews;
  readonly #queries: PresenceQueries;
  #observer: PresenceObserver | null = null;
  readonly #localReaders = new Map<string, LocalReaders>();
  /** In channels for which no owner has asked for reports. */
  readonly #endedReaders = new EndedReaders();
  readonly #betweenPolls = new EndedReaders();
  /** Channels whose readers have changed since the last report. */
  readonly #toReport = new Set<LocalReaders>();
  /** Channels whose report has further parts. */
  readonly #unfinished = new Set<LocalReaders>();
  readonly #finishReports: () => void;
  /** Messages from this node to itself, handled in the next `tick` at the latest. */
  readonly #toSelf = new Deque<PresenceMessage>();
  readonly #backlog: PresenceBacklog;
  /** The next owners have their rosters once the backlog has done this many items. */
  #rostersSentAfter = 0;
  #isSendingDue = false;
  readonly #report: (budget: number) => void;
  readonly #now = (): number => this.#parts.slices.now;
  readonly #renew: (budget: number) => void;
  #lastVersion = 0;
  readonly #nextVersion = (): number => ++this.#lastVersion;
  #nextBatchAt = 0;
  #renewAt = 0;
  #tableChangedAt = Number.NEGATIVE_INFINITY;

  constructor(coreParts: CoreParts) {
    const { self, network, ports, slices } = coreParts;
    const send = (to: NodeId, message: PresenceMessage): void => {
      if (to === self) this.#toSelf.push(message);
      else network.send(to, encodePresence(message));
    };
    this.#backlog = new PresenceBacklog(slices, () => this.#handleToSelf(slices.now));
    this.#parts = { ...coreParts, backlog: this.#backlog, send };
    this.#states = new ReaderStates(() => ports.wallNow());
    this.#rosters = new Rosters(this.#parts);
    this.#queries = new PresenceQueries(this.#parts, this.#states, this.#betweenPolls);
    this.#views = new RosterViews(this.#parts, this.#queries);
    this.#report = slices.job(() => this.#reportAll());
    this.#finishReports = slices.job(() => this.#finishAll());
    this.#renew = slices.job(() => this.#renewAll(this.#renewAt - PRESENCE_TIMES.renewMs));
  }

  // the app and the clients of this node

  /** A receiver that accepts everything at once. */
  observe(emit: (event: PresenceEvent, slot: number) => void, now: number, onSnapshot?: (one: Snapshot) => void): void {
    const takeAll = this.#parts.slices.job(function* () {
      for (let batch = feed.next(); batch !== null; batch = feed.next()) {
        for (const { event, slot } of batch.events) emit(event, slot);
        for (const snapshot of batch.snapshots) onSnapshot?.(snapshot);
        feed.settle('accepted', now);
        yield batch.snapshots.length > 0 ? COST_PER_SHARE : batch.events.length;
      }
    });
    const feed: EventQueue = this.openFeed(() => takeAll(COST_PER_SHARE), now);
  }

  /** Adds a receiver for the events of the channels that this node owns. Users already there cause no `join`. */
  openFeed(onWaiting: () => void, now: number): EventQueue {
    if (this.#observer !== null) return this.#observer.addReceiver(onWaiting);
    const sendRosters = (to: NodeId, channels: readonly string[], at: number) => this.#sendRosters(to, channels, at);
    this.#observer = new PresenceObserver(
      { ...this.#parts, views: this.#views, rosters: this.#rosters, sendRosters },
      now,
    );
    const feed = this.#observer.addReceiver(onWaiting);
    this.#observer.onTable(now);
    for (const channel of this.#parts.feeds.channels()) this.#observeIfServed(channel, false, now);
    this.#handleToSelf(now);
    return feed;
  }

  /** In the backlog, because the end of an earlier link with that node may still wait there, and would end its watch. */
  #sendRosters(to: NodeId, channels: readonly string[], now: number): void {
    const items = channels.map((channel) => ({ channel, version: '' }));
    this.#addToBacklog(this.#handleLater(to, { type: 'watch', items }, COST.channel * items.length), now);
    this.#rostersSentAfter = this.#backlog.added;
  }

  /** A client has subscribed to the channel. Ignores hidden ones: the app itself, and polls that do not wait. */
  attach(reader: ClientReader, now: number): void {
    if (reader.session.isHidden) return;
    this.#observeIfServed(reader.channel, true, now);
    this.#betweenPolls.delete(reader.channel, reader.session.user);
    const local = this.#localReaders.get(reader.channel);
    if (local === undefined) return this.#endedReaders.delete(reader.channel, reader.session.user);
    local.add(reader);
    this.#toReport.add(local);
  }

  /** The client has unsubscribed. */
  detach(reader: ClientReader): void {
    if (this.#views.size > 0) this.#views.unwatch(reader);
    const local = this.#localReaders.get(reader.channel);
    const remove = (): void => this.#remove(reader, local, (from) => from.remove(reader));
    // the user may be in another node's report that waits in the backlog
    if (local?.tracker === this.#parts.self && !this.#backlog.isEmpty)
      this.#addToBacklog(oneStep(remove, COST.item), this.#now(), 0);
    else remove();
  }

  /** The client's connection has ended, and another may replace it. */
  onDisconnect(reader: ClientReader, now: number, ending: ConnectionEnd): void {
    const { channel, session } = reader;
    if (!session.isHidden) {
      const remember = (ended: EndedReaders) => ended.add(channel, this.#states.describe(session.user, [reader]), now);
      if (!this.#localReaders.has(channel)) remember(this.#endedReaders);
      if (ending === 'answered' && session.user !== '') remember(this.#betweenPolls);
    }
    if (this.#views.size > 0) this.#views.unwatch(reader);
    this.#remove(reader, this.#localReaders.get(channel), (from) => from.onDisconnect(reader, now, ending));
  }

  #remove(reader: ClientReader, local: LocalReaders | undefined, removeFrom: (local: LocalReaders) => void): void {
    if (local !== undefined && !reader.session.isHidden) {
      removeFrom(local);
      this.#toReport.add(local);
    }
    this.#states.delete(reader);
  }

  /** Sets the client's state in the channel, as JSON. `ageMs`: how long ago the client set it. */
  setState(reader: ClientReader, state: string, ageMs = 0): void {
    this.#states.set(reader, state, ageMs);
    const local = this.#localReaders.get(reader.channel);
    if (local === undefined) return;
    local.update(reader);
    this.#toReport.add(local);
  }

  /** From now on the client gets the members of the channel. `knownVersion`: of the list that it has; '' for none. */
  watch(reader: ClientReader, knownVersion: string, now: number): void {
    if (!ruleOf(this.#parts.options.channels, reader.channel).hasPresence) return;
    this.#views.watch(reader, knownVersion, now);
    this.#handleToSelf(now);
  }

  /** Finds out who reads the channel now, on all nodes. */
  ask(channel: string, answer: ResultCallback<PresenceResult>, now: number): void {
    if (ruleOf(this.#parts.options.channels, channel).hasPresence) return this.#queries.ask(channel, answer, now);
    const error = new HalodError('forbidden', 'presence is off for this channel, see --channels');
    answer({ ok: false, error: error.toBody() });
  }

  /**
   * Whether the user reads a channel that this node serves. An answer other than `present` takes all reports that came before
   * `reportsUntil`. The first call for a channel only begins to find out.
   */
  presenceOf(channel: string, user: string, reportsUntil: number, now: number): UserPresence {
    const presence = this.#rosters.presenceOf(channel, user, now);
    this.#handleToSelf(now);
    return presence === 'present' || this.#backlog.handledUpTo(now) >= reportsUntil ? presence : 'unknown';
  }

  /** Whether the owner may need to know who reads the channel here. It only asks nodes that have a stream of the channel. */
  isTracked(channel: string): boolean {
    // an owner of an earlier release does not wait for late streams
    return this.#observer !== null || this.#localReaders.has(channel) || this.#parts.network.hasOldPeer;
  }

  expireQueries(): void {
    this.#queries.expireAll();
  }

  // other nodes

  onMessage(from: NodeId, m: PresenceMessage, now: number): void {
    // these have timeouts that the backlog does not hold up
    if (m.type === 'track' || m.type === 'readers-ask' || m.type === 'readers-answer')
      return this.#handle(from, m, now);
    const cost = costOf(m);
    this.#addToBacklog(this.#handleLater(from, m, cost), now, this.#backlog.isOverdue(now) ? 2 * cost : 0);
  }

  #handleLater(from: NodeId, m: PresenceMessage, cost: number): Iterable<number, void> {
    return oneStep(() => this.#handle(from, m, this.#now()), cost);
  }

  #addToBacklog(steps: Iterable<number, void>, now: number, budget = COST_PER_SHARE): void {
    this.#backlog.add(steps, now, budget);
  }

  /** Another node has begun to read the channel from this one. `isResumed`: it has read it before. */
  onInterest(from: NodeId, channel: string, isResumed: boolean, now: number): void {
    if (isResumed) this.#rosters.onStreamResumed(now);
    this.#rosters.onInterest(from, channel);
    this.#observeIfServed(channel, true, now);
    this.#handleToSelf(now);
  }

  /** The link broke, or a new one opened. */
  onPeerReset(peer: NodeId, now: number): void {
    // after the messages that came over the old link, and before those of the next
    this.#addToBacklog(this.#rosters.onPeerReset(peer, now), now);
    this.#queries.onPeerReset(peer, now);
    this.#observer?.onPeerReset(peer, now);
  }

  /** This node has taken these slots over. */
  onServed(slots: readonly Slot[], now: number): void {
    this.#rosters.onServed(now);
    if (this.#observer !== null) this.#addToBacklog(this.#askSelf(this.#observer.onServed(slots, now)), now);
  }

  *#askSelf(channels: Iterable<string>): Generator<number, void> {
    for (const channel of channels) {
      this.#views.askIfUnanswered(channel, this.#now());
      yield COST.channel;
    }
  }

  /** This node now serves a channel that had readers here before. */
  onFeedMovedHere(channel: string, now: number): void {
    this.#views.askIfUnanswered(channel, now);
    this.#observer?.observe(channel, true, now);
  }

  /** The next owners have yet to get rosters from this node. */
  get isPreparingNextOwners(): boolean {
    return this.#observer?.isPreparing === true || this.#backlog.done < this.#rostersSentAfter;
  }

  /** Of the events that wait for the app; Infinity if there is none. `includesFailing`: also if the app is down. */
  oldestEventTime(includesFailing: boolean): number {
    return this.#observer?.oldestEventTime(includesFailing) ?? Number.POSITIVE_INFINITY;
  }

  /** Whether a joining node has been sent the rosters of the slots that it will get from this one. */
  hasPrepared(joiner: NodeId): boolean {
    return !this.isPreparingNextOwners && (this.#observer?.expects(joiner) ?? true);
  }

  /** Messages from other nodes wait to be handled. */
  get hasBacklog(): boolean {
    return !this.#backlog.isEmpty;
  }

  onTable(now: number): void {
    this.#tableChangedAt = now;
    // first, because it needs the rosters of the slots that were lost
    this.#observer?.onTable(now);
    this.#rosters.onTable(now);
    this.#addToBacklog(this.#followTable(), now);
  }

  *#followTable(): Generator<number, void> {
    yield* this.#views.askNewOwners(this.#now);
    if (this.#observer === null) return;
    const { feeds } = this.#parts;
    yield* visitInSteps({ size: feeds.size, values: () => feeds.channels() }, (channel) => {
      // if this node did not follow a channel before owning it, the app gets a join for everyone there: better twice than never
      this.#observeIfServed(channel, true, this.#now());
      return COST.check;
    });
  }

  #observeIfServed(channel: string, emitsPresent: boolean, now: number): void {
    if (this.#observer !== null && this.#serves(channel)) this.#observer.observe(channel, emitsPresent, now);
  }

  #serves(channel: string): boolean {
    return this.#parts.channels.serves(this.#parts.placement.slotOf(channel));
  }

  // time

  nextWakeAt(): number {
    const hasWork = this.#toReport.size > 0 || this.#rosters.isPending || this.#views.isPending;
    const ended = this.#endedReaders.size + this.#betweenPolls.size;
    const channels = this.#localReaders.size + ended + this.#rosters.size + this.#views.size;
    const isUsed = this.#observer !== null || channels > 0;
    const at = hasWork ? this.#nextBatchAt : isUsed ? this.#renewAt : Number.POSITIVE_INFINITY;
    return Math.min(at, this.#queries.nextWakeAt(), this.#observer?.nextWakeAt() ?? at);
  }

  tick(now: number): void {
    this.#queries.tick(now);
    if (now >= this.#renewAt) {
      this.#renewAt = now + PRESENCE_TIMES.renewMs;
      this.#renew(COST_PER_SHARE);
    }
    if (now >= this.#nextBatchAt) {
      this.#nextBatchAt = now + PRESENCE_TIMES.batchMs;
      this.#report(COST_PER_SHARE);
      if (!this.#isSendingDue) {
        this.#isSendingDue = true;
        this.#addToBacklog(this.#sendDue(now), now);
      }
    }
    this.#handleToSelf(now);
    this.#observer?.tick(now);
    this.#handleToSelf(now);
  }

  /** Reports do not wait in the backlog, or a user who has moved here would be taken for gone. */
  #reportAll(): Iterable<number, void> {
    return visitInSteps(this.#toReport, (local) => this.#reportPart(local));
  }

  /** Returns the cost. */
  #reportPart(local: LocalReaders): number {
    // a user who has left this node may be in another node's report that waits in the backlog
    const now = local.tracker === this.#parts.self ? this.#backlog.handledUpTo(this.#now()) : this.#now();
    const users = local.report(now, this.#parts.send);
    if (!local.isPending) this.#toReport.delete(local);
    this.#finishLater(local);
    this.#handleToSelf(this.#now());
    return (local.isPending ? COST.check : COST.channel) + COST.item * users;
  }

  #finishLater(local: LocalReaders): void {
    if (!local.hasWork) return;
    this.#unfinished.add(local);
    this.#finishReports();
  }

  /** Apart from `#reportAll`, so that the reports of small channels do not wait for it. */
  *#finishAll(): Generator<number, void> {
    for (const local of this.#unfinished) {
      this.#unfinished.delete(local);
      yield this.#reportPart(local);
    }
  }

  *#sendDue(dueAt: number): Generator<number, void> {
    yield* this.#rosters.sendDue(dueAt);
    yield* this.#views.askAgain(dueAt, this.#now);
    this.#isSendingDue = false;
  }

  /** `now`: when it began. */
  *#renewAll(now: number): Generator<number, void> {
    for (const steps of [this.#observer?.renew(now) ?? [], this.#views.renew(), this.#rosters.renew(now)]) {
      for (const cost of steps) {
        this.#handleToSelf(this.#parts.slices.now);
        yield cost;
      }
    }
    this.#handleToSelf(this.#parts.slices.now);
    for (const [channel, local] of this.#localReaders) {
      if (now < local.trackedUntil) continue;
      this.#localReaders.delete(channel);
      this.#toReport.delete(local);
      this.#unfinished.delete(local);
    }
    yield* this.#endedReaders.expire(now);
    yield* this.#betweenPolls.expire(now);
  }

  #handle(from: NodeId, m: PresenceMessage, now: number): void {
    switch (m.type) {
      case 'watch':
        for (const item of m.items) this.#rosters.onWatch(from, item, now);
        return;
      case 'unwatch':
        return this.#rosters.onUnwatch(from, m.channel);
      case 'track':
        for (const item of m.items) this.#onTrack(from, item, now);
        return;
      case 'readers':
      case 'readers-changed':
        return this.#rosters.onReport(from, m, now);
      case 'roster':
      case 'roster-changed':
        return this.#views.onMessage(from, m, now);
      case 'follow':
        return this.#observer?.onFollow(m, now);
      case 'told':
        return this.#observer?.onTold(m, now);
      case 'readers-ask':
        this.#parts.feeds.hurry(m.channel);
        return this.#queries.onAsk(from, m.req, m.channel, now);
      case 'readers-answer':
        return this.#queries.onAnswer(from, m);
      default:
        m satisfies never;
    }
  }

  #handleToSelf(now: number): void {
    for (let m = this.#toSelf.shift(); m !== undefined; m = this.#toSelf.shift())
      this.#handle(this.#parts.self, m, now);
  }

  /** The owner of the channel asks who reads it here. */
  #onTrack(from: NodeId, { channel, version }: TrackedChannel, now: number): void {
    // a former owner that still asks must not divert the reports from the new one
    if (this.#parts.placement.ownerOf(this.#parts.placement.slotOf(channel)) !== from) return;
    let local = this.#localReaders.get(channel);
    if (local === undefined) {
      local = new LocalReaders(channel, this.#parts.feeds.readersOf(channel), this.#states, this.#nextVersion);
      this.#localReaders.set(channel, local);
      for (const ended of this.#endedReaders.take(channel, now)) local.addEnded(ended);
      if (local.isPending) this.#toReport.add(local);
    }
    // a user may have moved on to a node that a new owner only finds with the user's next long-poll
    if (version === 0) local.keepLeavingUntil(this.#tableChangedAt + PRESENCE_TIMES.settleMs);
    local.tracker = from;
    local.trackedUntil = now + PRESENCE_TIMES.leaseMs;
    // an owner with wire version 1 takes the first part for the whole report, so the others must come with it
    const isAtOnce = from !== this.#parts.self && this.#parts.network.hasOldPeer;
    if (isAtOnce) local.count(Number.POSITIVE_INFINITY);
    local.syncOwner(version, this.#parts.send);
    while (isAtOnce && local.hasWork) local.report(now, this.#parts.send);
    this.#finishLater(local);
  }
}

function* oneStep(act: () => void, cost: number): Generator<number, void> {
  act();
  yield cost;
}

function costOf(m: PresenceMessage): number {
  const channels = 'items' in m ? m.items.length : 'channels' in m ? m.channels.length : 0;
  const users = 'users' in m ? (m.users?.length ?? 0) : 0;
  return COST.channel * Math.max(1, channels) + COST.item * users;
}
