/** One channel as the app should see it. Turns the lists and changes of its roster (user list) into events. */

import type { Slot } from '../../../wire/ids.js';
import type { PresentMember, ServerMessage } from '../../../wire/messages.js';
import { OCCUPANCY } from '../../../wire/peer/presence.js';
import type { RosterReader } from './member-list.js';
import type { EventMember, PresenceEvent } from './types.js';

export interface ChannelListener {
  beforeChange(channel: ObservedChannel): void;
  /** A user has joined or left; with `OCCUPANCY`, the first or last reader has. If `isInFirstList`, the join may be long past. */
  onChange(channel: ObservedChannel, member: EventMember, isInFirstList: boolean): void;
}

export class ObservedChannel implements RosterReader {
  readonly channel: string;
  readonly slot: Slot;
  /** A roster view sends to the `session` of each reader. This reader is its own session. */
  readonly session = this;
  /** While another node owns the channel, this node keeps its list until this time. Each `follow` from the owner extends the time. */
  followedUntil = 0;
  /** Since when the channel has had no readers and nothing that the app has yet to learn; null while it may be needed. */
  unneededSince: number | null = null;
  readonly #listener: ChannelListener;
  readonly #members = new Map<string, EventMember>();
  #isOccupied = false;
  /** The channel has too many users to list, so `#members` stays as it was. */
  isUnlisted = false;
  #bestListSoFar: 'none' | 'incomplete' | 'complete' = 'none';
  /** The users in the first list were there before the app asked for events. */
  readonly #beginsSilently: boolean;

  constructor(channel: string, slot: Slot, beginsSilently: boolean, listener: ChannelListener) {
    this.channel = channel;
    this.slot = slot;
    this.#beginsSilently = beginsSilently;
    this.#listener = listener;
  }

  get isObserver(): boolean {
    return true;
  }

  get isEmpty(): boolean {
    return !this.#isOccupied;
  }

  /** Without a complete list, a user who is not listed may still be there. */
  get hasCompleteList(): boolean {
    return this.#bestListSoFar === 'complete' && !this.isUnlisted;
  }

  get users(): Iterable<string> {
    return this.#members.keys();
  }

  has(user: string): boolean {
    return this.#members.has(user);
  }

  /** What events can be about: the users, and `OCCUPANCY` if there is any reader. */
  get subjects(): string[] {
    return [...(this.#isOccupied ? [OCCUPANCY] : []), ...this.#members.keys()];
  }

  /** The event that gives the subject's current state; null if such subjects have no events. */
  eventAbout(lastSeen: EventMember): PresenceEvent | null {
    const { channel } = this;
    if (lastSeen.user === OCCUPANCY) {
      // for `@user`, `connect` and `disconnect` replace `occupied` and `vacated`
      return channel.startsWith('@') ? null : { type: this.#isOccupied ? 'occupied' : 'vacated', channel };
    }
    const present = this.#members.get(lastSeen.user);
    const member = present ?? lastSeen;
    // all clients of a user read the channel `@user`, so a join there means that the user has connected
    if (channel !== `@${member.user}`) return { type: present ? 'join' : 'leave', channel, ...member };
    const { user, info } = member;
    return { type: present ? 'connect' : 'disconnect', user, ...(info === undefined ? {} : { info }) };
  }

  send(m: ServerMessage): void {
    if (m.type === 'members') {
      this.isUnlisted = m.members === null;
      const present = new Set(m.members?.map(({ user }) => user));
      const namesAll = m.complete && m.members !== null;
      const left = namesAll ? [...this.#members.keys()].filter((user) => !present.has(user)) : [];
      this.#apply(m.members ?? [], left, m.count + m.anonymous);
      if (this.#bestListSoFar !== 'complete') this.#bestListSoFar = m.complete ? 'complete' : 'incomplete';
    } else if (m.type === 'members-changed') {
      this.#apply([...m.joined, ...m.updated], m.left, m.count + m.anonymous);
    }
  }

  #apply(present: readonly PresentMember[], left: readonly string[], readerCount: number): void {
    this.#listener.beforeChange(this);
    const wasOccupied = this.#isOccupied;
    this.#isOccupied = readerCount > 0;
    if (this.#isOccupied && !wasOccupied) this.#notify({ user: OCCUPANCY });
    for (const { states: _, ...member } of present) {
      const isNew = !this.#members.has(member.user);
      this.#members.set(member.user, member);
      if (isNew) this.#notify(member);
    }
    for (const user of left) {
      const member = this.#members.get(user);
      this.#members.delete(user);
      if (member !== undefined) this.#notify(member);
    }
    if (!this.#isOccupied && wasOccupied) this.#notify({ user: OCCUPANCY });
  }

  #notify(member: EventMember): void {
    const isInFirstList = this.#bestListSoFar === 'none';
    if (!(isInFirstList && this.#beginsSilently)) this.#listener.onChange(this, member, isInFirstList);
  }
}
