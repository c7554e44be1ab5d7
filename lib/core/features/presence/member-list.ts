/**
 * One channel's members as one kind of viewer on this node sees them. The list stays when the owner changes, and is compared with
 * that of the next owner, so that its readers only get real changes.
 */

import type { PresentMember, ServerMessage } from '../../../wire/messages.js';
import type { PresenceMessage, PresentUser } from '../../../wire/peer/presence.js';
import { Audience, type FanOut } from '../../delivery/audience.js';
import { looksSame, toPresentMember } from './tabs.js';
import { NO_VERSION, type PresenceResult, type Viewer } from './types.js';

export type RosterMessage = Extract<PresenceMessage, { type: 'roster' }>;
export type RosterChanges = Extract<PresenceMessage, { type: 'roster-changed' }>;
type Members = Extract<ServerMessage, { type: 'members' }>;

/** A client that reads the channel, or the observer that reports events to the app (observer.ts). */
export interface RosterReader {
  readonly channel: string;
  readonly isObserver?: boolean;
  readonly session: { send(message: ServerMessage): void };
}

/** The message with the whole list is cached only if it has more users than this. A short one is quickly created again. */
const UNCACHED_MEMBERS_MAX = 16;

/** About the size of a member in a message, without `info` and states. */
const MEMBER_BYTES = 40;

/** The last character in the version of an incomplete list. */
const INCOMPLETE_SUFFIX = '?';

/** A reader that passes this as the version it knows gets the first list at once, even if that may lack users. */
export const ANY_LIST = INCOMPLETE_SUFFIX;

export class MemberList {
  readonly channel: string;
  /** Version of the owner's roster. */
  #version = NO_VERSION;
  readonly #versionPrefix: string;
  /** Invariant: `#audience` has the same readers. */
  readonly #listVersionByReader = new Map<RosterReader, string>();
  readonly #audience: Audience<RosterReader>;
  /** A client without any list has come, so `#firstList` has to be checked. */
  #hadNewcomer = false;
  /** null if the channel has too many users to list. */
  #users: Map<string, PresentUser> | null = new Map();
  #count = 0;
  #anonymous = 0;
  /** The owner's list is complete: all nodes with readers have reported. */
  #isSettled = false;
  /**
   * Whether the list may be a client's first one, which must not be empty just because the owner lacks reports. An unsettled list is
   * checked against a query to all nodes. This field keeps the query's result until the list has all its readers, and is then `verified`.
   */
  #firstList: 'unchecked' | 'asking' | PresenceResult | 'verified' = 'unchecked';
  /** The message for new clients, created once for all of them. */
  #listMessage: Members | null = null;

  constructor(channel: string, viewer: Viewer, fanOut: FanOut) {
    // the two lists of a roster differ, so a version of one must not pass for the other
    this.#versionPrefix = viewer === 'clients' ? 'c' : '';
    this.channel = channel;
    this.#audience = new Audience(fanOut);
  }

  get version(): string {
    return this.#version;
  }

  get isUnused(): boolean {
    return this.#listVersionByReader.size === 0;
  }

  get hasClients(): boolean {
    for (const reader of this.#listVersionByReader.keys()) if (reader.isObserver !== true) return true;
    return false;
  }

  /** Returns true, once, if clients wait for their first list and the nodes should be asked directly. */
  beginCheckIfNeeded(): boolean {
    if (this.#firstList !== 'unchecked' || this.#version === NO_VERSION || !this.#hadNewcomer) return false;
    this.#firstList = 'asking';
    return true;
  }

  onNodesAnswered(readers: PresenceResult): void {
    if (this.#firstList === 'asking') this.#firstList = readers;
    this.#checkFirstList();
  }

  #checkFirstList(): void {
    const expected = this.#firstList;
    if (typeof expected === 'string') return;
    const hasUsers =
      this.#count >= expected.count && expected.members.every(({ user }) => this.#users?.has(user) ?? true);
    if (!hasUsers || this.#anonymous < expected.anonymous) return;
    this.#firstList = 'verified';
    this.#sendList(isMissing);
  }

  add(reader: RosterReader, knownVersion: string): void {
    this.#listVersionByReader.set(reader, knownVersion);
    const mayWait = reader.isObserver !== true;
    this.#audience.add(reader, mayWait);
    this.#hadNewcomer ||= knownVersion === NO_VERSION;
    const lacksList = this.#version !== NO_VERSION && knownVersion !== this.#clientVersion;
    const mayGetList = knownVersion !== NO_VERSION || this.#firstList === 'verified';
    if (lacksList && mayGetList) this.#giveList(reader, this.#wholeList());
  }

  remove(reader: RosterReader): void {
    if (this.#listVersionByReader.delete(reader)) this.#audience.delete(reader);
  }

  onRoster({ version, settled, users, count, anonymous }: RosterMessage): void {
    const oldUsers = this.#users;
    const isFirst = this.#version === NO_VERSION;
    this.#version = version;
    this.#isSettled = settled;
    if (settled) this.#firstList = 'verified';
    if (this.#staysUnlisted) {
      this.#apply([], [], count, anonymous);
      return this.#checkFirstList();
    }
    // without two lists to compare, readers get the whole list
    if (isFirst || users === null || oldUsers === null) {
      this.#listMessage = null;
      this.#users = users && new Map(users.map((member) => [member.user, member]));
      [this.#count, this.#anonymous] = [count, anonymous];
      const current = this.#clientVersion;
      return this.#sendList((listVersion) => listVersion !== current);
    }
    const listed = new Set(users.map(({ user }) => user));
    const left = settled ? [...oldUsers.keys()].filter((user) => !listed.has(user)) : [];
    // until all nodes have reported, users who are not named may still be there
    this.#apply(users, left, count, settled ? anonymous : Math.max(anonymous, this.#anonymous));
    if (settled) this.#sendList(isIncomplete);
    else this.#checkFirstList();
  }

  /** Returns false if earlier changes are missing. */
  onChanges({ after, version, users, left, count, anonymous }: RosterChanges): boolean {
    if (after !== this.#version) return false;
    this.#version = version;
    this.#apply(users, left, count, anonymous);
    this.#checkFirstList();
    return true;
  }

  /** A room that was too large to list only seems small while its new owner waits for reports. */
  get #staysUnlisted(): boolean {
    return this.#users === null && !this.#isSettled;
  }

  /** Applies changes to the list, and sends the readers those that made a difference. */
  #apply(users: readonly PresentUser[], left: readonly string[], count: number, anonymous: number): void {
    const current = this.#users;
    const joined: PresentMember[] = [];
    const updated: PresentMember[] = [];
    for (const member of current === null ? [] : users) {
      const old = current!.get(member.user);
      if (old === undefined) joined.push(toPresentMember(member));
      else if (!looksSame(old, member)) updated.push(toPresentMember(member));
      current!.set(member.user, member);
    }
    const gone: string[] = [];
    for (const user of left) if (current?.delete(user)) gone.push(user);
    const counts = this.#staysUnlisted
      ? { count: Math.max(count, this.#count), anonymous: Math.max(anonymous, this.#anonymous) }
      : { count: current?.size ?? count, anonymous };
    const isSame = joined.length + updated.length + gone.length === 0 && counts.count === this.#count;
    this.#listMessage = null;
    if (isSame && counts.anonymous === this.#anonymous) return;
    [this.#count, this.#anonymous] = [counts.count, counts.anonymous];
    const head = { type: 'members-changed', channel: this.channel, version: this.#clientVersion } as const;
    // one object for all readers, which is encoded once
    const message: ServerMessage = { ...head, joined, updated, left: gone, ...counts };
    // A reader that is about to get a whole list gets no change before it: it would ignore a list with the version of that change.
    const getsList = this.#isSettled ? isIncomplete : isMissing;
    const bytes = bytesOf(users) + MEMBER_BYTES * gone.length;
    this.#audience.send((reader) => {
      if (!getsList(this.#listVersionByReader.get(reader)!)) reader.session.send(message);
    }, bytes);
  }

  get #clientVersion(): string {
    return this.#versionPrefix + this.#version + (this.#isSettled ? '' : INCOMPLETE_SUFFIX);
  }

  /** Sends the whole list to each reader for whose present version `matches` is true. A reader without a list waits for `#firstList`. */
  #sendList(matches: (listVersion: string) => boolean): void {
    const isVerified = this.#firstList === 'verified';
    const needsList = (listVersion: string): boolean =>
      (isVerified || listVersion !== NO_VERSION) && matches(listVersion);
    // the readers of a large audience are only checked later, in slices
    if (!this.#audience.isLarge && ![...this.#listVersionByReader.values()].some(needsList)) return;
    const list = this.#wholeList();
    const bytes = bytesOf(this.#users?.values() ?? []);
    this.#audience.send((reader) => {
      if (needsList(this.#listVersionByReader.get(reader)!)) this.#giveList(reader, list);
    }, bytes);
  }

  #giveList(reader: RosterReader, list: Members): void {
    this.#listVersionByReader.set(reader, list.version);
    reader.session.send(list);
  }

  #wholeList(): Members {
    const list = this.#listMessage ?? {
      type: 'members',
      channel: this.channel,
      version: this.#clientVersion,
      complete: this.#isSettled,
      members: this.#users && [...this.#users.values()].map(toPresentMember),
      count: this.#count,
      anonymous: this.#anonymous,
    };
    if (this.#count > UNCACHED_MEMBERS_MAX) this.#listMessage = list;
    return list;
  }
}

function isMissing(listVersion: string): boolean {
  return listVersion === NO_VERSION;
}

function isIncomplete(listVersion: string): boolean {
  return listVersion === NO_VERSION || listVersion.endsWith(INCOMPLETE_SUFFIX);
}

function bytesOf(users: Iterable<PresentUser>): number {
  let bytes = 0;
  for (const { info, state, tabs } of users) {
    bytes += MEMBER_BYTES + info.length + state.length;
    for (const tab of tabs) bytes += tab.state.length;
  }
  return bytes;
}
