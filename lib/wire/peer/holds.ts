/** The messages (numbers 200 to 209) with which nodes tell each other which groups of workers exist. */

import { LIMITS } from '../../base/limits.js';
import { bool, raisable, uint } from './fields.js';
import {
  codecOf,
  indexIn,
  listOf,
  type MessageOf,
  nullable,
  optional,
  record,
  textUpTo,
  type ValueOf,
} from './layouts.js';

export const HOLDS_FROM = 200;

const group = textUpTo(LIMITS.groupNameBytesMax);
const channel = textUpTo(LIMITS.channelBytesMax);

/** Null if it was never set. Each setting has its own version, so that a change of one cannot undo that of another. */
const setting = nullable(record({ value: uint, version: raisable }));
/** `drops` is 1 for `whenFull: 'drop'`. */
const SETTINGS = record({ leaseMs: setting, drops: setting, attempts: setting, backoffMs: setting, delayMs: setting });
export type StoredSettings = ValueOf<typeof SETTINGS>;

/** What a group of 1.0.0 had not finished when it was migrated. It had finished all else up to the place (`stamp`, `rank`). */
const INHERITANCE = record({
  stamp: uint,
  rank: uint,
  /** It is owed everything in these slots and channels from the given stamp on. */
  slots: listOf(record({ slot: uint, from: uint })),
  channels: listOf(record({ name: channel, from: uint })),
  /** `dueAt` is the cluster's time. */
  jobs: listOf(record({ slot: uint, stamp: uint, tries: uint, dueAt: uint })),
});
export type Inheritance = ValueOf<typeof INHERITANCE>;

const DETAILS = record({
  /** The stamp of the group's last deletion. Whatever has no higher version belongs to the deleted group. */
  deletedAt: raisable,
  settings: SETTINGS,
  /** How many dead letters the group has had. */
  deadLetters: uint,
  /** A worker has acknowledged the gap for the cluster's losses up to this stamp. */
  reportedUpTo: raisable,
  /** The ledger that 1.0.0 kept for this name was migrated, and must not be migrated again. */
  isMigrated: bool,
  inheritance: nullable(INHERITANCE),
});
export type HoldDetails = ValueOf<typeof DETAILS>;

/**
 * A group as every node, journal and backup has it: what it reads, since when, and its settings. 1.0.0 reads the fields
 * before `details`, so that its nodes keep the group's jobs too.
 */
export type Hold = ValueOf<typeof HOLD>;
export const HOLD = record({
  group,
  /** The stamp of the group's creation or deletion. 1.0.0 raises it with each change. */
  version: raisable,
  /** Only 1.0.0 writes `drop` and `abandoned`. */
  mode: indexIn(['drop', 'refuse', 'abandoned', 'deleted'] as const),
  choice: record({ names: listOf(channel, LIMITS.groupChannelsMax), isLiteral: bool }),
  /** The group is owed no entry before this stamp. */
  from: uint,
  /** Only 1.0.0 writes it: the slots in which the group needs older entries too, the oldest first. */
  earlier: listOf(record({ slot: uint, from: uint }), 256),
  /** Only 1.0.0 raises it: a node may have forgotten a channel with jobs up to this stamp. */
  lostUpTo: uint,
  /** Absent if 1.0.0 has written the hold. The group then waits for its migration. */
  details: optional(DETAILS),
});

const MESSAGES = {
  /** 1.0.0 may send a `req` above 0, and then waits for `hold-stored`. */
  hold: [200, { req: uint, hold: HOLD }],
  'hold-stored': [201, { req: uint }],
  /** All groups that refuse publishes when they are full, and for whose messages the sender has no more room. */
  'holds-full': [202, { groups: listOf(group) }],
} as const;

export type HoldMessage = MessageOf<typeof MESSAGES>;
export const { encode: encodeHolds, decode: decodeHolds } = codecOf(MESSAGES);
