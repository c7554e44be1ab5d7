/** A roster (user list) for each channel owned by this node and watched by any node's clients. */
import type { NodeId } from '../../../wire/ids.js';
import type { TrackedChannel, WatchedChannel } from '../../../wire/peer/presence.js';
import { OwnershipEpochs } from '../../cluster/ownership-epochs.js';
import { FEED_TIMES } from '../../delivery/feed/times.js';
import type { UserPresence } from '../../log/ports.js';
import { renewInSteps } from '../../runtime/renewals.js';
import { COST } from '../../runtime/slices.js';
import { visitInSteps } from '../../runtime/visit-in-steps.js';
import type { PresenceParts } from './parts.js';
import { Roster, type RosterParts, type RosterReport } from './roster.js';
import { PRESENCE_TIMES } from './times.js';
import { NO_REPORT } from './types.js';

export class Rosters {
  readonly #parts: PresenceParts;
  readonly #rosters = new Map<string, Roster>();
  /** Rosters with changes to send, or with something to do later. */
  readonly #pending = new Set<Roster>();
  #lastVersion = 0;
  readonly #rosterParts: RosterParts;
  /** When slots last moved. Nodes with readers then take a while to find the new owners. */
  #movedAt = Number.NEGATIVE_INFINITY;
  #tableChangedAt = Number.NEGATIVE_INFINITY;
  #streamsComeUntil = Number.NEGATIVE_INFINITY;
  readonly #epochs = new OwnershipEpochs();

  constructor(parts: PresenceParts) {
    this.#parts = parts;
    // the prefix is random, so that the versions of different owners differ
    const versionPrefix = parts.ports.random.name(6);
    this.#rosterParts = {
      newVersion: () => `${versionPrefix}.${(++this.#lastVersion).toString(36)}`,
      streamsComeUntil: () => this.#streamsComeUntil,
      hasRecentFault: () => parts.health.hadFaultWithin(PRESENCE_TIMES.recentFaultMs, parts.slices.now),
      ...parts,
    };
  }

  get size(): number {
    return this.#rosters.size;
  }

  get isPending(): boolean {
    return this.#pending.size > 0;
  }

  onWatch(from: NodeId, { channel, version }: WatchedChannel, now: number): void {
    // if this node does not own the channel, the sender will ask the owner later
    if (!this.#parts.channels.serves(this.#parts.placement.slotOf(channel))) return;
    const roster = this.#find(channel) ?? this.#create(channel, now);
    if (roster.onWatch(from, version, now)) this.#pending.add(roster);
  }

  isReported(channel: string, subject: string): boolean {
    return this.#find(channel)?.isReported(subject) ?? false;
  }

  /** Whether the node gets the channel's roster, or did until this node lost the slot. */
  wasWatchedBy(channel: string, node: NodeId): boolean {
    return this.#rosters.get(channel)?.hasWatcher(node) ?? false;
  }

  presenceOf(channel: string, user: string, now: number): UserPresence {
    let roster = this.#find(channel);
    if (roster === undefined) {
      roster = this.#create(channel, now);
      this.#pending.add(roster);
    }
    roster.keepUntil(now + PRESENCE_TIMES.ttlMs);
    return roster.presenceOf(user);
  }

  onUnwatch(from: NodeId, channel: string): void {
    this.#find(channel)?.onUnwatch(from);
  }

  onReport(from: NodeId, m: RosterReport, now: number): void {
    const roster = this.#find(m.channel);
    if (roster === undefined) return;
    // While the backlog is behind, changes are rarely sent. So earlier ones go first, or a user's join and leave would cancel out.
    const isBehind = this.#parts.backlog.handledUpTo < now - PRESENCE_TIMES.changesMs;
    if (isBehind && this.#pending.has(roster)) roster.sendDue(now);
    const isInSequence = roster.onReport(from, m, now);
    if (!isInSequence) this.#askForCompleteReport(roster, from);
    this.#pending.add(roster);
  }

  /** The node now has readers of the channel. Its last report may have come over a link that has broken since. */
  onInterest(from: NodeId, channel: string): void {
    const roster = this.#find(channel);
    if (roster !== undefined) this.#askForCompleteReport(roster, from);
  }

  /** Nodes ask a busy new owner for streams slowly (delivery/feed/feed-queue.ts). While such requests come, new rosters stay incomplete. */
  onStreamResumed(now: number): void {
    const { queueMs, queuePauseMs } = FEED_TIMES;
    if (now < this.#tableChangedAt + queueMs + queuePauseMs) this.#streamsComeUntil = now + queueMs;
  }

  onPeerReset(peer: NodeId, now: number): Iterable<number, void> {
    return visitInSteps(this.#rosters, (roster) => {
      if (roster.onNodeLost(peer, now)) this.#pending.add(roster);
      return COST.check;
    });
  }

  onServed(now: number): void {
    this.#movedAt = now;
  }

  /** The rosters of lost slots end here, and `renew` frees their memory. */
  onTable(now: number): void {
    this.#tableChangedAt = now;
    this.#movedAt = now;
    this.#epochs.end('moved', (slot) => !this.#parts.channels.serves(slot));
  }

  sendDue(now: number): Iterable<number, void> {
    return visitInSteps(this.#pending, (roster) => {
      if (roster.sendDue(now)) return COST.check;
      this.#pending.delete(roster);
      return COST.channel;
    });
  }

  /** Sends each node with readers the version of its last report. If later reports were lost, that node sends a complete one. */
  renew(now: number): Generator<number, void> {
    // a roster must not expire while its renewal waits in the backlog
    const handledAt = this.#parts.backlog.handledUpTo;
    return renewInSteps<Roster, TrackedChannel>(this.#rosters.values(), {
      cost: COST.update,
      visit: (roster, add) => {
        roster.expireWatchers(handledAt);
        if (!roster.isNeeded(now)) {
          this.#rosters.delete(roster.channel);
          return void this.#pending.delete(roster);
        }
        for (const node of new Set([...this.#nodesReading(roster.channel), ...roster.reportingNodes]))
          add(node, { channel: roster.channel, version: roster.reportVersionOf(node) });
      },
      send: (node, items) => this.#parts.send(node, { type: 'track', items }),
    });
  }

  #find(channel: string): Roster | undefined {
    const roster = this.#rosters.get(channel);
    return roster?.hasEnded ? undefined : roster;
  }

  #create(channel: string, now: number): Roster {
    const { placement, self } = this.#parts;
    const epoch = this.#epochs.of(placement.slotOf(channel), self);
    const roster = new Roster(channel, epoch, this.#rosterParts, now, this.#movedAt + PRESENCE_TIMES.settleMs);
    this.#rosters.set(channel, roster);
    for (const node of this.#nodesReading(channel)) this.#askForCompleteReport(roster, node);
    return roster;
  }

  #nodesReading(channel: string): NodeId[] {
    return [this.#parts.self, ...this.#parts.peerReaders.peersOf(channel)];
  }

  #askForCompleteReport(roster: Roster, node: NodeId): void {
    roster.awaitReport(node);
    this.#parts.send(node, { type: 'track', items: [{ channel: roster.channel, version: NO_REPORT }] });
  }
}
