/** The clients that read one channel through this node, kept only while the owner of the channel asks for reports. */
import type { NodeId } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import type { PresenceMessage, PresentUser } from '../../wire/presence.js';
import { Deque } from '../memory/deque.js';
import type { ReaderStates } from './reader-states.js';
import { PRESENCE_TIMES } from './times.js';
import type { ClientReader } from './types.js';

type Send = (to: NodeId, message: PresenceMessage) => void;

interface LocalUser {
  /** The user's connections that read the channel. Empty while the user may still come back. */
  readonly readers: ClientReader[];
  /** The user as last reported. */
  member: PresentUser;
}

export class LocalReaders {
  readonly channel: string;
  /** The owner that asks for reports; '' before it is known. */
  tracker = '' as NodeId;
  /** Reports end at this time, unless the owner asks again. */
  trackedUntil = 0;
  readonly #states: ReaderStates;
  readonly #nextVersion: () => number;
  readonly #users = new Map<string, LocalUser>();
  /** Users without a connection, and the time at which each counts as gone, earliest first. */
  readonly #leaving = new Map<string, number>();
  /** Number of anonymous readers with a connection. */
  #connectedAnonymous = 0;
  /** The same times for anonymous readers without a connection. A new anonymous reader is taken for the first of them. */
  readonly #leavingAnonymous = new Deque<number>();
  /** Version of the last report. Before the first one, a version that the owner cannot have. */
  #version: number;
  /** Versions of the last complete report, and in the last request of the owner. */
  #completeVersion = Number.POSITIVE_INFINITY;
  #namedVersion = 0;
  /** Users who have come, changed or gone since the last report. */
  readonly #changed = new Set<string>();
  #reportedAnonymous = 0;

  constructor(channel: string, states: ReaderStates, nextVersion: () => number) {
    this.channel = channel;
    this.#states = states;
    this.#nextVersion = nextVersion;
    this.#version = nextVersion();
  }

  /** Number of anonymous readers, including those that may still come back. */
  get #anonymousCount(): number {
    return this.#connectedAnonymous + this.#leavingAnonymous.length;
  }

  add(reader: ClientReader): void {
    const { user } = reader.session;
    if (user === '') {
      this.#connectedAnonymous++;
      this.#leavingAnonymous.shift();
      return;
    }
    const localUser = this.#users.get(user);
    this.#leaving.delete(user);
    if (localUser !== undefined) localUser.readers.push(reader);
    else this.#users.set(user, { readers: [reader], member: this.#states.describe(user, [reader]) });
    this.#changed.add(user);
  }

  /** The client has unsubscribed. */
  remove(reader: ClientReader): void {
    const { user } = reader.session;
    if (user === '') this.#connectedAnonymous--;
    else if (this.#removeReader(reader)) this.#delete(user);
  }

  /** The connection has ended, but the reader may come back with another one. */
  onDisconnect(reader: ClientReader, now: number): void {
    const { user } = reader.session;
    const goneAt = now + PRESENCE_TIMES.goneMs;
    if (user !== '') {
      if (this.#removeReader(reader)) this.#leaving.set(user, goneAt);
      return;
    }
    this.#connectedAnonymous--;
    this.#leavingAnonymous.push(goneAt);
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

  /** The client has changed its state. */
  update({ session: { user } }: ClientReader): void {
    if (this.#users.has(user)) this.#changed.add(user);
  }

  /** Sends the changes since the last report. Returns true if it must be called again later. */
  report(now: number, send: Send): boolean {
    this.#removeExpired(now);
    const users: PresentUser[] = [];
    const left: string[] = [];
    for (const user of this.#changed) {
      const localUser = this.#users.get(user);
      if (localUser === undefined) left.push(user);
      else users.push(this.#refresh(user, localUser));
    }
    this.#changed.clear();
    if (users.length > 0 || left.length > 0 || this.#anonymousCount !== this.#reportedAnonymous)
      this.#sendChanges(users, left, send);
    return this.#leaving.size > 0 || this.#leavingAnonymous.length > 0;
  }

  /** `version`: of the last report that the owner has. If it lacks later ones, sends a complete new one. */
  syncOwner(version: number, send: Send): void {
    // the later reports may be on their way. If they are lost, the owner names the same version again
    const mayHaveCrossed =
      version >= this.#completeVersion && version < this.#version && version !== this.#namedVersion;
    this.#namedVersion = version;
    if (version === this.#version || mayHaveCrossed) return;
    const { channel } = this;
    for (const user of this.#changed) if (this.#users.has(user)) this.#refresh(user, this.#users.get(user)!);
    const all = Array.from(this.#users.values(), ({ member }) => member);
    this.#changed.clear();
    this.#version = this.#nextVersion();
    this.#completeVersion = this.#version;
    this.#reportedAnonymous = this.#anonymousCount;
    const users = all.slice(0, LIMITS.presenceReportUsers);
    send(this.tracker, { type: 'readers', channel, version: this.#version, users, anonymous: this.#anonymousCount });
    const rest = all.slice(LIMITS.presenceReportUsers);
    if (rest.length > 0) this.#sendChanges(rest, [], send);
  }

  #sendChanges(users: readonly PresentUser[], left: readonly string[], send: Send): void {
    const { channel } = this;
    this.#reportedAnonymous = this.#anonymousCount;
    const max = LIMITS.presenceReportUsers;
    // at least one message, because only the number of anonymous readers may have changed
    for (let i = 0; i === 0 || i < users.length || i < left.length; i += max) {
      const after = this.#version;
      this.#version = this.#nextVersion();
      const changes = { users: users.slice(i, i + max), left: left.slice(i, i + max), anonymous: this.#anonymousCount };
      send(this.tracker, { type: 'readers-changed', channel, after, version: this.#version, ...changes });
    }
  }

  #refresh(user: string, localUser: LocalUser): PresentUser {
    // a user who may come back keeps the last state
    if (localUser.readers.length > 0) localUser.member = this.#states.describe(user, localUser.readers);
    return localUser.member;
  }

  #removeExpired(now: number): void {
    for (const [user, goneAt] of this.#leaving) {
      if (now < goneAt) break;
      this.#leaving.delete(user);
      this.#delete(user);
    }
    while (this.#leavingAnonymous.length > 0 && this.#leavingAnonymous.peek()! <= now) this.#leavingAnonymous.shift();
  }

  #delete(user: string): void {
    this.#users.delete(user);
    this.#changed.add(user);
  }
}
