/**
 * The members of the cluster as this node sees them: SWIM with Lifeguard (docs/design/membership.md). Nodes exchange records,
 * which a member signs about itself, and claims, in which others say that it is suspected, failed or forgotten (removed from
 * the view). This class connects the components in this folder, and passes each input to the one that handles it.
 */

import type { Generation, NodeId } from '../../../wire/ids.js';
import type { Claim, MemberRecord, MembershipMessage, SignedState } from '../../../wire/peer/membership.js';
import { assert } from '../../runtime/errors.js';
import { StallClock } from '../../runtime/stall-clock.js';
import type { TableMember } from '../table/types.js';
import { AntiEntropy } from './anti-entropy.js';
import { Founding } from './founding.js';
import { Gossip } from './gossip.js';
import { gossipTargets } from './gossip-targets.js';
import { LinkedPeers } from './linked-peers.js';
import { LocalHealth } from './local-health.js';
import { MissingLinks } from './missing-links.js';
import { Neighbours } from './neighbours.js';
import type { MembershipOptions, MembershipTiming } from './options.js';
import { OwnRecord } from './own-record.js';
import { Prober } from './prober.js';
import { Reaper } from './reaper.js';
import { Reconnector } from './reconnector.js';
import { compareVersions, type RecordVersion } from './record.js';
import { SeedWatch } from './seed-watch.js';
import { hasSuccessor } from './successor.js';
import { Suspicions } from './suspicions.js';
import { TableSchedule } from './table-schedule.js';
import type { DialFailure, LinkDownReason, Member, MembershipPorts } from './types.js';
import { UnmetMembers } from './unmet-members.js';
import { type MemberEntry, MembershipView } from './view.js';

export type { Member, MemberState, MembershipPorts } from './types.js';

const AT_ONCE = true;

export class Membership {
  readonly #timing: MembershipTiming;
  readonly #ports: MembershipPorts;
  readonly #view: MembershipView;
  readonly #ownRecord: OwnRecord;
  /** Invariant: it has the state that this node signed, because claims against this node are refuted, never applied. */
  readonly #self: MemberEntry;
  /** Never contains this node's own id, even if another process with the same key has connected. */
  readonly #links = new LinkedPeers();
  readonly #health: LocalHealth;
  readonly #prober: Prober;
  readonly #gossip: Gossip;
  readonly #reaper: Reaper;
  readonly #suspicions: Suspicions;
  readonly #antiEntropy: AntiEntropy;
  readonly #reconnector: Reconnector;
  readonly #seedWatch: SeedWatch;
  readonly #founding: Founding;
  readonly #unmet: UnmetMembers;
  /** Null without the option `meetsAll`. */
  readonly #missingLinks: MissingLinks | null;
  readonly #tableSchedule: TableSchedule;
  /** The time of the last `#beginInput`, for callbacks that are not given the time. */
  #now = 0;
  #hasHadLink = false;
  /** When the earliest timer of any component is due, not counting the table's schedule. */
  #tickAt = Number.POSITIVE_INFINITY;
  readonly #stalls = new StallClock();
  /** True before `start`, and after a newer process has replaced this one. Ticks, links and messages are then ignored. */
  #isStopped = true;
  /** The view has changed during the current input. `#endInput` reports that once. */
  #hasViewChanged = false;

  constructor(options: MembershipOptions, ports: MembershipPorts) {
    this.#timing = options.timing;
    this.#ports = ports;
    this.#tableSchedule = new TableSchedule(options.timing.tableQuietMs, options.timing.tableMaxMs);
    this.#view = new MembershipView({
      onTransition: (entry, from, to, because) => {
        this.#hasViewChanged = true;
        if (entry.id !== options.id && from !== undefined && (to === 'failed' || to === 'left'))
          this.#seedWatch.add(this.#reconnector.seedsOf(entry.record), this.#now);
        ports.onTransition?.(entry.id, from, to, entry.record, because);
      },
      onTableChange: (atOnce) => this.#tableSchedule.onChange(this.#now, atOnce),
      onMetChange: () => {
        this.#hasViewChanged = true;
      },
    });
    const send = (to: NodeId, message: MembershipMessage) => this.#send(to, message);
    const { random } = ports;
    this.#gossip = new Gossip(options.timing, {
      send,
      recordOf: (id) => this.#view.get(id)?.record,
      claimOf: (id) => this.#suspicions.claimOf(id),
      targets: (count) => gossipTargets(this.#view, this.#links, count, options.id, random),
      liveCount: () => this.#view.liveCount,
    });
    this.#health = new LocalHealth(options.timing.healthMax);
    this.#ownRecord = new OwnRecord(options, ports, this.#view, this.#gossip, {
      send,
      onSuperseded: (generation) => this.#onSuperseded(generation),
      onSuspected: () => this.#health.degrade(),
    });
    this.#self = this.#ownRecord.entry;
    const neighbours = new Neighbours(this.#view, this.#self, options.timing.neighbours);
    const parts = { view: this.#view, self: this.#self, gossip: this.#gossip, health: this.#health, neighbours };
    this.#prober = new Prober(options.timing, parts, {
      send,
      random,
      notifySuspect: (entry) => this.#suspicions.notifySuspect(entry),
      onProbeFailed: (entry, now) => this.#suspicions.onProbeFailed(entry, now),
      onProbeAnswered: (entry, now) => this.#suspicions.onProbeAnswered(entry, now),
      onReachedByHelper: (entry, by) => this.#unmet.onReachedByHelper(entry, by, this.#now),
      onContactRestored: (unreached) => this.#suspicions.onContactRestored(unreached, this.#now),
    });
    this.#unmet = new UnmetMembers(this.#view, this.#self, options.meetsAll ?? false, {
      probe: (entry, now) => this.#prober.probeNow(entry, now),
      closeIfStuck: (entry) => {
        if (this.#links.has(entry.id)) ports.closeIfStuck?.(entry.id);
      },
    });
    this.#reaper = new Reaper(options.timing, this.#view, this.#self, this.#gossip, this.#unmet);
    this.#suspicions = new Suspicions(
      options.timing,
      { ...parts, prober: this.#prober, reaper: this.#reaper },
      { send, random, close: (peer) => ports.close(peer), mayDecideAlone: () => ports.mayDecideAlone?.() ?? false },
    );
    this.#antiEntropy = new AntiEntropy(options.timing, this.#view, {
      send,
      random,
      claimOf: (id) => this.#suspicions.claimOf(id),
    });
    this.#founding = new Founding(options, { ...parts, isAuthentic: (record) => this.#ownRecord.isAuthentic(record) });
    const connect = (id: NodeId, url: string) => ports.send(id, url, this.#suspicions.greeting(id));
    this.#reconnector = new Reconnector(options, this.#view, { random, dial: (url) => ports.dial(url), connect });
    this.#missingLinks = options.meetsAll ? new MissingLinks(this.#view, this.#links, connect) : null;
    this.#seedWatch = new SeedWatch(options.id, this.#view, {
      dial: (url) => ports.dial(url),
      absentSeeds: () => this.#reconnector.absentSeeds,
    });
  }

  get self(): MemberRecord {
    return this.#self.record;
  }

  start(now: number): void {
    assert(this.#isStopped, 'a running membership is not started again');
    this.#now = now;
    this.#stalls.onRunning(now);
    this.#isStopped = false;
    this.#tableSchedule.reset();
    this.#tableSchedule.onChange(now, AT_ONCE);
    this.#founding.start(now);
    this.#reaper.start(now);
    this.#prober.start(now);
    this.#reconnector.start(now);
    this.#endInput();
  }

  /** All members except forgotten ones, including this node, in id order. */
  members(): readonly Member[] {
    return this.#view.entries;
  }

  /** The members that were removed from the view in the last `tombstoneMs` and may return, the earliest first. */
  forgotten(): Iterable<{ readonly record: MemberRecord; readonly forgottenAt: number }> {
    const since = this.#now - this.#timing.tombstoneMs;
    return [...this.#view.tombstones.values()].filter(({ isGone, forgottenAt }) => !isGone && forgottenAt > since);
  }

  /** Removes a failed member at once, and stops expecting it back. If it does return, it refutes that like any other claim. */
  forgetForGood(id: NodeId, version: RecordVersion, now: number): void {
    if (this.#isStopped) return;
    this.#beginInput(now);
    const entry = this.#view.get(id);
    if (entry && this.#reaper.mayForget(entry, version)) this.#reaper.forget(entry, entry.record, now);
    this.#view.markGone(id, version);
    this.#endInput();
  }

  /** The records of the members that were forgotten since this time, and for good. */
  goneSince(time: number): MemberRecord[] {
    const tombstones = [...this.#view.tombstones.values()];
    return tombstones.filter(({ isGone, forgottenAt }) => isGone && forgottenAt >= time).map(({ record }) => record);
  }

  /** Whether the node was removed by `forgetForGood`. */
  isGone(id: NodeId): boolean {
    return this.#view.tombstones.get(id)?.isGone === true;
  }

  /** Also returns the records of forgotten members. */
  recordOf(id: NodeId): MemberRecord | undefined {
    return this.#view.recordOf(id);
  }

  get(id: NodeId): Member | undefined {
    return this.#view.get(id);
  }

  /** Whether a link with `peer` may be used, although it was dialled at `url` to reach another member. */
  belongs(peer: NodeId, url: string): boolean {
    return this.#reconnector.belongs(peer, url);
  }

  /** The number of live members with the same URL as member `id`, including that member; 0 if it is not live. */
  countAtUrlOf(id: NodeId): number {
    const member = this.#view.get(id);
    if (!member?.live) return 0;
    return this.#view.entries.filter((entry) => entry.live && entry.record.url === member.record.url).length;
  }

  /** Whether the member is no longer live, and a later node has taken its URL. */
  isReplaced(id: NodeId): boolean {
    const member = this.#view.get(id);
    return member !== undefined && !member.live && hasSuccessor(member.record, this.#view.entries);
  }

  /** The members for the slot table: alive and draining ones, and failed ones until they are forgotten. */
  provisioned(): readonly TableMember[] {
    return this.#view.provisioned();
  }

  /** Whether the members for the table have changed since it was last rebuilt. */
  get isTableOutdated(): boolean {
    return this.#tableSchedule.hasChanges;
  }

  /** If the table is outdated, makes the next one due without waiting for further changes. */
  adoptTableNow(now: number): void {
    if (this.isTableOutdated) this.#tableSchedule.onChange(now, AT_ONCE);
  }

  /** Whether the table must be rebuilt now. Returns true only once per change. */
  takeTableChange(now: number): boolean {
    if (now < this.#tableSchedule.dueAt) return false;
    this.#tableSchedule.reset();
    return true;
  }

  /** 16 hex digits that are equal on two nodes if their views are equal. Each frame has them in its header. */
  digest(): string {
    return this.#view.digest;
  }

  /** True once this node has the same view of its cluster as a peer, or may start a new cluster. */
  hasSynced(now: number): boolean {
    return this.#founding.mayFinishJoining(this.#antiEntropy.agreedAt, now) && this.#unmet.isWaitOver(now);
  }

  /** One of the seeds leads neither to a live member nor to this node. */
  get hasAbsentSeed(): boolean {
    return this.#reconnector.absentSeeds.length > 0;
  }

  /** Sizes of all collections that could grow, and the local health score, for metrics and the simulator. */
  sizes() {
    return {
      members: this.#view.size,
      provisioned: this.#view.provisionedCount,
      live: this.#view.liveCount,
      tombstones: this.#view.tombstones.size,
      suspects: this.#view.suspects.size,
      news: this.#gossip.queueLength,
      probes: this.#prober.inFlight,
      links: this.#links.peers.length,
      health: this.#health.score,
    };
  }

  /** Announces a new state of this node: `alive` once it has the data of its slots, `draining` or `left`. */
  setState(state: SignedState, now: number): void {
    this.#beginInput(now);
    if (state === 'alive') this.#founding.restoreFormerMembers(now);
    this.#ownRecord.update({ state }, now, 'own decision');
    // these states change the table, and publishes wait until all nodes have adopted it, so gossip alone is too slow
    if (state === 'alive' || state === 'left') this.#sendRecordToAll();
    this.#endInput();
  }

  /** Announces that this node begins or ceases to be a newcomer. */
  setVersion(version: string, now: number): void {
    if (this.#isStopped) return;
    this.#beginInput(now);
    this.#ownRecord.update({ version }, now, 'own decision');
    this.#sendRecordToAll();
    this.#endInput();
  }

  /** Refutes the claims that this node has ignored while it was withdrawn. */
  refuteAll(now: number): void {
    if (this.#isStopped || this.#self.state === 'left') return;
    this.#beginInput(now);
    this.#ownRecord.update({}, now, 'runs steadily again');
    this.#sendRecordToAll();
    this.#endInput();
  }

  /** The peer has given up its lease, so its slots need not wait for a suspicion to run out. A later incarnation has returned. */
  onWithdrawn(peer: NodeId, incarnation: number, now: number): void {
    const entry = this.#otherMember(peer);
    if (this.#isStopped || !entry?.live || entry.record.incarnation !== incarnation) return;
    // a node that drains still needs its links, which a verdict would close
    if (entry.record.state !== 'alive') return;
    this.#beginInput(now);
    this.#suspicions.declareFailed(entry, entry.record, this.#self.id, now, 'its disk is too slow');
    this.#endInput();
  }

  #sendRecordToAll(): void {
    for (const peer of this.#links.peers) this.#send(peer, { type: 'news', records: [this.#self.record], claims: [] });
  }

  /** Must be called at `nextWakeAt` or earlier. A late call shows that the event loop was blocked. */
  tick(now: number): void {
    if (this.#isStopped) return;
    this.#beginInput(now);
    if (now >= this.#prober.dueAt) this.#prober.tick(now);
    if (now >= this.#suspicions.dueAt) this.#suspicions.tick(now);
    if (now >= this.#antiEntropy.dueAt) this.#antiEntropy.tick(now);
    if (now >= this.#reconnector.dueAt) this.#reconnector.tick(now);
    if (now >= this.#seedWatch.dueAt) this.#seedWatch.tick(now);
    if (now >= this.#reaper.dueAt)
      this.#reaper.tick(now, this.#ports.isCutOff?.(now) ?? false, (id) => this.#ports.isMissed?.(id) ?? false);
    if (now >= this.#unmet.dueAt) this.#unmet.tick(now);
    if (this.#missingLinks !== null && now >= this.#missingLinks.dueAt) this.#missingLinks.tick(now);
    if (now >= this.#gossip.dueAt) this.#gossip.flush(now);
    this.#endInput();
  }

  nextWakeAt(): number {
    return Math.min(this.#tickAt, this.#tableSchedule.dueAt);
  }

  /** The peer has proved its identity and generation. `seed` is the URL that was dialled, if any. */
  onLinkUp(peer: NodeId, generation: Generation, now: number, seed?: string): void {
    if (this.#isStopped) return;
    this.#beginInput(now);
    if (peer === this.#self.id) {
      this.#ownRecord.onDuplicateIdentity(generation);
      return this.#endInput();
    }
    if (seed !== undefined) {
      this.#reconnector.onSeedAnswered(seed, peer);
      this.#founding.onSeedAnswered(seed);
    }
    this.#links.add(peer);
    const known = this.#view.get(peer);
    if (known) this.#unmet.onMet(known);
    if (known) this.#missingLinks?.onLinkUp(known);
    const isKnownAlive = known?.live && !known.suspicion && known.record.generation === generation;
    if (!isKnownAlive) this.#send(peer, this.#suspicions.greeting(peer, generation));
    // A new node fetches the members over its first link, without waiting for digests to differ.
    if (!this.#hasHadLink) this.#antiEntropy.beginComparison(peer, now);
    this.#hasHadLink = true;
    this.#endInput();
  }

  /** The link has ended, or could not be opened. */
  onLinkDown(peer: NodeId, why: LinkDownReason, now: number): void {
    if (this.#isStopped) return;
    this.#beginInput(now);
    this.#links.delete(peer);
    this.#antiEntropy.onLinkDown(peer);
    const entry = this.#otherMember(peer);
    if (entry) this.#missingLinks?.onLinkDown(entry, why, now);
    if (why === 'refused') {
      this.#prober.onRefused(peer);
      if (entry) this.#suspicions.onConnectionRefused(entry, now);
    } else if (why === 'closed' && entry?.live) this.#prober.probeNow(entry, now, { linkClosed: true });
    this.#endInput();
  }

  /** This node sent the peer a frame a while ago, and nothing has arrived from it since. */
  onLinkQuiet(peer: NodeId, now: number): void {
    const entry = this.#otherMember(peer);
    if (!this.#isStopped && entry?.live) this.#prober.probeNow(entry, now);
    this.#endInput();
  }

  onDialFailed(url: string, why: DialFailure): void {
    this.#founding.onDialFailed(url, why);
    this.#seedWatch.onDialFailed(url, why);
    if (why === 'self') this.#reconnector.onSeedIsSelf(url);
  }

  /** Called for each frame, with the sender's digest from its header. */
  onDigest(from: NodeId, digest: string, now: number): void {
    if (this.#isStopped) return;
    this.#antiEntropy.onDigest(from, digest, now);
    if (this.#antiEntropy.dueAt < this.#tickAt) this.#tickAt = this.#antiEntropy.dueAt;
  }

  /** A peer has sent a large frame, so its acks may be late. */
  onBulkData(from: NodeId, now: number): void {
    const entry = this.#view.get(from);
    if (entry) this.#prober.onBulkData(entry, now);
  }

  /** A peer uses a different table. If its view differs too, the views are compared, at most a few times per second and peer. */
  compareViews(peer: NodeId, digest: string, now: number): void {
    if (this.#isStopped) return;
    this.#beginInput(now);
    this.#antiEntropy.compareNow(peer, digest, now);
    this.#endInput();
  }

  onMessage(from: NodeId, message: MembershipMessage, now: number): void {
    if (this.#isStopped) return;
    this.#beginInput(now);
    switch (message.type) {
      case 'ping':
        if (!this.#ports.isWithdrawn?.(now)) this.#prober.onPing(from, message.seq);
        break;
      case 'ack':
        this.#prober.onAck(from, message.seq, now);
        break;
      case 'ping-request':
        this.#prober.onPingRequest(from, message.seq, message.target, now);
        break;
      case 'indirect-ack':
        this.#prober.onIndirectAck(from, message.seq, now);
        break;
      case 'nack':
        this.#prober.onNack(from, message.seq);
        break;
      case 'news':
        for (const record of message.records) this.#onRecord(from, record, now);
        for (const claim of message.claims)
          if (claim.id === this.#self.id) this.#onClaimAgainstSelf(from, claim, now);
          else this.#suspicions.onClaim(from, claim, now);
        break;
      case 'sync':
        this.#antiEntropy.onSync(from, message.count, message.parts, message.lists);
        break;
      case 'want':
        this.#antiEntropy.onWant(from, message.ids);
        break;
      default:
        message satisfies never;
    }
    this.#endInput();
  }

  #onClaimAgainstSelf(from: NodeId, claim: Claim, now: number): void {
    if (!this.#ports.isWithdrawn?.(now)) this.#ownRecord.onClaim(from, claim, now);
    // a verdict names only its first reporter, but its sender shares it
    this.#ports.onSuspectedBy?.(claim.kind === 'failed' ? [from, ...claim.reporters] : claim.reporters);
  }

  /** A peer has this node's own id if it is another process with the same key. Such a peer is never probed. */
  #otherMember(peer: NodeId): MemberEntry | undefined {
    return peer === this.#self.id ? undefined : this.#view.get(peer);
  }

  /** Detects a blocked event loop: an input that arrives long after a tick was due. */
  #beginInput(now: number): void {
    const lateMs = this.#stalls.onRunning(now, this.#tickAt);
    this.#now = now;
    if (lateMs > this.#timing.lateMs) this.#extendDeadlines(now, lateMs);
  }

  /**
   * The event loop was blocked. Answers may have arrived that are not read yet, so timeouts that are due now do not count. Every
   * deadline moves by the lost time, plus some time to read these answers. After a long stall, all probes in flight are discarded.
   */
  #extendDeadlines(now: number, blockedMs: number): void {
    const stalled = blockedMs > this.#timing.stallMs;
    const ms = blockedMs + this.#timing.lateMs;
    if (stalled) this.#health.degrade();
    // A node that stalls all the time keeps its probes, or it would never finish one and never notice a broken link.
    const isStarved = this.#health.factor > this.#timing.healthMax && blockedMs < this.#timing.suspicionMinMs;
    this.#prober.extendDeadlines(now, ms, stalled && !isStarved);
    this.#suspicions.extendDeadlines(ms);
    this.#founding.extendDeadlines(ms);
  }

  #endInput(): void {
    assert(this.#self.state === this.#self.record.state, 'a node never suspects itself or declares itself failed');
    this.#tickAt = this.#isStopped
      ? Number.POSITIVE_INFINITY
      : Math.min(
          this.#prober.dueAt,
          this.#suspicions.dueAt,
          this.#gossip.dueAt,
          this.#antiEntropy.dueAt,
          this.#reconnector.dueAt,
          this.#seedWatch.dueAt,
          this.#reaper.dueAt,
          this.#unmet.dueAt,
          this.#missingLinks?.dueAt ?? Number.POSITIVE_INFINITY,
        );
    if (!this.#hasViewChanged) return;
    this.#hasViewChanged = false;
    this.#ports.onViewChange();
  }

  /** A node whose record is unknown has no URL (''), so it gets the message only if it is already linked. */
  #send(to: NodeId, message: MembershipMessage): void {
    this.#ports.send(to, this.#view.recordOf(to)?.url ?? '', message);
  }

  #onRecord(from: NodeId, record: MemberRecord, now: number): void {
    if (record.id === this.#self.id) return this.#ownRecord.onRecord(record);
    const known = this.#view.get(record.id);
    const knownVersion: RecordVersion | undefined = known?.record ?? this.#view.tombstones.get(record.id);
    if (knownVersion && compareVersions(record, knownVersion) <= 0) return;
    const isUnmet = !known && !this.#links.has(record.id);
    // The sender could have invented this member, so the number of members that this node only knows from others is limited.
    if (isUnmet && !this.#unmet.hasRoom) return;
    if (!this.#ownRecord.isAuthentic(record)) return this.#ports.ban(from, `forged record of ${record.id}`);
    const oldGeneration = known?.record.generation;
    const result = this.#view.merge(record, now, 'record');
    if (result !== 'newer') return;
    const hasRestarted = oldGeneration !== undefined && oldGeneration < record.generation;
    // The link to a restarted member is dead, unless the record came from the new process itself.
    if (hasRestarted && from !== record.id && this.#links.has(record.id)) this.#ports.close(record.id);
    this.#gossip.addRecord(record.id, now);
    const entry = known ?? this.#view.get(record.id);
    if (entry && isUnmet) this.#unmet.onHeardOf(entry, now);
    if (known) this.#missingLinks?.onNewRecord(known, now);
    // the new record refutes the claim about the member, so stop passing that claim on
    if (!entry?.suspicion && entry?.state !== 'failed') this.#gossip.removeClaim(record.id);
  }

  #onSuperseded(generation: number): void {
    this.#isStopped = true;
    this.#ports.onSuperseded(generation);
  }
}
