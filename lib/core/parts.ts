/**
 * Creates the parts of a node and connects them. Most parts get this object, and declare in an interface which others
 * they call. A constructor must not use parts that are created later. Recurring tasks run in the order of creation.
 * Membership and channels also run alone in tests, so they get ports instead.
 */

import type { NodeId } from '../wire/ids.js';
import { encodeMembership } from '../wire/peer/membership.js';
import { encodeReplication } from '../wire/peer/replication.js';
import { slotOf } from '../wire/slot.js';
import { Enforcement } from './clients/access/enforcement.js';
import { Permissions } from './clients/access/permissions.js';
import { Revocations } from './clients/access/revocations.js';
import { RevocationSpread } from './clients/access/spread.js';
import { Reachability } from './clients/reachability.js';
import { ClientBalance } from './clients/session/balance.js';
import { SessionMoves } from './clients/session/session-moves.js';
import { Sessions } from './clients/session/sessions.js';
import { Surveys } from './clients/surveys.js';
import { AbsentMembers } from './cluster/absent-members.js';
import { AnswerQueues } from './cluster/answer-queues.js';
import { ClusterClock } from './cluster/clock.js';
import { Directory } from './cluster/directory.js';
import { LoneStart } from './cluster/lone-start.js';
import { newcomerVersion, runsFirstRelease } from './cluster/membership/deployment-label.js';
import { Membership } from './cluster/membership/membership.js';
import { MemberMemory } from './cluster/membership/memory.js';
import { leaseMsOf } from './cluster/membership/options.js';
import type { MembershipPorts } from './cluster/membership/types.js';
import { PeerNetwork } from './cluster/peer-network.js';
import { Placement } from './cluster/placement.js';
import { ClusterLoad } from './cluster/scaling/cluster-load.js';
import { UnreachableMembers } from './cluster/unreachable-members.js';
import { EarlyInterests } from './delivery/feed/early-interests.js';
import { Feeds } from './delivery/feed/feeds.js';
import { PeerReaders } from './delivery/feed/peer-readers.js';
import { HistoryQueries } from './delivery/history/history-queries.js';
import { LocalReads } from './delivery/history/local-reads.js';
import { LostLogs } from './delivery/history/lost-logs.js';
import { RemoteReads } from './delivery/history/remote-reads.js';
import type { DeliveryParts } from './delivery/parts.js';
import { HeavyKeyUsers } from './delivery/routing/heavy-key-users.js';
import { PublishRouter } from './delivery/routing/publish-router.js';
import { Deploys } from './deploys.js';
import { GroupCalls } from './features/groups/calls.js';
import { Groups } from './features/groups/groups.js';
import { HoldSpread } from './features/groups/hold-spread.js';
import { Patterns } from './features/patterns/patterns.js';
import { ChannelPresence } from './features/presence/presence.js';
import type { CoreCallbacks } from './host/base-parts.js';
import type { CoreOptions } from './host/options.js';
import type { NodePorts } from './host/ports.js';
import { kindOfStart, Lifecycle } from './lifecycle.js';
import { Channels } from './log/channels.js';
import { Repairs } from './log/faults/repairs.js';
import { SharedNotes } from './log/faults/shared-notes.js';
import type { ClusterHealth } from './log/health.js';
import type { ChannelsPorts } from './log/ports.js';
import { Handover } from './log/replication/handover.js';
import { PeerRequests } from './runtime/peer-requests.js';
import { Slices } from './runtime/slices.js';
import { NOT_URGENT, Timers } from './runtime/timers.js';

export class Parts implements DeliveryParts {
  readonly self: NodeId;
  readonly options: CoreOptions;
  readonly ports: NodePorts;
  readonly core: CoreCallbacks;
  readonly slices: Slices;
  readonly timers: Timers;
  readonly requests: PeerRequests;
  readonly clock: ClusterClock;
  readonly network: PeerNetwork;
  readonly answerQueues: AnswerQueues;
  readonly load: ClusterLoad;
  readonly memberMemory: MemberMemory;
  readonly membership: Membership;
  readonly placement: Placement;
  readonly directory: Directory;
  readonly unreachableMembers: UnreachableMembers;
  readonly absentMembers: AbsentMembers;
  readonly channels: Channels;
  readonly health: ClusterHealth;
  readonly notes: SharedNotes;
  readonly repairs: Repairs;
  readonly lostLogs: LostLogs;
  readonly localReads: LocalReads;
  readonly remoteReads: RemoteReads;
  readonly handover: Handover;
  readonly feeds: Feeds;
  readonly peerReaders: PeerReaders;
  readonly earlyInterests: EarlyInterests;
  readonly publishRouter: PublishRouter;
  readonly heavyKeyUsers: HeavyKeyUsers;
  readonly queries: HistoryQueries;
  readonly presence: ChannelPresence;
  readonly revocations: Revocations;
  readonly permissions: Permissions;
  readonly enforcement: Enforcement;
  readonly revocationSpread: RevocationSpread;
  readonly balance: ClientBalance;
  readonly sessions: Sessions;
  readonly sessionMoves: SessionMoves;
  readonly surveys: Surveys;
  readonly patterns: Patterns;
  readonly groups: Groups;
  readonly holdSpread: HoldSpread;
  readonly groupCalls: GroupCalls;
  readonly loneStart: LoneStart;
  readonly deploys: Deploys;
  readonly lifecycle: Lifecycle;
  readonly reachability: Reachability;

  constructor(options: CoreOptions, ports: NodePorts, core: CoreCallbacks) {
    this.self = options.membership.id;
    this.options = options;
    this.ports = ports;
    this.core = core;
    const savedMembership = ports.savedMembership?.read() ?? null;
    const { startsAlone, isFirstNode } = kindOfStart(options.membership.seeds, savedMembership);
    this.slices = new Slices(core.requestFlush, ports.realNow);
    this.timers = new Timers(this.slices);
    this.timers.whenDue(() => this.slices.backgroundDueAt);
    this.requests = new PeerRequests(
      this.timers,
      (peer) => this.directory.liveNodes().includes(peer),
      (peer, req) => this.answerQueues.withdraw(peer, req),
    );
    this.clock = new ClusterClock(() => ports.wallNow());
    this.timers.every(0, (now) => this.clock.followWallClock(now), NOT_URGENT);
    this.loneStart = new LoneStart(isFirstNode, this.timers, (text) => ports.warn?.(text));
    this.network = new PeerNetwork(this, leaseMsOf(options.membership.timing));
    this.answerQueues = new AnswerQueues(this);
    this.load = new ClusterLoad(this.self, options.scaling, options.channels.copies);
    this.memberMemory = new MemberMemory(this.self, options.channels.copies, savedMembership);
    const isNewcomer = options.newcomerMs !== undefined && savedMembership === null && !isFirstNode;
    const version = isNewcomer ? newcomerVersion(options.membership.version, 0) : options.membership.version;
    this.membership = new Membership(
      // `meetsAll`: a new member gets no slots before this node has met it
      { ...options.membership, version, savedMembership, state: isFirstNode ? 'alive' : 'joining', meetsAll: true },
      this.#membershipPorts(),
    );
    this.timers.whenDue(
      () => this.membership.nextWakeAt(),
      (now) => this.membership.tick(now),
    );
    this.placement = new Placement(options.table, this);
    this.directory = new Directory(this.membership, this.placement, this.network);
    this.unreachableMembers = new UnreachableMembers(this, leaseMsOf(options.membership.timing));
    this.absentMembers = new AbsentMembers(this, options.channels.acks, leaseMsOf(options.membership.timing));
    this.channels = new Channels(
      { ...options.channels, slots: options.table.slots, leaseMs: leaseMsOf(options.membership.timing) },
      { id: this.self, generation: options.membership.generation },
      this.#channelsPorts(startsAlone),
    );
    const { store, copies } = this.channels;
    this.health = this.channels.health;
    this.notes = new SharedNotes(this, (peer, notes) => this.patterns.sendNotes(peer, notes));
    this.repairs = new Repairs(this, this.notes);
    this.lostLogs = new LostLogs(this.channels, this.loneStart, this.clock);
    this.localReads = new LocalReads(this.channels, this.lostLogs, this.clock);
    this.remoteReads = new RemoteReads(this);
    this.queries = new HistoryQueries(this);
    this.handover = new Handover(store, copies, this.channels.refill, this.slices, (now) => this.clock.at(now));
    this.feeds = new Feeds(this);
    this.peerReaders = new PeerReaders(this);
    this.earlyInterests = new EarlyInterests(this);
    this.publishRouter = new PublishRouter(this);
    this.heavyKeyUsers = new HeavyKeyUsers(this);
    this.revocations = new Revocations(() => ports.wallNow(), options.tokenLifetimeMs);
    this.permissions = new Permissions(this.revocations, ports.onRefusal);
    this.enforcement = new Enforcement(this);
    this.revocationSpread = new RevocationSpread(this);
    this.balance = new ClientBalance(this);
    this.sessions = new Sessions(this);
    this.sessionMoves = new SessionMoves(this);
    this.surveys = new Surveys(this);
    this.patterns = new Patterns(this);
    this.holdSpread = new HoldSpread(this);
    this.groups = new Groups(this);
    this.groupCalls = new GroupCalls(this);
    this.deploys = new Deploys(this, isFirstNode);
    this.lifecycle = new Lifecycle(this, isFirstNode);
    this.reachability = new Reachability(this);
    // last, because it makes a copy of this object for its own parts
    this.presence = new ChannelPresence(this);
  }

  #membershipPorts(): MembershipPorts {
    const { ports, core } = this;
    return {
      send: (to, url, message) => this.network.sendToAnyNode(to, url, encodeMembership(message)),
      dial: (url) => ports.dial(url),
      close: (peer) => ports.closeLink(peer, 'unneeded', 'no longer needed'),
      closeIfStuck: (peer) => ports.closeStuckLink(peer),
      ban: (peer, why) => ports.closeLink(peer, 'misbehaved', why),
      sign: (bytes) => ports.sign(bytes),
      verify: (key, bytes, signature) => ports.verify(key, bytes, signature),
      nodeIdOf: (key) => ports.nodeIdOf(key),
      isCutOff: (now) => !this.channels.lease.isValid(now),
      isMissed: (id) => this.absentMembers.has(id),
      mayDecideAlone: () => this.deploys.isSingleOldInstance,
      isWithdrawn: (now) => {
        this.channels.lease.checkStalls(now);
        return this.channels.lease.isWithdrawn;
      },
      onSuspectedBy: (reporters) => this.channels.withdrawal.onSuspectedBy(reporters),
      random: ports.random,
      onViewChange: core.viewChanged,
      onSuperseded: (generation) => ports.onSuperseded(generation),
      onTransition: core.onTransition,
    };
  }

  /** `startsAlone`: this node expects no other, so it can only go by its own clock. */
  #channelsPorts(startsAlone: boolean): ChannelsPorts {
    const { ports, core } = this;
    return {
      send: (to, message) => this.network.send(to, encodeReplication(message)),
      random: ports.random,
      slices: this.slices,
      timers: this.timers,
      journal: ports.journal,
      commits: ports.commits,
      timeAt: (now) => this.clock.at(now),
      beganAt: () => this.clock.beganAt,
      aheadMs: () => this.clock.aheadMs,
      idleMs: ports.idleMs,
      isTimeKnown: () => startsAlone || this.clock.wasCompared,
      slotOf: (channel) => slotOf(channel, this.options.table.slots),
      hasReaders: (channel) => this.feeds.hasReaders(channel) || this.patterns.scans.isRead(channel),
      presenceOf: (...args) => this.presence.presenceOf(...args),
      hadFaultSince: (time) => this.network.hadFaultSince(time),
      mayHaveOldFrames: (peer, now) => this.network.mayHaveOldFrames(peer, now),
      members: () => this.membership.members(),
      isRefusing: (peer) => this.network.isRefusing(peer),
      isSuspected: (peer) => this.membership.get(peer)?.state === 'suspect',
      unreachableMembers: () => this.unreachableMembers.ids,
      isReplaced: (peer) => this.membership.isReplaced(peer),
      isGone: (peer) => this.membership.isGone(peer),
      forgottenSilentSince: (time) => this.deploys.forgottenSilentSince(time),
      claimDoubt: (now) => this.absentMembers.claimDoubt(now),
      repairs: () => this.repairs,
      runsFirstRelease: (peer) => {
        const member = this.membership.get(peer);
        return member !== undefined && runsFirstRelease(member.record);
      },
      hasAbsentSeed: () => this.membership.hasAbsentSeed,
      onWithdrawalEnded: (now) => this.membership.refuteAll(now),
      incarnation: () => this.membership.self.incarnation,
      onLeaseLost: () => this.publishRouter.expireAll(),
      deliver: (channel, entries) => {
        this.feeds.onEntries(channel.name, entries);
        this.patterns.scans.onEntries(channel, entries);
      },
      onLate: (channel, address) => this.patterns.scans.onLate(channel, address),
      gapFound: (channel, gap) => this.feeds.onGap(channel, gap),
      positionMoved: (channel, position) => this.feeds.onPosition(channel, position),
      received: (channel) => this.feeds.onReceived(channel),
      onServed: core.onServed,
      onReadable: core.onReadable,
      log: (topic, text) => ports.log(topic, text),
      warn: (text) => ports.warn?.(text),
      notice: (text) => ports.notice?.(text),
    };
  }
}
