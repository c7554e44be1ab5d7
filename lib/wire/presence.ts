/**
 * Messages between nodes about who reads a channel, with the numbers 100 to 119 (append only, never reuse one). In a frame each
 * message is an array [number, …fields]. The readers' nodes report to the owner of the channel (`readers`, `readers-changed`).
 * The owner merges the reports and sends the result to the nodes whose clients want to see it (`roster`, `roster-changed`).
 */
import { MalformedFrame } from './errors.js';
import { fail, list, text, uint } from './fields.js';
import { isData } from './json.js';
import { LIMITS } from './limits.js';
import type { EncodedMessage } from './routing.js';

/** Numbers from here on belong to this family. */
export const PRESENCE_FROM = 100;

/** A user who reads a channel, over one or more connections. */
export interface PresentUser {
  readonly user: string;
  /** The application's `info` about the user, as JSON; '' if there is none. */
  readonly info: string;
  /** The `state` that the user's client has set for this channel, as JSON; '' if there is none. */
  readonly state: string;
  /** When `state` was set, in milliseconds since 1970. If several clients of a user set a state, the latest counts. */
  readonly stateAt: number;
}

/** The subject of the events `occupied` and `vacated`. The subject of any other event is its user. */
export const OCCUPANCY = '';

export interface ChannelSubjects {
  readonly channel: string;
  readonly subjects: readonly string[];
}

export interface WatchedChannel {
  readonly channel: string;
  /** Version of the roster that the sender has; '' if it has none. */
  readonly version: string;
}

export interface TrackedChannel {
  readonly channel: string;
  /** Version of the report that the sender has; 0 if it has none. */
  readonly version: number;
}

export type PresenceMessage =
  /** The sender has clients that want to see who is in these channels. Repeated every few seconds. */
  | { type: 'watch'; items: readonly WatchedChannel[] }
  | { type: 'unwatch'; channel: string }
  /** The owner wants to know who reads these channels through the receiver. Repeated every few seconds. */
  | { type: 'track'; items: readonly TrackedChannel[] }
  /**
   * Everyone who reads the channel through the sender. `anonymous` counts the readers without a user. `hasMore`: the list continues
   * in `readers-changed` messages, up to the first without it. Wire version 1 ignores that field.
   */
  | {
      type: 'readers';
      channel: string;
      version: number;
      users: readonly PresentUser[];
      anonymous: number;
      hasMore?: true;
    }
  /** What changed since the report with the version `after`: new or changed users, and names of those who left. */
  | {
      type: 'readers-changed';
      channel: string;
      after: number;
      version: number;
      users: readonly PresentUser[];
      left: readonly string[];
      anonymous: number;
      hasMore?: true;
    }
  /**
   * Who is in the channel. Until it is `settled`, some nodes have not reported, so further users may be there. `users` is null
   * if there are too many to list. `count` is the number of all users.
   */
  | {
      type: 'roster';
      channel: string;
      version: string;
      settled: boolean;
      users: readonly PresentUser[] | null;
      count: number;
      anonymous: number;
    }
  /** What changed since the roster with the version `after`. */
  | {
      type: 'roster-changed';
      channel: string;
      after: string;
      version: string;
      users: readonly PresentUser[];
      left: readonly string[];
      count: number;
      anonymous: number;
    }
  /**
   * The sender owns these channels. The receiver should know who is there, because it takes over if the sender fails.
   * `unconfirmed`: all subjects in these channels whose latest event the app has not accepted.
   */
  | { type: 'follow'; channels: readonly string[]; unconfirmed?: readonly ChannelSubjects[] }
  /** The sender owned the slot while it was cut off from the receiver. It has told the app that these subjects are present. */
  | { type: 'told'; slot: number; channels: readonly (ChannelSubjects & { readonly unconfirmed: readonly string[] })[] }
  /** Asks once, without a `watch`, who reads the channel through the receiver. */
  | { type: 'readers-ask'; req: number; channel: string }
  /** `others` are the names of further users, and `unnamed` is how many more there are. */
  | {
      type: 'readers-answer';
      req: number;
      users: readonly PresentUser[];
      others: readonly string[];
      unnamed: number;
      anonymous: number;
    };

const VERSION_BYTES_MAX = 32;

export function encodePresence(m: PresenceMessage): EncodedMessage {
  switch (m.type) {
    case 'watch':
      return [100, m.items.map(({ channel, version }) => [channel, version])];
    case 'unwatch':
      return [101, m.channel];
    case 'track':
      return [102, m.items.map(({ channel, version }) => [channel, version])];
    case 'readers':
      return [103, m.channel, m.version, m.users.map(packUser), m.anonymous, ...(m.hasMore ? [true] : [])];
    case 'readers-changed':
      return [
        104,
        m.channel,
        m.after,
        m.version,
        m.users.map(packUser),
        m.left,
        m.anonymous,
        ...(m.hasMore ? [true] : []),
      ];
    case 'roster':
      return [105, m.channel, m.version, m.settled, m.users?.map(packUser) ?? null, m.count, m.anonymous];
    case 'roster-changed':
      return [106, m.channel, m.after, m.version, m.users.map(packUser), m.left, m.count, m.anonymous];
    case 'follow':
      if (!m.unconfirmed?.length) return [109, m.channels];
      return [109, m.channels, m.unconfirmed.map(({ channel, subjects }) => [channel, subjects])];
    case 'told':
      // older releases close the link at an unknown number, but ignore further fields, so for them this is an empty `follow`
      return [109, [], [], m.slot, m.channels.map((item) => [item.channel, item.subjects, item.unconfirmed])];
    case 'readers-ask':
      return [107, m.req, m.channel];
    case 'readers-answer':
      return [108, m.req, m.users.map(packUser), m.others, m.unnamed, m.anonymous];
  }
}

/** @throws MalformedFrame if the message is malformed: the link is then closed. */
export function decodePresence(e: EncodedMessage): PresenceMessage {
  switch (e[0]) {
    case 100:
      return {
        type: 'watch',
        items: list(e[1])
          .map((item) => list(item))
          .map(([c, v]) => ({ channel: channel(c), version: version(v) })),
      };
    case 101:
      return { type: 'unwatch', channel: channel(e[1]) };
    case 102:
      return {
        type: 'track',
        items: list(e[1])
          .map((item) => list(item))
          .map(([c, v]) => ({ channel: channel(c), version: uint(v) })),
      };
    case 103:
      return {
        type: 'readers',
        channel: channel(e[1]),
        version: uint(e[2]),
        users: users(e[3]),
        anonymous: uint(e[4]),
        ...(e[5] === true && { hasMore: true }),
      };
    case 104:
      return {
        type: 'readers-changed',
        channel: channel(e[1]),
        after: uint(e[2]),
        version: uint(e[3]),
        users: users(e[4]),
        left: names(e[5]),
        anonymous: uint(e[6]),
        ...(e[7] === true && { hasMore: true }),
      };
    case 105:
      return {
        type: 'roster',
        channel: channel(e[1]),
        version: version(e[2]),
        settled: e[3] === true,
        users: e[4] === null ? null : users(e[4]),
        count: uint(e[5]),
        anonymous: uint(e[6]),
      };
    case 106:
      return {
        type: 'roster-changed',
        channel: channel(e[1]),
        after: version(e[2]),
        version: version(e[3]),
        users: users(e[4]),
        left: names(e[5]),
        count: uint(e[6]),
        anonymous: uint(e[7]),
      };
    case 109:
      return e.length > 3 ? told(e) : follow(e);
    case 107:
      return { type: 'readers-ask', req: uint(e[1]), channel: channel(e[2]) };
    case 108:
      return {
        type: 'readers-answer',
        req: uint(e[1]),
        users: users(e[2]),
        others: names(e[3]),
        unnamed: uint(e[4]),
        anonymous: uint(e[5]),
      };
    default:
      throw new MalformedFrame(`unknown presence message ${String(e[0])}`);
  }
}

function follow(e: EncodedMessage): PresenceMessage {
  const channels = list(e[1]).map(channel);
  if (e.length < 3) return { type: 'follow', channels };
  return { type: 'follow', channels, unconfirmed: list(e[2]).map((item) => channelSubjects(list(item))) };
}

function told(e: EncodedMessage): PresenceMessage {
  const items = list(e[4]).map((item) => list(item));
  const channels = items.map((item) => ({ ...channelSubjects(item), unconfirmed: subjects(item[2]) }));
  return { type: 'told', slot: uint(e[3]), channels };
}

function channelSubjects(item: readonly unknown[]): ChannelSubjects {
  return { channel: channel(item[0]), subjects: subjects(item[1]) };
}

function subjects(value: unknown): string[] {
  return list(value).map((subject) => (subject === OCCUPANCY ? OCCUPANCY : name(subject)));
}

function packUser({ user, info, state, stateAt }: PresentUser): readonly unknown[] {
  return [user, info, state, stateAt];
}

function users(value: unknown): PresentUser[] {
  return list(value).map((item) => {
    const [user, info, state, stateAt] = list(item);
    return {
      user: name(user),
      info: json(info, LIMITS.userInfoBytesMax),
      state: json(state, LIMITS.userStateBytesMax),
      stateAt: uint(stateAt),
    };
  });
}

function names(value: unknown): string[] {
  return list(value).map(name);
}

function name(value: unknown): string {
  const user = text(value, LIMITS.userBytesMax);
  return user === '' ? fail('a user without a name') : user;
}

function json(value: unknown, bytesMax: number): string {
  const json = text(value, bytesMax);
  if (json !== '' && !isData(json)) fail('not JSON');
  return json;
}

function channel(value: unknown): string {
  const channel = text(value, LIMITS.channelBytesMax);
  return channel === '' ? fail('a channel without a name') : channel;
}

function version(value: unknown): string {
  return text(value, VERSION_BYTES_MAX);
}
