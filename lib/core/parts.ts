/** Creates the parts of a node and connects them. The core (node.ts) passes them inputs and the time. */
import { withTime } from '../wire/entry-bytes.js';
import type { NodeId, Slot } from '../wire/ids.js';
import { LIMITS } from '../wire/limits.js';
import { encodeMembership } from '../wire/membership.js';
import { encodePresence } from '../wire/presence.js';
import { encodeReplication } from '../wire/replication.js';
import { encodeRevocations } from '../wire/revocations.js';
import type { RoutingMessage } from '../wire/routing.js';
import { slotOf } from '../wire/slot.js';
import { encodeSurvey } from '../wire/surveys.js';
import { Enforcement } from './access/enforcement.js';
import { Permissions } from './access/permissions.js';
import { Revocations } from './access/revocations.js';
import { RevocationSpread } from './access/spread.js';
import type { NodePorts, NodeState } from './api.js';
import { Channels } from './channel/channels.js';
import { type ChannelsOptions, ruleOf } from './channel/options.js';
import { ClusterClock } from './clock.js';
import { Directory } from './directory.js';
import { EarlyInterests } from './feed/early-interests.js';
import { Feeds } from './feed/feeds.js';
import { PeerReaders } from './feed/peer-readers.js';
import type { FeedPorts } from './feed/ports.js';
import { Handover } from './handover.js';
import { HistoryQueries } from './history/history-queries.js';
import { LocalReads } from './history/local-reads.js';
import { LostLogs } from './history/lost-logs.js';
import { RemoteReads } from './history/remote-reads.js';
import { Lifecycle } from './lifecycle.js';
import { Membership } from './membership/membership.js';
import { expectsNoOthers, leavingMembers, MemberMemory } from './membership/memory.js';
import { leaseMsOf, type MembershipOptions } from './membership/options.js';
import { isLive } from './membership/types.js';
import { PeerNetwork } from './peer-network.js';
import { Placement } from './placement.js';
import { ChannelPresence } from './presence/presence.js';
import { Reachability } from './reachability.js';
import { PublishRouter } from './routing/publish-router.js';
import { ClusterLoad } from './scaling/cluster-load.js';
import type { ScalingOptions } from './scaling/options.js';
import { ClientBalance } from './session/balance.js';
import { SessionMoves } from './session/session-moves.js';
import { Sessions, type SessionsPorts } from './session/sessions.js';
import { Slices } from './slices.js';
import { Surveys } from './surveys.js';
import type { TableParameters } from './table/types.js';

/** Rough sizes of messages and their items, to limit the size of frames. */
const ROUGH_BYTES = { message: 64, replication: 256, revocation: 100, user: 64, channel: 256 } as const;

export interface CoreOptions {
  readonly membership: Omit<MembershipOptions, 'state' | 'savedMembership' | 'meetsAll'>;
  readonly table: TableParameters;
  readonly channels: ChannelsOptions;
  /** All nodes share one public address, so clients stay where they connect, instead of moving to their home. */
  readonly relay: boolean;
  /** How long a token may be valid. Its revocation is kept for as long. */
  readonly tokenLifetimeMs: number;
  /** New sessions that this node accepts per second. */
  readonly sessionsPerSecond: number;
  /** Sessions that this node has descriptors for. The default is `LIMITS.connectionsMax`. */
  readonly clientsMax?: number;
  /** The default is `LIMITS.channelsPerSession`. */
  readonly channelsPerSession?: number;
  /** How many of `sessionsPerSecond` may be moved here from other nodes. The default is all. */
  readonly movesPerSecond?: number;
  readonly drainTimeoutMs: number;
  readonly scaling: ScalingOptions;
}

/** What the parts call in the core. */
export interface CoreCallbacks {
  /** A member has changed, as this node sees it. */
  viewChanged(): void;
  /** The next table, or the one for homes, has changed. */
  planChanged(): void;
  /** This node has taken the slot over. */
  onServed(slot: Slot): void;
  /** Channels that this node has taken over may have become readable. */
  onReadable(): void;
  stateChanged(state: NodeState): void;
  /** Another node uses the same table as this node, and that table includes this node. */
  isTableShared(): boolean;
  newId(): string;
  requestFlush(): void;
}

export class Parts {
  readonly slices: Slices;
  readonly clock: ClusterClock;
  readonly network: PeerNetwork;
  readonly load: ClusterLoad;
  readonly memberMemory: MemberMemory;
  readonly membership: Membership;
  readonly placement: Placement;
  readonly directory: Directory;
  readonly channels: Channels;
  readonly lostLogs: LostLogs;
  readonly localReads: LocalReads;
  readonly handover: Handover;
  readonly remoteReads: RemoteReads;
  readonly feeds: Feeds;
  readonly peerReaders: PeerReaders;
  readonly earlyInterests: EarlyInterests;
  readonly publishRouter: PublishRouter;
  readonly queries: HistoryQueries;
  readonly presence: ChannelPresence;
  readonly revocations: Revocations;
  readonly permissions: Permissions;
  readonly revocationSpread: RevocationSpread;
  readonly balance: ClientBalance;
  readonly sessions: Sessions;
  readonly sessionMoves: SessionMoves;
  readonly surveys: Surveys;
  readonly lifecycle: Lifecycle;
  readonly reachability: Reachability;

  readonly #options: CoreOptions;
  readonly #ports: NodePorts;
  readonly #core: CoreCallbacks;

  constructor(options: CoreOptions, ports: NodePorts, core: CoreCallbacks) {
    this.#options = options;
    this.#ports = ports;
    this.#core = core;
    const { id, seeds } = options.membership;
    const savedMembership = ports.savedMembership?.read() ?? null;
    const startsAlone = expectsNoOthers(seeds, savedMembership);
    // members that were stopped together with this node may hold history that it lacks
    const isFirstNode = startsAlone && leavingMembers(savedMembership).length === 0;
    this.slices = new Slices(() => core.requestFlush(), ports.realNow);
    this.clock = new ClusterClock(() => ports.wallNow());
    this.network = this.#createNetwork();
    this.load = new ClusterLoad(id, options.scaling, options.channels.copies);
    this.memberMemory = new MemberMemory(id, options.channels.copies, savedMembership);
    this.membership = this.#createMembership({
      ...options.membership,
      savedMembership,
      state: isFirstNode ? 'alive' : 'joining',
      // a new member gets no slots before this node has met it
      meetsAll: true,
    });
    this.placement = new Placement(options.table, {
      self: id,
      slices: this.slices,
      members: () => this.membership.members(),
      onPlanned: () => core.planChanged(),
    });
    this.directory = new Directory(this.membership, this.placement, this.network);
    this.channels = this.#createChannels(startsAlone);
    const { store, copies } = this.channels;
    this.lostLogs = new LostLogs(store, copies, isFirstNode);
    this.localReads = new LocalReads(this.channels, this.lostLogs, this.clock);
    this.handover = new Handover(store, copies, this.slices, (now) => this.clock.at(now));
    this.remoteReads = new RemoteReads((to, message) => this.network.sendRouting(to, message));
    const feedPorts = this.#feedPorts();
    this.feeds = new Feeds(feedPorts);
    this.peerReaders = new PeerReaders(feedPorts, this.feeds);
    this.earlyInterests = this.#createEarlyInterests(feedPorts);
    this.publishRouter = this.#createPublishRouter(feedPorts);
    this.revocations = new Revocations(() => ports.wallNow(), options.tokenLifetimeMs);
    this.permissions = new Permissions(this.revocations, ports.onRefusal);
    this.revocationSpread = this.#createSpread();
    this.presence = this.#createPresence(feedPorts);
    this.balance = this.#createBalance();
    this.sessions = new Sessions(this.#sessionsPorts(), options.sessionsPerSecond);
    this.sessionMoves = this.#createMoves();
    this.surveys = this.#createSurveys();
    this.queries = this.#createQueries(feedPorts);
    this.lifecycle = this.#createLifecycle(isFirstNode);
    this.reachability = new Reachability(this, (peer, url) => ports.onUnreachable?.(peer, url));
  }

  #createNetwork(): PeerNetwork {
    return new PeerNetwork(this.clock, leaseMsOf(this.#options.membership.timing), {
      urlOf: (peer) => this.membership.get(peer)?.record.url,
      mayReturn: (peer) => (this.membership.get(peer)?.state ?? 'left') !== 'left',
      viewDigest: () => this.membership.digest(),
      iteration: () => this.placement.table.iteration,
      load: (now) => this.#loadMessage(now),
      sendFrame: (peer, url, bytes) => this.#ports.sendFrame(peer, url, bytes),
      requestFlush: () => this.#core.requestFlush(),
      onReachableAgain: () => this.sessionMoves.rescan(),
    });
  }

  #loadMessage(now: number): Extract<RoutingMessage, { type: 'load' }> {
    const clients = this.sessions.admitted.size;
    const { cpu, traffic } = this.#ports.usage?.() ?? { cpu: 0, traffic: 0 };
    const used = { clients, cpu, traffic, history: this.channels.store.bytes };
    const report = { ...this.load.report(used, this.directory.liveNodes(), now), clients: this.balance.report(now) };
    return { type: 'load', connections: clients, report };
  }

  #createBalance(): ClientBalance {
    return new ClientBalance({
      random: this.#ports.random,
      directory: this.directory,
      weight: this.#options.membership.weight,
      clientsMax: this.#options.clientsMax ?? LIMITS.connectionsMax,
      clientsTarget: this.#options.scaling.targets.clients,
      sessionCount: () => this.sessions.admitted.size + this.sessions.admissionQueueLength,
      readerCount: (channel) => this.feeds.readerCount(channel),
      isLeaving: () => this.lifecycle.state === 'draining',
      broadcast: (clients) => {
        const last = this.load.ownReport;
        if (last === undefined) return 0;
        this.network.sendLoad({ type: 'load', connections: this.sessions.admitted.size, report: { ...last, clients } });
        return this.network.linked.size;
      },
    });
  }

  #createMembership(options: MembershipOptions): Membership {
    const ports = this.#ports;
    return new Membership(options, {
      send: (to, url, message) => this.network.sendToAnyNode(to, url, encodeMembership(message), ROUGH_BYTES.message),
      dial: (url) => ports.dial(url),
      close: (peer) => ports.closeLink(peer, 'unneeded', 'no longer needed'),
      closeIfSilent: (peer) => ports.closeSilentLink(peer),
      ban: (peer, why) => ports.closeLink(peer, 'misbehaved', why),
      sign: (bytes) => ports.sign(bytes),
      verify: (key, bytes, signature) => ports.verify(key, bytes, signature),
      nodeIdOf: (key) => ports.nodeIdOf(key),
      isCutOff: (now) => !this.channels.lease.isValid(now),
      random: ports.random,
      onViewChange: () => this.#core.viewChanged(),
      onSuperseded: (generation) => ports.onSuperseded(generation),
      onTransition: (id, from, to, record, because) => {
        ports.onEvent({ type: 'member', id, from, to, because });
        if (id !== options.id) this.memberMemory.onTransition(record, to, this.lifecycle.state === 'draining');
        if (to === 'forgotten') this.surveys.forget(id);
        if (to === 'forgotten') this.network.forget(id);
        else this.network.onMemberRelease(id, record.version);
        if (from === undefined) this.network.onNewMember(id);
        if (from === 'suspect' && to === 'alive') this.sessionMoves.rescan();
      },
    });
  }

  /** `startsAlone`: this node expects no other, so it can only go by its own clock. */
  #createChannels(startsAlone: boolean): Channels {
    const ports = this.#ports;
    return new Channels(
      {
        ...this.#options.channels,
        slots: this.#options.table.slots,
        leaseMs: leaseMsOf(this.#options.membership.timing),
      },
      { id: this.#options.membership.id, generation: this.#options.membership.generation },
      {
        send: (to, message) => {
          const bytes = message.type === 'push' ? message.bytes.length : ROUGH_BYTES.replication;
          this.network.send(to, encodeReplication(message), bytes);
        },
        random: ports.random,
        slices: this.slices,
        journal: ports.journal,
        commits: ports.commits,
        timeAt: (now) => this.clock.at(now),
        aheadMs: () => this.clock.aheadMs,
        isTimeKnown: () => startsAlone || this.clock.wasCompared,
        slotOf: (channel) => slotOf(channel, this.#options.table.slots),
        hasReaders: (channel) => this.feeds.hasReaders(channel),
        presenceOf: (...args) => this.presence.presenceOf(...args),
        isRefusing: (peer) => this.network.isRefusing(peer),
        onLeaseLost: () => this.publishRouter.expireAll(),
        deliver: (channel, entries) => this.feeds.onEntries(channel, entries),
        gapFound: (channel, gap) => this.feeds.onGap(channel, gap),
        positionMoved: (channel, position) => this.feeds.onPosition(channel, position),
        received: (channel, now) => this.feeds.onReceived(channel, now),
        onServed: (slot) => this.#core.onServed(slot),
        onReadable: () => this.#core.onReadable(),
        log: (topic, text) => ports.log(topic, text),
        warn: (text) => ports.warn?.(text),
      },
    );
  }

  #feedPorts(): FeedPorts {
    return {
      self: this.#options.membership.id,
      slices: this.slices,
      remoteReads: this.remoteReads,
      send: (to, message) => this.network.sendRouting(to, message),
      slotOf: (channel) => this.placement.slotOf(channel),
      ownerOf: (slot: Slot) => this.placement.table.ownerOf(slot),
      serves: (slot) => this.channels.serves(slot),
      hurry: (slot, now) => this.channels.hurry(slot, now),
      onFeedMovedHere: (channel, now) => this.presence.onFeedMovedHere(channel, now),
      // an owner of an earlier release does not wait for late streams
      isTracked: (channel) => this.presence.isTracked(channel) || this.network.hasOldPeer,
      holdsCopy: (slot) => this.placement.table.holdersOf(slot).includes(this.#options.membership.id),
      hasNews: (channel, after) => this.localReads.hasNews(channel, after),
      isReadable: (channel) => this.channels.isReadable(channel),
      read: (...args) => this.localReads.read(...args),
      head: (channel) => this.localReads.head(channel),
      hasEnded: (channel) => this.channels.store.channel(channel)?.hasDeliveredEnd ?? false,
    };
  }

  #createEarlyInterests(feedPorts: FeedPorts): EarlyInterests {
    return new EarlyInterests({
      ...feedPorts,
      isTakingOver: (slot) => this.channels.owns(slot) && !this.channels.serves(slot),
      isOwnerNowOrNext: (slot) =>
        this.channels.owns(slot) || this.placement.nextTable?.ownerOf(slot) === feedPorts.self,
      handle: (from, interest, now) => {
        this.peerReaders.onInterest(from, interest, now);
        this.presence.onInterest(from, interest.channel, interest.after !== 'now', now);
      },
    });
  }

  #createPublishRouter(feedPorts: FeedPorts): PublishRouter {
    return new PublishRouter({
      ...feedPorts,
      owns: (slot) => this.channels.owns(slot),
      hasOldPeer: () => this.network.hasOldPeer,
      isOutOfTouch: (now) => this.channels.lease.isLost(now),
      wasAway: (peer, now) => this.membership.get(peer)?.state === 'failed' || this.network.hasJustResumed(peer, now),
      append: (request, now) => {
        this.earlyInterests.onPublish(request.slot);
        this.channels.append(request, now);
      },
      nextHopTo: (owner) => this.network.nextHopTo(owner),
      forward: (to, forward) => this.network.forward(to, forward),
      answer: (...args) => this.network.answer(...args),
      isStored: (...args) => this.channels.isStored(...args),
      deliverEphemeral: (entry, isHereOnly, now) =>
        this.feeds.onEphemeral(withTime(entry, Math.floor(this.clock.at(now))), isHereOnly),
    });
  }

  #createQueries(feedPorts: FeedPorts): HistoryQueries {
    return new HistoryQueries({
      ...feedPorts,
      localReads: this.localReads,
      isShort: () => this.channels.copies.refusesPublishes,
    });
  }

  #createPresence({ self, slotOf, ownerOf, serves }: FeedPorts): ChannelPresence {
    return new ChannelPresence({
      self,
      slotOf,
      ownerOf,
      serves,
      random: this.#ports.random,
      slices: this.slices,
      send: (to, message) => {
        const users = 'users' in message ? (message.users?.length ?? 0) : 0;
        this.network.send(to, encodePresence(message), ROUGH_BYTES.message + ROUGH_BYTES.user * users);
      },
      hasPresence: (channel) => ruleOf(this.#options.channels, channel).hasPresence,
      readersOf: (channel) => this.feeds.readersOf(channel),
      hasOldPeer: () => this.network.hasOldPeer,
      peers: () => this.directory.liveNodes().filter((id) => id !== self),
      hasJoined: () => this.lifecycle.hasJoined,
      servedSlots: () => this.channels.copies.servedSlots(),
      presentAndNextOwners: () => {
        const { table, nextTable } = this.placement;
        return [...table.members, ...(nextTable?.members ?? [])].filter(({ live }) => live).map(({ id }) => id);
      },
      hasReaders: (channel) => this.feeds.hasReaders(channel),
      channelsRead: () => this.feeds.channels(),
      channelCount: () => this.feeds.size,
      successorsOf: (channel) => this.directory.successorsOf(channel),
      nextOwnerOf: (slot) => this.placement.nextTable?.ownerOf(slot),
      nextIteration: () => this.placement.nextTable?.iteration ?? '',
      hurryFeed: (channel, now) => this.feeds.hurry(channel, now),
      peersReading: (channel) => this.peerReaders.peersOf(channel),
      wallNow: () => this.#ports.wallNow(),
    });
  }

  #livePeers(): NodeId[] {
    const others = this.membership.members().filter((m) => m.id !== this.#options.membership.id);
    return others.filter(isLive).map((m) => m.id);
  }

  #createSurveys(): Surveys {
    return new Surveys({
      self: this.#options.membership.id,
      slices: this.slices,
      feeds: this.feeds,
      sessions: this.sessions,
      hasJoined: () => this.lifecycle.hasJoined,
      peers: () => this.#livePeers(),
      send: (to, message) => {
        const items = message.type === 'survey-answer' ? message.channels.length : 0;
        const notice = message.type === 'notify-transports' ? message.notice.length : 0;
        this.network.send(to, encodeSurvey(message), ROUGH_BYTES.message + ROUGH_BYTES.channel * items + notice);
      },
    });
  }

  #createSpread(): RevocationSpread {
    const { slices, permissions } = this;
    const sockets = () => this.#ports.openSockets?.() ?? new Set<never>();
    const enforcement = new Enforcement({ slices, permissions, sessions: () => this.sessions, sockets });
    return new RevocationSpread(this.revocations, {
      // a joining node gets the revocations before it is a member, over an open link, so no URL is needed
      send: (to, message) => {
        const items = message.type === 'revocations' ? message.items.length : 0;
        const bytes = ROUGH_BYTES.message + ROUGH_BYTES.revocation * items;
        this.network.sendToAnyNode(to, '', encodeRevocations(message), bytes);
      },
      peers: () => this.#livePeers(),
      linked: () => this.network.linked,
      apply: (revocations) => {
        enforcement.enforce(revocations);
        this.#ports.revocationsChanged?.();
      },
      whenApplied: (onApplied) => enforcement.whenDone(onApplied),
    });
  }

  #sessionsPorts(): SessionsPorts {
    return {
      slices: this.slices,
      feeds: this.feeds,
      permissions: this.permissions,
      balance: this.balance,
      fallbackUrls: (channel) => this.directory.fallbackUrls(channel, this.#options.channels.copies),
      successorCount: () => this.directory.alivePeers().length,
      publish: (request, now) => this.publishRouter.publish(request, now),
      history: (...args) => this.queries.history(...args),
      presence: this.presence,
      newId: () => this.#core.newId(),
      requestFlush: () => this.#core.requestFlush(),
      self: this.#options.membership.id,
      url: this.#options.membership.url,
      iteration: () => this.placement.table.iteration,
      sharesAddress: this.#options.relay,
      channelsMax: this.#options.channelsPerSession ?? LIMITS.channelsPerSession,
    };
  }

  #createMoves(): SessionMoves {
    return new SessionMoves(
      {
        random: this.#ports.random,
        send: (to, message) => this.network.sendRouting(to, message),
        busyShare: this.#ports.busyShare,
        homeOf: (channel) => this.directory.homeOf(channel),
        balance: this.balance,
        slices: this.slices,
        sessions: () => this.sessions.admitted,
        admissionQueueLength: () => this.sessions.admissionQueueLength,
        sharesAddress: this.#options.relay,
        isLeaving: () => this.lifecycle.state === 'draining',
        isPeerLeaving: (id) => this.membership.get(id)?.record.state === 'draining',
      },
      this.#options.movesPerSecond ?? this.#options.sessionsPerSecond,
    );
  }

  #createLifecycle(isFirstNode: boolean): Lifecycle {
    return new Lifecycle(
      {
        self: this.#options.membership.id,
        isFirstNode,
        members: () => this.membership.members(),
        hasSynced: (now) => this.membership.hasSynced(now),
        hurryTable: (now) => this.membership.hurryTable(now),
        isAdopted: () => this.#core.isTableShared(),
        isRefusing: (peer) => this.network.isRefusing(peer),
        presence: this.presence,
        wallNow: () => this.#ports.wallNow(),
        announce: (state, now) => this.membership.setState(state, now),
        sessionCount: () => this.sessions.admitted.size,
        closeSessions: () => this.slices.add(this.sessions.closeAll()),
        onStateChange: (state) => this.#core.stateChanged(state),
        onDrainProgress: (progress) => this.#ports.onDrainProgress(progress),
        warn: (text) => this.#ports.warn?.(text),
      },
      this.handover,
      this.placement,
      this.sessionMoves,
      this.#options.drainTimeoutMs,
    );
  }
}
