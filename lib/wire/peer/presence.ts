/**
 * Messages between nodes about who reads a channel, with the numbers 100 to 119. The readers' nodes report to the owner of the channel
 * (`readers`, `readers-changed`). The owner merges the reports into the roster, the list of all the channel's users, and
 * sends it to the nodes whose clients want to see it (`roster`, `roster-changed`).
 */

import { LIMITS } from '../../base/limits.js';
import { TAB_CHARS_MAX } from '../client/presence-request.js';
import { isData } from '../json.js';
import { bool, fail, text, uint } from './fields.js';
import {
  codecOf,
  type EncodedMessage,
  flag,
  listOf,
  type MessageOf,
  nullable,
  optional,
  type PackedField,
  record,
  textUpTo,
  type ValueOf,
} from './layouts.js';

export const PRESENCE_FROM = 100;

/** One client of a user, with its own `state` and `stateAt`. It keeps its `id` across connections, so two nodes may report it. */
export type PresentTab = ValueOf<typeof presentTab>;
const presentTab = record({ id: textUpTo(TAB_CHARS_MAX), state: jsonUpTo(LIMITS.userStateBytesMax), stateAt: uint });

/** Most users only read, so they share this list. */
export const NO_TABS: readonly PresentTab[] = [];
const tabList = listOf(presentTab, LIMITS.presenceStatesMax);
const tabs: PackedField<readonly PresentTab[]> = {
  read(value, earlier) {
    // a node of 1.0.0 sends only the user's latest state
    const read = tabList.read(value === undefined ? [['', earlier?.['state'], earlier?.['stateAt']]] : value);
    return read.length > 0 ? read : NO_TABS;
  },
  write: tabList.write,
};

/** A user who reads a channel, over one or more connections. */
export type PresentUser = ValueOf<typeof presentUser>;
const presentUser = record({
  user: name,
  /** The application's `info` about the user, as JSON; '' if there is none. */
  info: jsonUpTo(LIMITS.userInfoBytesMax),
  /** The `state` that the user's client has set for this channel, as JSON; '' if there is none. */
  state: jsonUpTo(LIMITS.userStateBytesMax),
  /** When `state` was set, in milliseconds since 1970. If several clients of a user set a state, the latest counts. */
  stateAt: uint,
  /** The user's clients that use presence in this channel. */
  tabs,
  /** None of the user's connections uses presence in this channel, so only the app sees the user. */
  onlyReads: flag,
});

/** A subject is what an event for the app is about: a user or, for `occupied` and `vacated`, this value for the channel. */
export const OCCUPANCY = '';

const rosterVersion = textUpTo(32);
/** `version` is that of the roster that the sender has; '' if it has none. */
export type WatchedChannel = ValueOf<typeof watched>;
const watched = record({ channel, version: rosterVersion });
/** `version` is that of the report that the sender has; 0 if it has none. */
export type TrackedChannel = ValueOf<typeof tracked>;
const tracked = record({ channel, version: uint });

const names = listOf(name);
const users = listOf(presentUser);
const subjects = listOf((subject) => (subject === OCCUPANCY ? OCCUPANCY : name(subject)));

/** The part of a roster, or of its changes, that clients see: the readers that use presence. */
const rosterForClients = record({ users: nullable(users), count: uint, anonymous: uint });
const changesForClients = record({ users, left: names, count: uint, anonymous: uint });

const REPORT_END = {
  anonymous: uint,
  hasMore: optional(bool),
  /** How many of the anonymous readers do not use presence. A message that has this field must also have `hasMore`. */
  onlyReading: optional(uint),
};

const FOLLOW = 109;

const MESSAGES = {
  /** The sender has clients that want to see who is in these channels. Repeated every few seconds. */
  watch: [100, { items: listOf(watched) }],
  unwatch: [101, { channel }],
  /** The owner wants to know who reads these channels through the receiver. Repeated every few seconds. */
  track: [102, { items: listOf(tracked) }],
  /**
   * Everyone who reads the channel through the sender. `anonymous` counts the readers without a user. `hasMore`: the list continues
   * in `readers-changed` messages, up to the first without `hasMore`.
   */
  readers: [103, { channel, version: uint, users, ...REPORT_END }],
  /** What changed since the report with the version `after`: new or changed users, and names of those who left. */
  'readers-changed': [104, { channel, after: uint, version: uint, users, left: names, ...REPORT_END }],
  /**
   * Who is in the channel. Until it is `settled`, some nodes have not reported, so further users may be there. `users` is null
   * if there are too many to list. `count` is the number of all users. `forClients` is left out if clients see the same.
   */
  roster: [
    105,
    {
      channel,
      version: rosterVersion,
      settled: bool,
      users: nullable(users),
      count: uint,
      anonymous: uint,
      forClients: optional(rosterForClients),
    },
  ],
  /** What changed since the roster with the version `after`. */
  'roster-changed': [
    106,
    {
      channel,
      after: rosterVersion,
      version: rosterVersion,
      users,
      left: names,
      count: uint,
      anonymous: uint,
      forClients: optional(changesForClients),
    },
  ],
  /** Asks once, without a `watch`, who reads the channel through the receiver. `isForClients`: only those that use presence. */
  'readers-ask': [107, { req: uint, channel, isForClients: flag }],
  /** `others` are the names of further users, and `unnamed` is how many more there are. */
  'readers-answer': [108, { req: uint, users, others: names, unnamed: uint, anonymous: uint }],
  /**
   * The sender owns these channels. The receiver should know who is there, because it takes over if the sender fails.
   * `unconfirmed`: all subjects in these channels whose latest event the app has not accepted.
   */
  follow: [FOLLOW, { channels: listOf(channel), unconfirmed: optional(listOf(record({ channel, subjects }))) }],
} as const;

/**
 * The sender owned the slot while it was cut off from the receiver. It has reported to the app that these subjects are present. This message is
 * sent after the fields of an empty `follow`, which is where 1.0.0 expects it.
 */
const APP_STATE = {
  'app-state': [FOLLOW, { slot: uint, channels: listOf(record({ channel, subjects, unconfirmed: subjects })) }],
} as const;

export type PresenceMessage = MessageOf<typeof MESSAGES> | MessageOf<typeof APP_STATE>;
const [codec, appStateCodec] = [codecOf(MESSAGES), codecOf(APP_STATE)];
const EMPTY_FOLLOW = [FOLLOW, [], []];

export function encodePresence(message: PresenceMessage): EncodedMessage {
  if (message.type !== 'app-state') return codec.encode(message);
  return [...EMPTY_FOLLOW, ...appStateCodec.encode(message).slice(1)];
}

/** @throws MalformedFrame if the message is malformed: the link is then closed. */
export function decodePresence(encoded: EncodedMessage): PresenceMessage {
  const isAppState = encoded[0] === FOLLOW && encoded.length > EMPTY_FOLLOW.length;
  return isAppState ? appStateCodec.decode([FOLLOW, ...encoded.slice(EMPTY_FOLLOW.length)]) : codec.decode(encoded);
}

function name(value: unknown): string {
  const user = text(value, LIMITS.userBytesMax);
  return user === '' ? fail('a user without a name') : user;
}

function jsonUpTo(bytesMax: number): (value: unknown) => string {
  return (value) => {
    const json = text(value, bytesMax);
    return json === '' || isData(json) ? json : fail('not JSON');
  };
}

function channel(value: unknown): string {
  const channel = text(value, LIMITS.channelBytesMax);
  return channel === '' ? fail('a channel without a name') : channel;
}
