/**
 * The node core. It passes inputs from clients, apps, peers and timers to its parts (parts.ts), and sends their output at the
 * end of each turn of the event loop. It is pure, so production, tests and the simulator run the same class: every call passes
 * `now`, a monotonic time in ms, and its effects are synchronous calls of `NodePorts`, which must not call back into the core.
 * Each input, also to a session, requests the flush that it needs through `flushSoon`, so callers never have to.
 */

import { HalodError, MalformedFrame } from '../base/errors.js';
import { TIMEOUTS } from '../base/timeouts.js';
import { newEntry, STAMPS_PER_MS } from '../wire/entry/entry-bytes.js';
import type { Generation, NodeId, Slot } from '../wire/ids.js';
import { encodeMembership } from '../wire/peer/membership.js';
import type { ChannelChoice } from '../wire/peer/patterns.js';
import { decodeFrame } from '../wire/peer/peer-frame.js';
import { ROUTING_FROM } from '../wire/peer/routing.js';
import type { Question } from '../wire/peer/surveys.js';
import { parsePlace } from '../wire/position/pattern-position.js';
import type { RevocationRequest, Revocations } from './clients/access/revocations.js';
import { isLogout, type RevocationResult } from './clients/access/spread.js';
import type { Session } from './clients/session/session.js';
import type { SessionRequest, SessionSink } from './clients/session/types.js';
import type { SurveyReports, SurveyResult } from './clients/surveys.js';
import type { ChannelLocation, ClusterInfo } from './cluster/cluster-info.js';
import type { Home } from './cluster/directory.js';
import { type DialFailure, isLive, type LinkDownReason } from './cluster/membership/types.js';
import type { HistoryQueries } from './delivery/history/history-queries.js';
import type { Acknowledgement, BatchRenewal, GroupChange, GroupStatus } from './features/groups/calls.js';
import type { RetriedPage } from './features/groups/dead-letter-retry.js';
import type { WorkBatch, WorkerTerms } from './features/groups/fetch.js';
import type { GroupSettings } from './features/groups/settings.js';
import type { PatternStatePage } from './features/patterns/questions.js';
import type { PatternPage, PatternQuery } from './features/patterns/reads.js';
import type { EventQueue } from './features/presence/event-queue.js';
import type { BatchOutcome, PresenceResult, Viewer } from './features/presence/types.js';
import type { CoreCallbacks } from './host/base-parts.js';
import type { CoreOptions } from './host/options.js';
import type { NodePorts, NodeState } from './host/ports.js';
import { type AppendRequest, refusal, SLOT_MOVED } from './log/append.js';
import type { JournalDamage, Restored } from './log/ports.js';
import { Parts } from './parts.js';
import { PeerInbox } from './peer-inbox.js';
import { Contradiction, InvariantBroken, JournalError } from './runtime/errors.js';
import type { ResultCallback } from './runtime/result.js';

/** A frame of at least this size indicates that messages are queuing on its link, which delays the acks of probes. */
const BULK_FRAME_BYTES = 64 * 1024;

/** For this long after the start, publishes wait while this node looks for its cluster. */
const CLUSTER_SEARCH_MS = 1_000;
const STARTING = refusal('starting', 'this node waits for the other nodes of its cluster');

export class Core {
  readonly id: NodeId;
  readonly generation: Generation;
  readonly membership: Parts['membership'];
  readonly placement: Parts['placement'];
  readonly channels: Parts['channels'];
  readonly clock: Parts['clock'];
  readonly feeds: Parts['feeds'];
  readonly slices: Parts['slices'];
  readonly handover: Parts['handover'];
  readonly sessions: Parts['sessions'];
  readonly sessionMoves: Parts['sessionMoves'];
  readonly balance: Parts['balance'];
  readonly permissions: Parts['permissions'];
  readonly absentMembers: Pick<Parts['absentMembers'], 'mayHaveStoppedLast'>;
  /** Lets the host save revocations, and restore them before `start`. New ones go through `revoke`. */
  readonly revocations: Pick<Revocations, 'isKicked' | 'refreshedAt' | 'all' | 'merge' | 'lockedOutUntil'>;
  readonly #ports: NodePorts;
  readonly #parts: Parts;
  readonly #inbox: PeerInbox;
  /** Members that had not failed or left when the table was last adopted. */
  #liveMembers: readonly NodeId[] = [];
  #clusterSize = 0;
  #startedAt = 0;
  // the parts only record these changes, and the core acts on them at the end of the input
  #viewChanged = true;
  /** `Placement.nextTable` or `Placement.homeTable` has changed. */
  #planChanged = false;
  #tableChanged = false;
  #newlyServed: Slot[] = [];
  /** Channels have become readable, which is the last step of taking them over. */
  #becameReadable = false;
  #flushRequested = false;
  #isStopped = false;
  /** The last iteration that this node and a peer had in common. */
  #sharedIteration = '';
  #wakeAt = 0;
  #idCount = 0;
  /** 72 random bits, so that no two nodes create the same id. */
  readonly #idPrefix: string;

  constructor(options: CoreOptions, ports: NodePorts) {
    this.#ports = ports;
    this.id = options.membership.id;
    this.generation = options.membership.generation;
    this.#idPrefix = ports.random.name(9);
    const parts = new Parts(options, ports, {
      viewChanged: () => {
        this.#viewChanged = true;
      },
      planChanged: () => {
        this.#planChanged = true;
      },
      onServed: (slot) => void this.#newlyServed.push(slot),
      onReadable: () => {
        this.#becameReadable = true;
      },
      stateChanged: (state) => {
        this.#saveMembersForRestart(state);
        ports.onStateChange(state);
      },
      isTableShared: () =>
        this.#sharedIteration === this.placement.table.iteration && this.placement.listsAsLive(this.id),
      onTransition: (id, from, to, record, because) => {
        ports.onEvent({ type: 'member', id, url: record.url, from, to, because });
        if (from === 'joining' && to === 'alive') parts.absentMembers.onJoined(id);
        if (id === this.id) return;
        parts.memberMemory.onTransition(record, to, parts.lifecycle.state === 'draining');
        parts.absentMembers.onTransition(record, from, to, parts.slices.now);
        parts.network.onTransition(id, from, to);
        parts.loneStart.onPeerTransition(from, to, parts.slices.now);
      },
      loadMessage: (now) => this.#loadMessage(now),
      newId: () => this.newId(),
      requestFlush: () => this.#requestFlush(),
    });
    this.#parts = parts;
    this.#inbox = new PeerInbox(parts);
    this.membership = parts.membership;
    this.placement = parts.placement;
    this.channels = parts.channels;
    this.clock = parts.clock;
    this.feeds = parts.feeds;
    this.slices = parts.slices;
    this.handover = parts.handover;
    this.sessions = parts.sessions;
    this.sessionMoves = parts.sessionMoves;
    this.balance = parts.balance;
    this.permissions = parts.permissions;
    this.absentMembers = parts.absentMembers;
    this.revocations = parts.revocations;
  }

  get state(): NodeState {
    return this.#isStopped ? 'left' : this.#parts.lifecycle.state;
  }

  // lifecycle

  /** Restores history from the journal of this node's last process. Call it before `start`. */
  restore(records: Iterable<Uint8Array>, now: number, damage?: JournalDamage): Restored {
    this.slices.setTime(now);
    this.#parts.clock.followWallClock(now);
    const hadPeers = (this.#ports.savedMembership?.read()?.members.length ?? 0) > 0;
    const restored = this.channels.restore(records, now, damage, hadPeers);
    // history from disk shows that the cluster began before this process, at an unknown time (0)
    if (this.channels.store.slots.length > 0) this.#parts.clock.lowerBeganAt(0);
    this.#parts.patterns.onRestored();
    this.#parts.groups.onHoldsChanged();
    if (hadPeers) this.#parts.repairs.onRestart();
    return restored;
  }

  start(now: number): void {
    this.slices.setTime(now);
    this.#startedAt = now;
    this.#parts.clock.followWallClock(now);
    this.#parts.clock.lowerBeganAt(this.#parts.clock.at(now));
    this.#parts.loneStart.start(this.clock.beganAt, now);
    this.membership.start(now);
    this.#parts.lifecycle.start(now);
    this.#adoptTable(now);
    this.#afterInput(now);
  }

  /** Must be called at `nextWakeAt` or earlier. A late call shows the core that the event loop was blocked. */
  tick(now: number): void {
    this.slices.setTime(now);
    if (this.#hasSearchTimedOut(now)) this.#parts.publishRouter.refuseWaiting(STARTING);
    this.#parts.timers.run();
    this.#afterInput(now);
  }

  nextWakeAt(): number {
    return this.#wakeAt;
  }

  /** Starts to leave the cluster. `onDrainProgress` reports each step, the last one with the phase `left`. */
  drain(now: number): void {
    this.slices.setTime(now);
    this.#parts.lifecycle.drain(now);
    this.#afterInput(now);
  }

  /** Declares failed nodes gone for good. @throws HalodError if any of them is unknown or live */
  forget(ids: readonly NodeId[], now: number): void {
    this.slices.setTime(now);
    this.#parts.deploys.forget(ids, now);
    this.#parts.absentMembers.onForgottenByOperator(ids);
    this.membership.adoptTableNow(now);
    this.#afterInput(now);
  }

  /** Answers all calls that still wait, as if their deadlines had passed, and refuses later ones. The state is then `left`. */
  stop(): void {
    this.#isStopped = true;
    const { channels, publishRouter, patterns, groupCalls, timers, loneStart } = this.#parts;
    loneStart.stop();
    channels.expirePublishes();
    publishRouter.expireAll();
    patterns.reads.failAll();
    groupCalls.stop();
    this.slices.stop();
    timers.expireDeadlines();
  }

  /** Call it after each turn in which the core called `flushSoon`. It sends what the turn produced to clients and peers. */
  flush(now: number): void {
    this.slices.setTime(now);
    // parts that send something from here on need not request a flush, because it is sent below
    this.#flushRequested = true;
    this.#parts.patterns.scans.beforeFlush(now);
    this.#parts.groups.flush();
    // Flushing the channels may give them new work, whose messages should go into the same frames. After three passes
    // the rest waits for the next flush.
    for (let pass = 0; pass < 3 && this.channels.needsFlush(now); pass++) this.channels.flush(now);
    this.#parts.queries.onDelivered(now);
    this.#parts.patterns.scans.flush(now);
    this.#parts.repairs.flush(now);
    this.#parts.notes.flush();
    if (this.#hasOwnershipChanged()) this.#onOwnershipChange(now);
    this.#parts.feeds.checkForLoss(this.channels.store.faults.lostUpTo, now);
    this.#parts.peerReaders.flush();
    this.#flushRequested = false;
    // first the frames on which commits on other nodes depend, then messages to clients, then answers to publishers
    this.#parts.network.flush('urgent');
    this.#ports.flushSessions();
    this.#parts.network.flush('all');
    this.slices.run(now);
    if (this.#planChanged) this.#onPlanChange(now);
    if (this.channels.needsFlush(now) || this.#hasOwnershipChanged() || this.#parts.groups.hasChanged)
      this.#requestFlush();
    this.#wakeAt = this.#parts.timers.nextAt;
  }

  // links deliver frames in order; when one breaks, the last frames may be lost

  /** `dialled`: the URL, if the link is the result of `dial`. */
  onLinkUp(peer: NodeId, generation: Generation, now: number, dialled?: string): void {
    this.slices.setTime(now);
    this.#inbox.onPeerEvent(peer, 'link-up', now);
    this.channels.onPeerUp(peer, generation, now);
    // a request from before this node was cut off may be under way for as long as a publish may take
    const wasRecentlyCutOff = now - this.channels.lease.lapsedAt < TIMEOUTS.routeMs;
    this.#parts.network.onLinkUp(peer, now, wasRecentlyCutOff);
    const member = this.membership.get(peer);
    const mayHaveRestarted = member?.state !== 'alive' || member.record.generation !== generation;
    this.#parts.holdSpread.onLinkUp(peer);
    this.#parts.revocationSpread.onLinkUp(peer, mayHaveRestarted);
    this.#parts.deploys.onLinkUp(peer);
    this.membership.onLinkUp(peer, generation, now, dialled);
    this.channels.onPeerGreeted(peer);
    this.#afterInput(now);
  }

  onLinkDown(peer: NodeId, why: LinkDownReason, now: number): void {
    this.slices.setTime(now);
    this.#parts.network.onLinkDown(peer, why);
    this.channels.onPeerDown(peer, now);
    this.#inbox.onPeerEvent(peer, 'link-down', now);
    this.#parts.deploys.onLinkDown(peer, why);
    if (why === 'refused') this.#onRefused(peer);
    this.membership.onLinkDown(peer, why, now);
    this.#afterInput(now);
  }

  #onRefused(peer: NodeId): void {
    const { absentMembers, repairs } = this.#parts;
    if (absentMembers.mayBeOtherHalf(peer)) repairs.checkSoon();
    absentMembers.onRefused(peer);
  }

  /** This node sent the peer a frame a while ago, and has received nothing from it since. */
  onLinkQuiet(peer: NodeId, now: number): void {
    this.slices.setTime(now);
    this.membership.onLinkQuiet(peer, now);
    this.#afterInput(now);
  }

  onDialFailed(url: string, why: DialFailure, now: number): void {
    this.slices.setTime(now);
    this.membership.onDialFailed(url, why);
    this.#afterInput(now);
  }

  onFrame(peer: NodeId, bytes: Uint8Array, now: number): void {
    this.slices.setTime(now);
    try {
      const frame = decodeFrame(bytes);
      this.#parts.network.onHeard(peer, now, this.channels.lease.lapsedAt);
      const hasSameTable = frame.iteration === this.placement.table.iteration;
      for (const message of frame.messages) this.#inbox.onMessage(peer, message, hasSameTable, now);
      this.membership.onDigest(peer, frame.viewDigest, now);
      if (bytes.length >= BULK_FRAME_BYTES) this.membership.onBulkData(peer, now);
      if (hasSameTable) {
        this.#sharedIteration = frame.iteration;
        this.channels.onSameTable(peer, now);
      } else if (frame.messages.some((message) => (message[0] as number) >= ROUTING_FROM)) {
        // a message routed by a different table may have reached the wrong node, so reconcile the views at once
        this.membership.compareViews(peer, frame.viewDigest, now);
      }
      this.#parts.network.markReachable(peer);
    } catch (error) {
      if (error instanceof InvariantBroken || error instanceof JournalError) throw error;
      const isPeersFault = [MalformedFrame, HalodError, Contradiction].some((type) => error instanceof type);
      const reason = error instanceof Error ? error.message : String(error);
      this.#ports.closeLink(peer, 'misbehaved', reason, isPeersFault ? undefined : error);
    }
    this.#afterInput(now);
  }

  /** A frame that proves to this `generation` of `peer` that a later one has replaced it; null if this node knows of none. */
  proofOfSuccessor(peer: NodeId, generation: Generation): Uint8Array | null {
    const record = this.membership.get(peer)?.record;
    if (record === undefined || record.generation <= generation) return null;
    return this.#parts.network.frameOf(encodeMembership({ type: 'news', records: [record], claims: [] }));
  }

  // clients and apps

  openSession(sink: SessionSink, request: SessionRequest, now: number): Session {
    this.slices.setTime(now);
    const session = this.sessions.open(sink, request, now);
    this.#requestFlush();
    return session;
  }

  /** `request.done` is called once `acks` nodes hold the message, or with an error. */
  publish(request: AppendRequest, now: number): void {
    this.slices.setTime(now);
    if (this.#isStopped) return request.done(refusal('draining'));
    if (this.#hasSearchTimedOut(now)) return request.done(STARTING);
    this.#parts.publishRouter.publish(request, now);
    this.#requestFlush();
  }

  /** Whether the cluster keeps up with this node's publishes. If not, further ones should wait. */
  hasRoomForPublishes(now: number): boolean {
    return this.#isStopped || this.#parts.publishRouter.hasRoom(now);
  }

  /** A node that has not found its cluster knows no owners. It soon refuses publishes, so that they go elsewhere. */
  #hasSearchTimedOut(now: number): boolean {
    const isSearching = this.state === 'joining' && this.placement.table.members.length === 0;
    return isSearching && now - this.#startedAt > CLUSTER_SEARCH_MS;
  }

  /** Like `publish` with a key, but answers `moved` if this node is not the owner. So a former owner cannot overwrite a value. */
  setKeyAsOwner(request: AppendRequest, now: number): void {
    this.slices.setTime(now);
    if (this.#isStopped) return request.done(refusal('draining'));
    if (this.channels.lease.isLost(now)) return request.done(SLOT_MOVED);
    this.channels.append({ ...request, entry: newEntry(request) }, now);
    this.#requestFlush();
  }

  /**
   * Disconnects a user, kicks a user from a channel, revokes tokens, or asks the app again what users may do, on all nodes.
   * `answer` is called when all nodes have done so, or after a second.
   * @throws HalodError `overloaded`, or `unavailable` right after a stall
   */
  revoke(request: RevocationRequest, answer: (result: RevocationResult) => void, now: number): void {
    // a late check of logins does no harm, whereas refusing it would leave an ended session connected
    if (!isLogout(request) && this.channels.lease.isStale(now, now))
      throw new HalodError('unavailable', 'this node was stalled, so the request may be outdated; send it again');
    this.#runAppCall(now, () => this.#parts.revocationSpread.revoke(request, answer));
  }

  history(...query: Parameters<HistoryQueries['history']>): void {
    const now = query[4];
    this.#runAppCall(now, () => this.#parts.queries.history(...query));
  }

  /** Whether reads of this node wait behind others, here or at a peer. */
  hasQueuedReads(): boolean {
    return this.#parts.answerQueues.isAnyBusy;
  }

  /** Whether this node has just started a cluster, and may be about to merge with one that has older history. */
  awaitsHistory(now: number): boolean {
    return this.#parts.loneStart.awaitsHistory(now);
  }

  /** Returns a function that withdraws the read. @throws HalodError `bad-position` */
  readPattern(query: PatternQuery, answer: ResultCallback<PatternPage>, now: number): () => void {
    const { loneStart, patterns } = this.#parts;
    const read = () => patterns.reads.read(query, answer);
    const mayWait = loneStart.awaitsHistory(now) && query.after !== 'now' && query.after !== 'start';
    const mustWait = mayWait && loneStart.isBeforeStart(parsePlace(query.after).stamp / STAMPS_PER_MS);
    return this.#runAppCall(now, () => (mustWait ? loneStart.defer(read, now) : read()));
  }

  /** A page of the keys of all channels that match `choice`. `cursor` is '' for the first. @throws HalodError `bad-position` */
  readPatternState(choice: ChannelChoice, cursor: string, answer: ResultCallback<PatternStatePage>, now: number): void {
    this.#runAppCall(now, () => this.#parts.patterns.questions.state(choice, cursor, answer));
  }

  /** `GroupCalls` describes this call and the other calls about groups. */
  putGroup(group: string, settings: GroupChange, answer: ResultCallback<GroupSettings>, now: number): void {
    this.#runAppCall(now, () => this.#parts.groupCalls.put(group, settings, answer));
  }

  deleteGroup(group: string, answer: ResultCallback<void>, now: number): void {
    this.#runAppCall(now, () => this.#parts.groupCalls.delete(group, answer));
  }

  nextBatch(
    group: string,
    limit: number,
    waitMs: number,
    answer: ResultCallback<WorkBatch>,
    now: number,
    terms: WorkerTerms = {},
  ): () => void {
    const withdraw = this.#runAppCall(now, () => this.#parts.groupCalls.next(group, limit, waitMs, terms, answer));
    return () => this.#runAppCall(this.slices.now, withdraw);
  }

  renewLease(group: string, renewal: BatchRenewal, answer: ResultCallback<number>, now: number): void {
    this.#runAppCall(now, () => this.#parts.groupCalls.renew(group, renewal, answer));
  }

  acknowledgeBatch(group: string, acknowledgement: Acknowledgement, answer: ResultCallback<void>, now: number): void {
    this.#runAppCall(now, () => this.#parts.groupCalls.acknowledge(group, acknowledgement, answer));
  }

  groupStatus(group: string, answer: ResultCallback<GroupStatus>, now: number): void {
    this.#runAppCall(now, () => this.#parts.groupCalls.status(group, answer));
  }

  retryDeadLetters(group: string, cursor: string, answer: ResultCallback<RetriedPage>, now: number): void {
    this.#runAppCall(now, () => this.#parts.groupCalls.retry(group, cursor, answer));
  }

  groupNames(answer: ResultCallback<string[]>, now: number): void {
    this.#runAppCall(now, () => this.#parts.groupCalls.names(answer));
  }

  /** The streams that this node serves for readers of patterns, on any node. */
  get patternStreams(): number {
    return this.#parts.patterns.scans.streamCount;
  }

  /** From now on emits all presence events of the channels that this node owns. The callbacks must not call the core. */
  observePresence(...args: Parameters<Parts['presence']['observe']>): void {
    const [, now] = args;
    this.#runAppCall(now, () => this.#parts.presence.observe(...args));
  }

  /**
   * Like `observePresence`, but events stay queued until their receiver confirms them. `onWaiting` signals that a batch
   * may be ready; take it only after the core has returned.
   */
  openEventFeed(onWaiting: () => void, now: number): EventQueue {
    return this.#runAppCall(now, () => this.#parts.presence.openFeed(onWaiting, now));
  }

  /** Reports how the receiver has answered the batch that it took from `feed`. */
  settleEvents(feed: EventQueue, outcome: BatchOutcome, now: number): void {
    this.#runAppCall(now, () => feed.settle(outcome, now));
  }

  presence(channel: string, viewer: Viewer, answer: ResultCallback<PresenceResult>, now: number): void {
    this.#runAppCall(now, () => this.#parts.presence.ask(channel, viewer, answer, now));
  }

  /** Asks all nodes. `answer` is called when all have answered, or with an error. */
  survey(question: Question, answer: ResultCallback<SurveyResult>, now: number): void {
    this.#runAppCall(now, () => this.#parts.surveys.ask(question, answer));
  }

  /** Passes a question to the port `inspect` of all nodes but `skipped`. The result lists silent nodes. */
  inspect(question: string, skipped: readonly NodeId[], answer: ResultCallback<SurveyReports>, now: number): void {
    this.#runAppCall(now, () => this.#parts.surveys.inspect(question, skipped, answer));
  }

  /** The home of anonymous readers of the channel. For the home of a user, pass `@<user>`. `self`: it is this node. */
  homeOf(channel: string): Home {
    return this.#parts.directory.homeOf(channel);
  }

  /** `owner` is this node if no node owns the slot. */
  locate(channel: string): ChannelLocation {
    return this.#parts.directory.locate(channel);
  }

  cluster(): ClusterInfo {
    const { membership, channels } = this.#parts.options;
    const figures = {
      cluster: membership.cluster,
      copies: channels.copies,
      acks: channels.acks,
      moveRate: this.#parts.sessionMoves.perSecond,
      historyBytes: this.channels.store.bytes,
      connections: this.sessions.admitted.size,
      wanted: this.#parts.load.wanted(this.#parts.directory.stayingNodes()),
    };
    return this.#parts.directory.cluster(figures, (id) => this.channels.health.isReplaced(id));
  }

  #loadMessage(now: number): ReturnType<CoreCallbacks['loadMessage']> {
    const { load, directory } = this.#parts;
    const clients = this.sessions.admitted.size;
    const { cpu, traffic } = this.#ports.usage?.() ?? { cpu: 0, traffic: 0 };
    const used = { clients, cpu, traffic, history: this.channels.store.bytes };
    const report = { ...load.report(used, directory.liveNodes(), now), clients: this.balance.report(now) };
    return { type: 'load', connections: clients, report };
  }

  /** Creates an id for a message that has none. */
  newId(): string {
    return `${this.#idPrefix}${(++this.#idCount).toString(36)}`;
  }

  // after every input

  #afterInput(now: number): void {
    if (this.#viewChanged) this.#onViewChange(now);
    if (this.membership.takeTableChange(now)) this.#adoptTable(now);
    if (this.#planChanged) this.#onPlanChange(now);
    if (this.#hasOwnershipChanged()) this.#onOwnershipChange(now);
    this.#requestFlush();
  }

  #runAppCall<T>(now: number, start: () => T): T {
    this.slices.setTime(now);
    const result = start();
    // a stopped node gets no more answers from its peers, so stopping again ends this call at once
    if (this.#isStopped) this.stop();
    else this.#requestFlush();
    return result;
  }

  #onViewChange(now: number): void {
    this.#viewChanged = false;
    this.#parts.deploys.onViewChange(now);
    this.#parts.groups.migration.onViewChange();
    if (!this.membership.isTableOutdated) {
      if (this.#haveJoinersChanged()) this.#adoptTable(now);
      else this.placement.planNext();
    }
    // publishes wait while nodes have different tables, so a table that has been computed in advance is adopted at once
    else if (this.placement.hasPlanComeTrue) this.membership.adoptTableNow(now);
    // the planned table is kept until the new one is adopted, so that a node that has just joined goes on getting its copies
    else this.placement.precomputeTable();
  }

  /** Joining nodes are not in the table, but they affect how many copies a publish needs and whether it can get them. */
  #haveJoinersChanged(): boolean {
    const members = this.membership.members();
    if (this.#newClusterSize() !== this.#clusterSize) return true;
    return members.some((m) => !isLive(m) && m.id !== this.id && this.#liveMembers.includes(m.id));
  }

  /** A stop of all nodes does not make the cluster smaller. Otherwise the last node would acknowledge writes alone. */
  #newClusterSize(): number {
    const size = this.#parts.memberMemory.clusterSize(this.membership.members());
    return this.#parts.lifecycle.isStoppingWithAll ? Math.max(size, this.#clusterSize) : size;
  }

  #onPlanChange(now: number): void {
    this.#planChanged = false;
    this.channels.setNextTable(this.placement.nextTable, now);
    this.#parts.sessionMoves.rescan();
    this.sessions.updateFallbacks(now);
  }

  #adoptTable(now: number): void {
    const previousIteration = this.placement.table.iteration;
    this.placement.adopt();
    const { table } = this.placement;
    // a member that this node has only heard of may not exist, so it does not count as live
    const members = this.membership.members().filter((m) => isLive(m) && m.met);
    const live = members.map((m) => ({ id: m.id, generation: m.record.generation }));
    this.#clusterSize = this.#newClusterSize();
    this.channels.setTable(table, live, now, this.#clusterSize);
    this.placement.planNext();
    // links silently drop frames to a peer that has just failed, so requests to it will not be answered
    const gone = this.#liveMembers.filter((id) => !live.some((m) => m.id === id));
    for (const id of gone) this.#inbox.onPeerEvent(id, 'gone', now);
    this.#liveMembers = members.map((m) => m.id);
    this.#saveMembersForRestart(this.#parts.lifecycle.state);
    this.#parts.deploys.onTable(now);
    if (table.iteration === previousIteration) return;
    this.#ports.onEvent({ type: 'table', iteration: table.iteration, members: table.members.length });
    this.#tableChanged = true;
    this.#parts.feeds.onTable();
    this.#parts.publishRouter.onTable(now);
    this.#parts.repairs.onTable();
    this.#parts.notes.onTable();
    this.#parts.patterns.onTable();
    this.#parts.groups.onTable();
    this.#parts.groupCalls.forgetOffers();
    this.#parts.sessionMoves.rescan();
    this.sessions.updateFallbacks(now);
  }

  #saveMembersForRestart(state: NodeState): void {
    if (this.#ports.savedMembership === undefined || state === 'starting' || state === 'joining') return;
    const changed = this.#parts.memberMemory.takeChange(this.membership.members(), state === 'left');
    if (changed !== null) this.#ports.savedMembership.write(changed);
  }

  #hasOwnershipChanged(): boolean {
    return this.#tableChanged || this.#newlyServed.length > 0 || this.#becameReadable;
  }

  #onOwnershipChange(now: number): void {
    const [tableChanged, served] = [this.#tableChanged, this.#newlyServed];
    [this.#tableChanged, this.#newlyServed, this.#becameReadable] = [false, [], false];
    if (tableChanged) this.#parts.presence.onTable(now);
    else if (served.length > 0) this.#parts.presence.onServed(served, now);
    this.#parts.groups.onServed(served);
    this.#parts.feeds.recheck(now);
    this.#parts.earlyInterests.recheck();
  }

  #requestFlush(): void {
    if (this.#flushRequested) return;
    this.#flushRequested = true;
    this.#ports.flushSoon();
  }
}
