/**
 * Messages between nodes about patterns and groups, with the numbers 160 to 179. A request has a number `req`, which its answer
 * repeats. Any request may be answered with a refusal. `iteration` is the digest of the sender's table: a node with another table refuses.
 * A stream reads the chosen channels from all their owners. A place is a (stamp, rank) in the order of its items.
 */

import { ERRORS, type ErrorCode } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { bool, bytes, list, text, uint } from './fields.js';
import {
  codecOf,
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
import { NOTE_NAME_BYTES_MAX, type Note } from './push.js';

export const PATTERNS_FROM = 160;

/** The channels to read. `names` has one pattern or, with `isLiteral`, the names of the channels. */
export interface ChannelChoice {
  readonly names: readonly string[];
  readonly isLiteral: boolean;
  /** One more channel to read, by its name. */
  readonly also?: string | undefined;
}

const channel = textUpTo(LIMITS.channelBytesMax);
const shortText = textUpTo(64);
const place = record({ stamp: uint, rank: uint });
const choice = record({ names: listOf(channel, LIMITS.groupChannelsMax), isLiteral: bool, also: optional(channel) });
const tableRequest = { req: uint, iteration: shortText };
const groupRequest = { req: uint, group: textUpTo(LIMITS.groupNameBytesMax) };
const indexes = listOf(uint, LIMITS.patternPageMax);
const whenFull = indexIn(['drop', 'refuse'] as const);
/** A setting that is not set is null. So is the field before this one if it is absent, which would otherwise be sent as 0. */
const retries = optional(record({ attempts: nullable(uint), backoffMs: nullable(uint) }));
/** The worker's options (`WorkerTerms`). An option that is not set is '' or 0. */
const worker = record({ id: textUpTo(36), leaseMs: uint, concurrency: uint });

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
      opening: nullable(record({ choice, after: uint })),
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
  /** Asks for the number of messages after a place. */
  'pattern-count': [165, { ...tableRequest, choice, after: place }],
  'pattern-number': [166, { req: uint, count: uint }],
  /** Asks for the channels that have keys, beginning at a slot. */
  'pattern-list': [167, { ...tableRequest, choice, fromSlot: uint }],
  /** The answer to `pattern-list`: all such channels that the sender owns, up to but excluding the slot `toSlot`. */
  'pattern-names': [168, { req: uint, names: listOf(channel), toSlot: uint }],
  /** Named stamps that record late and lost entries (core/features/patterns/notes.ts). `isStarting`: see rollbacks.ts there. */
  'pattern-notes': [169, { notes: listOf(note, LIMITS.notesMax), isStarting: flag }],
  /** Wraps another of these messages, so that a third node can forward it when the direct link is broken. */
  'pattern-relay': [179, { from: nodeId, to: nodeId, message: (value: unknown) => list(value) }],

  /** Creates the group, which then reads what follows the place `after`, or the earlier stamp `since`. */
  'group-put': [
    170,
    {
      ...groupRequest,
      choice,
      leaseMs: uint,
      after: place,
      whenFull: optional(nullable(whenFull)),
      retries,
      since: optional(uint),
    },
  ],
  'group-delete': [171, groupRequest],
  /** Leases a batch. The sender chooses the `receipt`, the batch's id, so that a repeated request gets the same messages. */
  'group-next': [172, { ...groupRequest, receipt: shortText, limit: uint, waitMs: uint, worker }],
  /**
   * The lists are indexes of the receipt's messages. If `done` is null, it means all that have not failed. The lease is renewed for
   * those in `keep`. `isUndelivered`: the sender could not pass the batch on to its worker.
   */
  'group-ack': [
    173,
    {
      ...groupRequest,
      receipt: shortText,
      done: nullable(indexes),
      failed: indexes,
      keep: optional(indexes),
      isUndelivered: flag,
    },
  ],
  'group-status': [174, groupRequest],
  /** The answer to all requests about a group. `open` counts unacknowledged messages up to `upTo`, `setAside` dead letters. */
  'group-answer': [
    175,
    {
      req: uint,
      choice,
      leaseMs: uint,
      upTo: place,
      open: uint,
      leased: uint,
      setAside: uint,
      items,
      whenFull: optional(whenFull),
      /** The lease that the request is about, if it exists. `leaseMs` is then its length. */
      batch: optional(nullable(record({ receipt: shortText, attempts: indexes }))),
      retries,
    },
  ],
} as const;

export type PatternMessage = MessageOf<typeof MESSAGES>;
export type PatternMessageOf<T extends PatternMessage['type']> = Extract<PatternMessage, { type: T }>;
export const { encode: encodePattern, decode: decodePattern } = codecOf(MESSAGES);

function errorCode(value: unknown): ErrorCode {
  const code = text(value, 64);
  return Object.hasOwn(ERRORS, code) ? (code as ErrorCode) : 'internal';
}
