/**
 * Messages between nodes about patterns and groups, with the numbers 160 to 199. A request has a number `req`, which its answer
 * repeats. Any request may be answered with a refusal. `iteration` is the digest of the sender's table: a node with another table refuses.
 * A stream reads the chosen channels from all their owners. A place is a (stamp, rank) in the order of its items.
 */

import { ERRORS, type ErrorCode } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { bool, bytes, list, text, uint } from './fields.js';
import { HOLD } from './holds.js';
import {
  codecOf,
  type EncodedMessage,
  type Field,
  flag,
  indexIn,
  listOf,
  type MessageOf,
  nullable,
  optional,
  record,
  textUpTo,
  type ValueOf,
} from './layouts.js';
import { nodeId } from './membership.js';
import { type PatternItem, packItems, unpackItems } from './pattern-items.js';
import { CALL_ID_BYTES_MAX, RECEIPT_BYTES_MAX } from './progress.js';
import { NOTE_NAME_BYTES_MAX, type Note } from './push.js';

export const PATTERNS_FROM = 160;

/** The channels to read. `names` has one pattern or, with `isLiteral`, the names of the channels. */
export interface ChannelChoice {
  readonly names: readonly string[];
  readonly isLiteral: boolean;
}

const channel = textUpTo(LIMITS.channelBytesMax);
const shortText = textUpTo(64);
const place = record({ stamp: uint, rank: uint });
const choiceFields = { names: listOf(channel, LIMITS.groupChannelsMax), isLiteral: bool };
const choice = record(choiceFields);
const tableRequest = { req: uint, iteration: shortText };
const group = textUpTo(LIMITS.groupNameBytesMax);
const groupRequest = { ...tableRequest, group };
const receipt = textUpTo(RECEIPT_BYTES_MAX);
const callId = textUpTo(CALL_ID_BYTES_MAX);

/**
 * The work that an owner could hand out now. `channels` counts the channels with such work, up to the size of a batch,
 * and the first of them has been due `since` that stamp. A *suspect* is a job that may crash its worker.
 */
const offer = record({ channels: uint, since: uint, hasSuspects: bool });
export type WorkOffer = ValueOf<typeof offer>;

/** What a worker says of a job. */
export const REPORTS = ['done', 'failed', 'returned', 'kept'] as const;
export type JobReport = (typeof REPORTS)[number];

/**
 * An entry that arrived late. `own` is its original place, and `place` is a later one for readers that had already
 * passed `own`. `knownAt` is the stamp at which the entry arrived.
 */
const latePlace = record({ own: place, place, knownAt: uint });
export type LatePlace = ValueOf<typeof latePlace>;

const items: Field<readonly PatternItem[]> = { read: (value) => unpackItems(bytes(value)), write: packItems };

const note: Field<Note> = {
  read(value) {
    const [name, stamp] = list(value, 2);
    return [text(name, NOTE_NAME_BYTES_MAX), uint(stamp)];
  },
  write: (note) => note,
};

/** The numbers of the requests with which 1.0.0 runs its groups. Their answers had the numbers 166 and 175. */
const OLD_GROUP_REQUESTS: readonly unknown[] = [165, 170, 171, 172, 173, 174];

const MESSAGES = {
  'pattern-refusal': [160, { req: uint, code: errorCode, message: textUpTo(1_000) }],
  /**
   * Asks for up to about `limit` more items of a stream. The first request has `opening`, whose `after` is 0 for `now`. The receiver
   * should give new entries only stamps after `closeAt`, so that the `upTo` of its page can reach that stamp.
   */
  'pattern-pull': [
    161,
    {
      ...tableRequest,
      stream: uint,
      /** A node of 1.0.0 sets `retryChannel` if it reads for a group. */
      opening: nullable(record({ choice: record({ ...choiceFields, retryChannel: optional(channel) }), after: uint })),
      closeAt: uint,
      limit: uint,
      /**
       * An `opening` after the first round rewinds the named stream instead of replacing it. A rewind never goes back
       * before `mergedUpTo`.
       */
      progress: record({ name: shortText, round: uint, mergedUpTo: uint }),
    },
  ],
  'pattern-page': [
    162,
    {
      req: uint,
      /** The sender has now sent all its items up to this stamp. */
      upTo: uint,
      hasMore: bool,
      /** Gaps up to this stamp may still follow, for entries that this page has passed. */
      gapsUpTo: uint,
      /** Readers before this stamp get a gap for all channels. */
      missedUpTo: uint,
      items,
      /** Deletions that are sent ahead of their place in the order. A gap stands for a clearing. */
      deletions: items,
      /** Always empty. 1.0.0 requires a list in this place. */
      unused: listOf(place),
      /** Entries that arrived late. Any that is reported later has a `knownAt` above `closedUpTo`. */
      late: record({ closedUpTo: uint, places: listOf(latePlace) }),
    },
  ],
  /** The stream has a new item. */
  'pattern-wake': [163, { stream: uint }],
  'pattern-close': [164, { stream: uint }],
  /** Asks for the channels that have keys, beginning at a slot, and for about `bytes` of their states. 1.0.0 knows no `bytes`. */
  'pattern-list': [167, { ...tableRequest, choice, fromSlot: uint, bytes: optional(uint) }],
  /**
   * The answer to `pattern-list`: all such channels that the sender owns, up to but excluding the slot `toSlot`. Each is
   * either in `values`, with its whole state, or in `names`, and must then be read by itself.
   */
  'pattern-names': [168, { req: uint, names: listOf(channel), toSlot: uint, values: optional(items) }],
  /** Named stamps that record late and lost entries (core/features/patterns/notes.ts). `isStarting`: see rollbacks.ts there. */
  'pattern-notes': [169, { notes: listOf(note, LIMITS.notesMax), isStarting: flag }],
  /** Wraps another of these messages, so that a third node can forward it when the direct link is broken. */
  'pattern-relay': [179, { from: nodeId, to: nodeId, message: (value: unknown) => list(value) }],

  /** Stands for all of `OLD_GROUP_REQUESTS`, which are refused. */
  'old-group-request': [170, { req: uint }],
  /** Stores the hold, if there is one. All holds that the receiver knows reach the sender before the answer does. */
  'group-hold': [180, { ...tableRequest, hold: nullable(HOLD) }],
  /** No entry of the sender has a higher stamp. */
  'group-held': [181, { req: uint, stamp: uint }],
  /** Asks for an offer, and for the jobs that are leased to a call with this `id`, unless that is ''. */
  'group-ask': [182, { ...groupRequest, id: callId }],
  /**
   * Leases up to `limit` jobs of up to `channels` channels, or else a single suspect. The batch already has `count` jobs
   * from other owners.
   */
  'group-take': [
    183,
    {
      ...groupRequest,
      terms: record({ receipt, id: callId, durationMs: uint, isRenewable: bool }),
      count: uint,
      limit: uint,
      channels: uint,
      wantsSuspect: bool,
    },
  ],
  /** The answer to both. The rank of an item is its slot. `numbers` and `attempts` have one element for each job. */
  'group-jobs': [
    184,
    {
      req: uint,
      offer,
      isSuspectLeased: bool,
      receipt,
      durationMs: uint,
      gaps: items,
      jobs: items,
      numbers: listOf(uint),
      attempts: listOf(uint),
      /** No other owner may add to the batch. */
      isComplete: bool,
    },
  ],
  /** The sender's last offer had no work, and now there is some. */
  'group-wake': [185, { group, offer }],
  /** A worker's reports. A slot's gap has the number 0. The lease of the jobs that are kept starts again. */
  'group-settle': [
    186,
    {
      req: uint,
      group,
      receipt,
      reports: listOf(record({ slot: uint, number: uint, report: indexIn(REPORTS) })),
    },
  ],
  /** Releases the jobs of a batch that follow the first `count`, because no worker has got them. */
  'group-return': [187, { ...groupRequest, receipt, count: uint }],
  /** The answer to both. `durationMs` is 0 unless jobs stay leased. */
  'group-settled': [188, { req: uint, durationMs: uint, hasExpired: bool }],
  'group-count': [189, groupRequest],
  'group-counted': [190, { req: uint, lag: uint, leased: uint, ready: uint, deadLetters: uint, delayed: uint }],
} as const;

export type PatternMessage = MessageOf<typeof MESSAGES>;
export type PatternMessageOf<T extends PatternMessage['type']> = Extract<PatternMessage, { type: T }>;
const { encode, decode } = codecOf(MESSAGES);
export const encodePattern = encode;

export function decodePattern(message: EncodedMessage): PatternMessage {
  return decode(OLD_GROUP_REQUESTS.includes(message[0]) ? [MESSAGES['old-group-request'][0], message[1]] : message);
}

function errorCode(value: unknown): ErrorCode {
  const code = text(value, 64);
  return Object.hasOwn(ERRORS, code) ? (code as ErrorCode) : 'internal';
}
