/**
 * The clients that read one channel through this node, and the reports about them to the channel's owner. A complete report is followed
 * by reports of changes, each of which names the version of the one before.
 */

import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import { NO_TABS, type PresenceMessage, type PresentUser } from '../../../wire/peer/presence.js';
import { AnonymousReaders } from './anonymous-readers.js';
import { isVisibleClient } from './count-readers.js';
import type { EndedReader } from './ended-readers.js';
import type { ReaderStates } from './reader-states.js';
import { type ClientReader, type ConnectionEnd, NO_REPORT } from './types.js';

type Send = (to: NodeId, message: PresenceMessage) => void;
type ReportHead = Omit<Extract<PresenceMessage, { type: 'readers' }>, 'type' | 'users'>;

/** A report of more users is sent in parts of this size, between which other channels are served. */
const USERS_PER_PART = LIMITS.presenceReportUsers;

interface LocalUser {
  /** The user's connections that read the channel. Empty while the user may still come back. */
  readonly readers: ClientReader[];
  /** The user as last reported. */
  member: PresentUser;
}

export class LocalReaders {
  readonly channel: string;
  /** The owner that has asked for reports with `track`. `trackFor` sets both fields before the first report. */
  #owner = '' as NodeId;
  #trackedUntil = 0;
  readonly #states: ReaderStates;
  readonly #nextVersion: () => number;
  /** Readers that were there when the owner first asked. They are added to `#users` a part at a time. */
  readonly #uncounted: object[];
  readonly #users = new Map<string, LocalUser>();
  /** The users that a complete report has yet to name, including any that are added meanwhile; null if none is under way. */
  #unsent: Iterator<string> | null = null;
  /** When each user counts as gone, earliest first. Invariant: these are exactly the `#users` without a connection. */
  readonly #leaving = new Map<string, number>();
  /** Until when clients go on seeing each user whose connection with presence has ended, earliest first. */
  readonly #shownUntil = new Map<string, number>();
  readonly #anonymous = new AnonymousReaders();
  readonly #anonymousWithPresence = new AnonymousReaders();
  /** No reader without a connection counts as gone before this time. */
  #keepsLeavingUntil = 0;
  /** Version of the last report. Before the first one, a version that the owner cannot have. */
  #version: number;
  #lastCompleteVersion: number | null = null;
  #versionInLastTrack = NO_REPORT;
  /** Users who have come, changed or gone since the last report. */
  readonly #changed = new Set<string>();
  #reportedAnonymous = 0;
  #reportedOnlyReading = 0;

  /** `readers`: the channel's current readers. This object takes the array over, and empties it. */
  constructor(channel: string, readers: object[], states: ReaderStates, nextVersion: () => number) {
    this.channel = channel;
    this.#uncounted = readers;
    this.#states = states;
    this.#nextVersion = nextVersion;
    this.#version = nextVersion();
  }

  get owner(): NodeId {
    return this.#owner;
  }

  trackFor(owner: NodeId, until: number): void {
    this.#owner = owner;
    this.#trackedUntil = until;
  }

  isTrackedAt(now: number): boolean {
    return now < this.#trackedUntil;
  }

  #anonymousCountsFor(usesPresence: boolean): AnonymousReaders[] {
    return usesPresence ? [this.#anonymous, this.#anonymousWithPresence] : [this.#anonymous];
  }

  get #anonymousOnlyReading(): number {
    return Math.max(0, this.#anonymous.count - this.#anonymousWithPresence.count);
  }

  add(reader: ClientReader): void {
    const { user } = reader.session;
    if (user === '') {
      for (const count of this.#anonymousCountsFor(reader.usesPresence)) count.add();
      return;
    }
    this.#addReader(reader);
    this.#changed.add(user);
  }

  #addReader(reader: ClientReader): void {
    const { user } = reader.session;
    const localUser = this.#users.get(user);
    this.#leaving.delete(user);
    if (reader.usesPresence) this.#shownUntil.delete(user);
    if (localUser !== undefined) localUser.readers.push(reader);
    else this.#users.set(user, { readers: [reader], member: this.#states.describe(user, [reader]) });
  }

  /** The client has unsubscribed. */
  remove(reader: ClientReader): void {
    const { user } = reader.session;
    if (user === '') for (const count of this.#anonymousCountsFor(reader.usesPresence)) count.remove();
    else if (this.#removeReader(reader)) this.#markLeft(user);
  }

  /** The connection has ended, but the reader may come back with another one. */
  onDisconnect(reader: ClientReader, now: number, ending: ConnectionEnd): void {
    const { user } = reader.session;
    const goneAt = now + TIMEOUTS.goneMs;
    if (user === '') {
      for (const count of this.#anonymousCountsFor(reader.usesPresence)) count.onDisconnect(ending, goneAt);
      return;
    }
    const localUser = this.#users.get(user);
    if (reader.usesPresence && localUser?.readers.includes(reader)) {
      // the connection may have been too short for a report
      const isLast = !localUser.readers.some((other) => other !== reader && other.usesPresence);
      if (isLast) localUser.member = this.#states.describe(user, localUser.readers);
      this.#shownUntil.delete(user);
      this.#shownUntil.set(user, goneAt);
    }
    if (this.#removeReader(reader)) this.#leaving.set(user, goneAt);
  }

  /** The connection ended before the owner asked for reports. Call it before any reader is counted or added. */
  addEnded({ member, goneAt }: EndedReader): void {
    if (member.user === '') {
      for (const count of this.#anonymousCountsFor(!member.onlyReads)) count.addLeaving(goneAt);
      return;
    }
    this.#users.set(member.user, { readers: [], member });
    this.#leaving.set(member.user, goneAt);
    if (!member.onlyReads) this.#shownUntil.set(member.user, goneAt);
  }

  keepLeavingUntil(until: number): void {
    this.#keepsLeavingUntil = Math.max(this.#keepsLeavingUntil, until);
  }

  /** Removes one connection of a user. Returns true if the user has no other. */
  #removeReader(reader: ClientReader): boolean {
    const { user } = reader.session;
    const readers = this.#users.get(user)?.readers ?? [];
    const at = readers.indexOf(reader);
    if (at < 0) return false;
    readers.splice(at, 1);
    if (readers.length > 0) this.#changed.add(user);
    return readers.length === 0;
  }

  onStateChange(user: string): void {
    if (this.#users.has(user)) this.#changed.add(user);
  }

  /** Whether `report` has more to do at once. */
  get hasWork(): boolean {
    return this.#uncounted.length > 0 || this.#unsent !== null || this.#changed.size > 0;
  }

  /** Some readers may still come back, so `report` must be called again when their time is over. */
  get hasLeaving(): boolean {
    return (
      this.#leaving.size + this.#shownUntil.size > 0 ||
      this.#anonymous.hasLeaving ||
      this.#anonymousWithPresence.hasLeaving
    );
  }

  /** Whether `report` will now give up on a user whose connection has ended. */
  hasOverdueUser(now: number): boolean {
    const [goneAt] = this.#leaving.values();
    return goneAt !== undefined && now >= Math.max(goneAt, this.#keepsLeavingUntil);
  }

  /** Sends the changes since the last report, or the next part of a complete one. Returns how many users it has handled. */
  report(now: number, send: Send): number {
    if (this.#uncounted.length > 0) return this.#countNextPart();
    this.#removeExpired(now);
    const wasSending = this.#unsent !== null;
    const { users, left } = this.#takePart();
    const count = users.length + left.length;
    const hasSameCounts =
      this.#anonymous.count === this.#reportedAnonymous && this.#anonymousOnlyReading === this.#reportedOnlyReading;
    if (count === 0 && !wasSending && hasSameCounts) return 0;
    const after = this.#version;
    send(this.#owner, { type: 'readers-changed', after, users, left, ...this.#nextHead() });
    return count;
  }

  /** Begins a complete report if the owner has missed a report. `version` is that of the last one that the owner has. */
  syncOwner(version: number, send: Send): void {
    // The owner's `track` may have crossed later reports on the link. If they were lost, its next `track` names the same version.
    const hasComplete = this.#lastCompleteVersion !== null && version >= this.#lastCompleteVersion;
    const lacksOnlyChanges = hasComplete && version < this.#version;
    const mayHaveCrossed = lacksOnlyChanges && version !== this.#versionInLastTrack;
    this.#versionInLastTrack = version;
    if (version === this.#version || mayHaveCrossed) return;
    this.#countNextPart();
    this.#changed.clear();
    this.#unsent = this.#users.keys();
    // until all readers are counted, the owner only learns that it has to wait
    const users = this.#uncounted.length > 0 ? [] : this.#takePart().users;
    const head = this.#nextHead();
    this.#lastCompleteVersion = head.version;
    send(this.#owner, { type: 'readers', users, ...head });
  }

  /** Returns how many readers it has taken from `#uncounted`. */
  #countNextPart(): number {
    const readers = this.#uncounted.splice(-USERS_PER_PART);
    for (const reader of readers) {
      if (!isVisibleClient(reader)) continue;
      // an anonymous reader that has left meanwhile was already subtracted, so it must still be added
      if (reader.session.user === '')
        for (const count of this.#anonymousCountsFor(reader.usesPresence)) count.addEarlier();
      else if (reader.state !== 'gone') this.#addReader(reader);
    }
    return readers.length;
  }

  /** Takes the users for one message: first those of a complete report that is under way, then changed ones. */
  #takePart(): { users: PresentUser[]; left: string[] } {
    const users: PresentUser[] = [];
    const left: string[] = [];
    const take = (user: string): void => {
      this.#changed.delete(user);
      const localUser = this.#users.get(user);
      if (localUser === undefined) return void left.push(user);
      localUser.member = this.#describe(user, localUser);
      users.push(localUser.member);
    };
    while (this.#unsent !== null && users.length < USERS_PER_PART) {
      const { done, value } = this.#unsent.next();
      if (done) this.#unsent = null;
      else take(value);
    }
    for (const user of this.#changed) {
      if (users.length + left.length >= USERS_PER_PART) break;
      take(user);
    }
    return { users, left };
  }

  /** A user who may come back keeps the last state. That includes a user whose remaining connections only read. */
  #describe(user: string, { readers, member }: LocalUser): PresentUser {
    const current =
      readers.length > 0 ? this.#states.describe(user, readers) : { ...member, tabs: NO_TABS, onlyReads: true };
    return current.onlyReads && this.#shownUntil.has(user) ? member : current;
  }

  /** Begins the next version, and returns the fields that both kinds of report have. */
  #nextHead(): ReportHead {
    this.#version = this.#nextVersion();
    const [anonymous, onlyReading] = [this.#anonymous.count, this.#anonymousOnlyReading];
    [this.#reportedAnonymous, this.#reportedOnlyReading] = [anonymous, onlyReading];
    const head = { channel: this.channel, version: this.#version, anonymous };
    const hasMore = this.#unsent !== null;
    if (onlyReading > 0) return { ...head, hasMore, onlyReading };
    return hasMore ? { ...head, hasMore } : head;
  }

  #removeExpired(now: number): void {
    if (now < this.#keepsLeavingUntil) return;
    for (const [user, goneAt] of this.#leaving) {
      if (now < goneAt || this.#changed.size > USERS_PER_PART) break;
      this.#leaving.delete(user);
      this.#markLeft(user);
    }
    for (const [user, goneAt] of this.#shownUntil) {
      if (now < goneAt || this.#changed.size > USERS_PER_PART) break;
      this.#shownUntil.delete(user);
      this.#changed.add(user);
    }
    this.#anonymous.expire(now);
    this.#anonymousWithPresence.expire(now);
  }

  #markLeft(user: string): void {
    this.#users.delete(user);
    this.#shownUntil.delete(user);
    this.#changed.add(user);
  }
}
