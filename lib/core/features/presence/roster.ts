/**
 * The users in one channel, which its owner collects from the reports of all nodes. A roster exists while a node watches the
 * channel. A user is listed while at least one node reports the user. If the last such node is lost, the user stays listed for
 * some seconds, to find another node.
 */

import { Batching } from '../../../base/batching.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import { OCCUPANCY, type PresenceMessage, type PresentUser } from '../../../wire/peer/presence.js';
import type { OwnershipEpoch } from '../../cluster/ownership-epochs.js';
import type { UserPresence } from '../../log/ports.js';
import { assert } from '../../runtime/errors.js';
import { COST, type Work } from '../../runtime/slices.js';
import { entriesOf, visitInSteps } from '../../runtime/visit-in-steps.js';
import type { PresenceParts } from './parts.js';
import { fitsInList, NO_CHANGES, RosterForClients, type UserChanges } from './roster-for-clients.js';
import { looksSame, mergeUsers } from './tabs.js';
import { PRESENCE_TIMES } from './times.js';
import { NO_REPORT, type Viewer } from './types.js';

export type RosterReport = Extract<PresenceMessage, { type: 'readers' | 'readers-changed' }>;

/** A user as one node last reported it. */
interface UserReport {
  readonly node: NodeId;
  /** `Roster.#round` when the report came, by which outdated reports are recognised. */
  readonly round: number;
  readonly member: PresentUser;
}

interface RosterUser {
  reports: readonly UserReport[];
  /** The user as last sent to watchers; null if not sent yet. */
  shown: PresentUser | null;
}

/** How many anonymous readers each kind of viewer sees. */
type AnonymousCounts = Readonly<Record<Viewer, number>>;

const NO_ANONYMOUS: AnonymousCounts = { app: 0, clients: 0 };

/** The last report of a node, without its users. */
interface NodeReport {
  readonly version: number;
  readonly anonymous: AnonymousCounts;
  /** The node's complete report has further parts. */
  readonly hasMore: boolean;
  /** Once the last part has come, the node's reports from before this round are outdated. Null if there are none to replace. */
  readonly replacesBefore: number | null;
}

/** Beyond this many changes, watchers get the whole list or only numbers, so the changes themselves are dropped. */
const CHANGES_MAX = 2 * LIMITS.presenceListedMax;
const LEFT_USERS_MAX = CHANGES_MAX;

export interface RosterParts extends Pick<PresenceParts, 'slices' | 'backlog' | 'send'> {
  newVersion(): string;
  /** Until this time, nodes with readers of moved channels may still be on their way to this owner. */
  streamsComeUntil(): number;
  /** A user whose connection ends now may be looking for another node, and be held up by a fault. */
  hasRecentFault(): boolean;
}

export class Roster {
  readonly channel: string;
  /** Nodes whose clients want to see the roster, and until when. */
  readonly #watchers = new Map<NodeId, number>();
  readonly #awaitedNodes = new Set<NodeId>();
  /** A key of the channel may last only while its user is present. Such keys need the roster until this time; null if there are none. */
  #neededByKeysUntil: number | null = null;
  readonly #epoch: OwnershipEpoch;
  readonly #parts: RosterParts;
  /** The nodes that report readers, each with its last report. */
  readonly #sources = new Map<NodeId, NodeReport>();
  readonly #users = new Map<string, RosterUser>();
  /** Users with reports that watchers may not know yet. */
  readonly #changed = new Set<string>();
  /** Some changes were applied without being sent. */
  #hasSkippedChanges = false;
  /** Some of those changes belong to a list that watchers have, so they need it again. */
  #hasSkippedListedChanges = false;
  readonly #forClients = new RosterForClients();
  /** Rises whenever all earlier reports of a node become outdated. `#sweep` then removes them in slices. */
  #round = 0;
  #runningSweeps = 0;
  /** Users of a lost node, and until when watchers go on seeing them unchanged, earliest first. */
  readonly #lost = new Map<string, number>();
  /** Users who have certainly left, as opposed to being missing after a fault. Only recorded once `#neededByKeysUntil` is set. */
  #left: Set<string> | null = null;
  /** After a node was lost, the number of anonymous readers does not fall below `counts` while its users stay listed. */
  #anonymousMin = { counts: NO_ANONYMOUS, until: 0 };
  /** The counts last sent to watchers. Invariant: `#shownUsers` is the number of `#users` whose `shown` is set. */
  #shownAnonymous = NO_ANONYMOUS;
  #shownUsers = 0;
  /** Watchers get the users, and not only their number. */
  #isListed = true;
  /** '' until the roster was first sent. */
  #version = '';
  #nextChangesAt = 0;
  readonly #batching = new Batching();
  #reportsSinceChanges = 0;
  /** The first roster waits until then for the nodes in `#awaitedNodes`. */
  readonly #gatherUntil: number;
  readonly #settlesAtEarliest: number;
  /** A node that has not answered by this time counts as having no readers. */
  readonly #settlesAtLatest: number;
  /** All nodes with readers have reported, or had time to. Until then, missing users may still be there. */
  #isSettled = false;

  /** `settlesAt`: before this time, nodes with readers may not have found this owner yet. */
  constructor(channel: string, epoch: OwnershipEpoch, parts: RosterParts, now: number, settlesAt: number) {
    this.channel = channel;
    this.#epoch = epoch;
    this.#parts = parts;
    this.#gatherUntil = now + PRESENCE_TIMES.gatherMs;
    this.#settlesAtEarliest = settlesAt;
    this.#settlesAtLatest = Math.max(settlesAt, now + PRESENCE_TIMES.settleMs);
  }

  /** This node has lost the slot. The roster sends nothing more, even if the slot comes back. */
  get hasEnded(): boolean {
    return this.#epoch.state !== 'current';
  }

  isNeeded(now: number): boolean {
    const isNeededByKeys = this.#neededByKeysUntil !== null && now < this.#neededByKeysUntil;
    return !this.hasEnded && (this.#watchers.size > 0 || isNeededByKeys);
  }

  keepUntil(until: number): void {
    this.#neededByKeysUntil = until;
  }

  expireWatchers(now: number): void {
    for (const [node, until] of this.#watchers) if (now >= until) this.#watchers.delete(node);
  }

  hasWatcher(node: NodeId): boolean {
    return this.#watchers.has(node);
  }

  onUnwatch(node: NodeId): void {
    this.#watchers.delete(node);
  }

  awaitReport(node: NodeId): void {
    this.#awaitedNodes.add(node);
  }

  get reportingNodes(): Iterable<NodeId> {
    return this.#sources.keys();
  }

  reportVersionOf(node: NodeId): number {
    return this.#sources.get(node)?.version ?? NO_REPORT;
  }

  /** Whether a node has reported this user, or with `OCCUPANCY` any reader. */
  isReported(subject: string): boolean {
    return subject === OCCUPANCY ? this.#shownUsers + this.#shownAnonymous.app > 0 : this.#users.has(subject);
  }

  presenceOf(user: string): UserPresence {
    if ((this.#users.get(user)?.reports.length ?? 0) > 0) return 'present';
    if (!this.#isSettled || this.#users.has(user) || this.#awaitsParts) return 'unknown';
    return this.#left?.has(user) ? 'left' : 'missing';
  }

  get #awaitsParts(): boolean {
    for (const { hasMore } of this.#sources.values()) if (hasMore) return true;
    return false;
  }

  /** Returns false if an earlier report is missing. */
  onReport(from: NodeId, m: RosterReport, now: number): boolean {
    const previous = this.#sources.get(from);
    if (m.type === 'readers-changed' && previous?.version !== m.after) return false;
    this.#reportsSinceChanges++;
    // a complete report replaces all that the node has reported before
    const isReplacement = m.type === 'readers' && previous !== undefined;
    if (isReplacement) this.#round++;
    const replacesBefore = isReplacement ? this.#round : (previous?.replacesBefore ?? null);
    if (m.type === 'readers-changed') for (const user of m.left) this.#remove(from, user);
    for (const member of m.users) this.#add(from, member);
    if (m.hasMore) {
      // the node may not have counted all its readers yet, so its previous count stays
      const anonymous = previous?.anonymous ?? NO_ANONYMOUS;
      this.#sources.set(from, { version: m.version, anonymous, hasMore: true, replacesBefore });
    } else {
      const anonymous = { app: m.anonymous, clients: Math.max(0, m.anonymous - (m.onlyReading ?? 0)) };
      this.#sources.set(from, { version: m.version, anonymous, hasMore: false, replacesBefore: null });
      this.#awaitedNodes.delete(from);
      if (replacesBefore !== null)
        this.#parts.slices.start(this.#sweep(from, replacesBefore, (user) => this.#onLeft(user)));
    }
    if (this.#version === '') this.sendDue(now);
    return true;
  }

  /** The link with the node was lost or replaced, so its users may be gone. Returns whether `sendDue` must be called. */
  onNodeLost(node: NodeId, now: number): boolean {
    this.#watchers.delete(node);
    const wasAsked = this.#awaitedNodes.delete(node);
    if (!this.#sources.has(node)) return wasAsked;
    const until = now + PRESENCE_TIMES.lostMs;
    this.#anonymousMin = { counts: this.#countAnonymous(now), until };
    this.#sources.delete(node);
    const onRemoved = (user: string): void => {
      if (this.#users.get(user)!.shown === null) return;
      // deleting first moves the user to the end, which keeps the map sorted
      this.#lost.delete(user);
      this.#lost.set(user, until);
    };
    this.#round++;
    this.#parts.slices.start(this.#sweep(node, this.#round, onRemoved));
    return true;
  }

  /** Removes the node's reports from before this round. */
  *#sweep(node: NodeId, round: number, onRemoved: (user: string) => void): Work {
    const isOutdated = (report: UserReport): boolean => report.node === node && report.round < round;
    this.#runningSweeps++;
    yield* visitInSteps(entriesOf(this.#users), ([user, rosterUser]) => {
      if (!rosterUser.reports.some(isOutdated)) return COST.check;
      rosterUser.reports = withoutNode(rosterUser.reports, node);
      onRemoved(user);
      return COST.check;
    });
    this.#runningSweeps--;
  }

  /** Returns true if `sendDue` must be called later. */
  onWatch(node: NodeId, version: string, now: number): boolean {
    // send pending changes to the other watchers first; the new one gets them with the roster
    const isPending = this.sendDue(now);
    this.#watchers.set(node, now + PRESENCE_TIMES.ttlMs);
    if (this.#version !== '' && version !== this.#version) this.#sendRoster([node]);
    return isPending;
  }

  /** Sends changes that are due. Returns true if it must be called again later. */
  sendDue(calledAt: number): boolean {
    if (this.hasEnded) return false;
    // no wait may end while the report that it waits for is still in the backlog
    const now = Math.min(calledAt, this.#parts.backlog.handledUpTo);
    this.#expireLostUsers(now);
    const isFirst = this.#version === '';
    if (isFirst && this.#awaitedNodes.size > 0 && now < this.#gatherUntil) return true;
    const wasSettled = this.#isSettled;
    this.#isSettled = this.#isSettledAt(now);
    const needsWholeList = isFirst || this.#isSettled !== wasSettled || this.#hasSkippedListedChanges;
    if (needsWholeList) this.#broadcastRoster(now);
    else if (now >= this.#nextChangesAt) this.#sendChanges(now);
    const hasChanges = this.#changed.size > 0 || this.#hasSkippedChanges || this.#hasAnonymousChanged(now);
    const expectsChanges = this.#runningSweeps > 0 || this.#lost.size > 0 || now < this.#anonymousMin.until;
    return !this.#isSettled || hasChanges || expectsChanges;
  }

  #isSettledAt(now: number): boolean {
    const settlesAt = this.#awaitedNodes.size === 0 ? this.#settlesAtEarliest : this.#settlesAtLatest;
    if (now < settlesAt) return false;
    return this.#isSettled || (!this.#awaitsParts && now >= this.#parts.streamsComeUntil());
  }

  #add(from: NodeId, member: PresentUser): void {
    const { user } = member;
    const report = { node: from, round: this.#round, member };
    const rosterUser = this.#users.get(user);
    if (rosterUser === undefined) this.#users.set(user, { reports: [report], shown: null });
    else if (!rosterUser.reports.some(({ node }) => node === from))
      rosterUser.reports = [...rosterUser.reports, report];
    else rosterUser.reports = rosterUser.reports.map((other) => (other.node === from ? report : other));
    this.#lost.delete(user);
    this.#left?.delete(user);
    this.#markChanged(user);
  }

  #remove(from: NodeId, user: string): void {
    const rosterUser = this.#users.get(user);
    if (!rosterUser?.reports.some(({ node }) => node === from)) return;
    rosterUser.reports = withoutNode(rosterUser.reports, from);
    this.#onLeft(user);
  }

  /** One of the user's nodes no longer reports the user. */
  #onLeft(user: string): void {
    const isElsewhere = this.#users.get(user)!.reports.length > 0;
    this.#markChanged(user);
    if (this.#neededByKeysUntil === null || isElsewhere || this.#parts.hasRecentFault()) return;
    this.#left = (this.#left ?? new Set<string>()).add(user);
    if (this.#left.size > LEFT_USERS_MAX) this.#left.delete(this.#left.values().next().value!);
  }

  #markChanged(user: string): void {
    this.#changed.add(user);
    if (this.#changed.size <= CHANGES_MAX) return;
    const { clients } = this.#takeChanges();
    this.#hasSkippedChanges = true;
    this.#hasSkippedListedChanges ||= this.#isListed || (this.#forClients.isListed && hasAny(clients));
  }

  /** Ends the wait for users of lost nodes, a limited number at a time. It pauses while a report has parts to come, which may name them. */
  #expireLostUsers(now: number): void {
    let allowed = this.#awaitsParts ? 0 : CHANGES_MAX;
    for (const [user, goneAt] of this.#lost) {
      if (now < goneAt || allowed === 0) break;
      allowed--;
      this.#lost.delete(user);
      this.#markChanged(user);
    }
  }

  #countAnonymous(now: number): AnonymousCounts {
    let [app, clients] = [0, 0];
    for (const { anonymous } of this.#sources.values()) {
      app += anonymous.app;
      clients += anonymous.clients;
    }
    const { counts: min, until } = this.#anonymousMin;
    return now < until ? { app: Math.max(app, min.app), clients: Math.max(clients, min.clients) } : { app, clients };
  }

  #hasAnonymousChanged(now: number): boolean {
    const { app, clients } = this.#countAnonymous(now);
    return app !== this.#shownAnonymous.app || clients !== this.#shownAnonymous.clients;
  }

  // updates for watchers

  /** Returns the changes since the last call, and marks them as sent. */
  #takeChanges(): Record<Viewer, UserChanges> {
    const users: PresentUser[] = [];
    const left: string[] = [];
    for (const user of this.#changed) {
      const rosterUser = this.#users.get(user);
      if (rosterUser === undefined || this.#lost.has(user)) continue;
      const { shown } = rosterUser;
      const member = mergeReports(rosterUser.reports);
      if (member === null) {
        this.#users.delete(user);
        if (shown !== null) left.push(user);
      } else if (shown === null || !looksSame(member, shown) || member.onlyReads !== shown.onlyReads) {
        if (shown === null) this.#shownUsers++;
        rosterUser.shown = member;
        users.push(member);
      }
    }
    this.#shownUsers -= left.length;
    assert(this.#shownUsers >= 0 && this.#shownUsers <= this.#users.size, 'a roster counts only users that it has');
    this.#changed.clear();
    return { app: { users, left }, clients: this.#forClients.apply({ users, left }) };
  }

  #sendChanges(now: number): void {
    const hasAnonymousChanged = this.#hasAnonymousChanged(now);
    this.#shownAnonymous = this.#countAnonymous(now);
    const changes = this.#takeChanges();
    const reports = this.#reportsSinceChanges;
    this.#reportsSinceChanges = 0;
    const haveUsersChanged = hasAny(changes.app) || this.#hasSkippedChanges;
    if (!haveUsersChanged && !hasAnonymousChanged) return;
    this.#hasSkippedChanges = false;
    this.#delayNextChanges(reports, now);
    const part = this.#forClients;
    const isListed = fitsInList(this.#shownUsers, this.#isListed);
    if (isListed !== this.#isListed || fitsInList(part.count, part.isListed) !== part.isListed)
      return this.#broadcastRoster(now);
    const after = this.#version;
    this.#version = this.#parts.newVersion();
    const forClients = {
      ...(part.isListed ? changes.clients : NO_CHANGES),
      count: part.count,
      anonymous: this.#shownAnonymous.clients,
    };
    const isSameForClients = this.#isSameForClients && changes.app.left.length === changes.clients.left.length;
    const message: PresenceMessage = {
      type: 'roster-changed',
      channel: this.channel,
      after,
      version: this.#version,
      ...(isListed ? changes.app : NO_CHANGES),
      count: this.#shownUsers,
      anonymous: this.#shownAnonymous.app,
      ...(!isSameForClients && { forClients }),
    };
    for (const node of this.#watchers.keys()) this.#parts.send(node, message);
  }

  #delayNextChanges(reports: number, now: number): void {
    const { batchMs, changesMs, changesPerUserMs } = PRESENCE_TIMES;
    const restMs = changesPerUserMs * (this.#shownUsers + this.#shownAnonymous.app);
    this.#batching.onBatch(reports, now);
    if (this.#batching.shouldPause || restMs >= changesMs) this.#nextChangesAt = now + Math.max(changesMs, restMs);
    // a change that comes too early waits for the next batch, so later changes may use up to that much of the time since then
    else this.#nextChangesAt = Math.max(this.#nextChangesAt, now - batchMs) + restMs;
  }

  /** Every reader uses presence, so messages need no separate part for clients. */
  get #isSameForClients(): boolean {
    const { count, isListed } = this.#forClients;
    const { app, clients } = this.#shownAnonymous;
    return count === this.#shownUsers && isListed === this.#isListed && app === clients;
  }

  #broadcastRoster(now: number): void {
    this.#takeChanges();
    this.#hasSkippedChanges = false;
    this.#hasSkippedListedChanges = false;
    this.#shownAnonymous = this.#countAnonymous(now);
    this.#isListed = fitsInList(this.#shownUsers, this.#isListed);
    this.#forClients.decideOnListing();
    this.#version = this.#parts.newVersion();
    this.#sendRoster(this.#watchers.keys());
  }

  #sendRoster(nodes: Iterable<NodeId>): void {
    const members = (): PresentUser[] => [...this.#users.values()].flatMap(({ shown }) => shown ?? []);
    const part = this.#forClients;
    const message: PresenceMessage = {
      type: 'roster',
      channel: this.channel,
      version: this.#version,
      settled: this.#isSettled,
      users: this.#isListed ? members() : null,
      count: this.#shownUsers,
      anonymous: this.#shownAnonymous.app,
      ...(!this.#isSameForClients && {
        forClients: { users: part.users, count: part.count, anonymous: this.#shownAnonymous.clients },
      }),
    };
    for (const node of nodes) this.#parts.send(node, message);
  }
}

function hasAny({ users, left }: UserChanges): boolean {
  return users.length > 0 || left.length > 0;
}

function withoutNode(reports: readonly UserReport[], node: NodeId): UserReport[] {
  return reports.filter((report) => report.node !== node);
}

function mergeReports(reports: readonly UserReport[]): PresentUser | null {
  let merged: PresentUser | null = null;
  for (const { member } of reports) merged = merged === null ? member : mergeUsers(merged, member);
  return merged;
}
