/**
 * Messages between nodes that forward publishes, stream entries to readers, and spread load, with the numbers 40 to 79. Numbers
 * that are skipped below must not be used again.
 */

import { LIMITS } from '../../base/limits.js';
import { bufferOver, isPosition } from '../bytes.js';
import type { Entry } from '../entry/entry.js';
import { viewOf } from '../entry/entry-head.js';
import { readDelivered } from '../entry/entry-reader.js';
import type { GapReason } from '../messages.js';
import { parseState } from '../position/after.js';
import { bool, bytes, fail, list, text, uint } from './fields.js';
import {
  codecOf,
  type EncodedMessage,
  type Field,
  flag,
  listOf,
  type MessageOf,
  nullable,
  optional,
  record,
  textUpTo,
} from './layouts.js';
import { type LoadReport, packReport, unpackReport } from './load-report.js';
import { nodeId } from './membership.js';

export type { EncodedMessage };

export const ROUTING_FROM = 40;

export const GAP_REASONS: readonly GapReason[] = ['size', 'age', 'overflow', 'unknown', 'lost', 'reset'];

const channel = textUpTo(LIMITS.channelBytesMax);
const iteration = textUpTo(16);
/** The node that asks for a stream chooses a new `streamId` each time. */
const stream = { channel, streamId: uint };

/** Each entry is sent as its bytes, followed by `others`: the part of the reader's position that is about other logs. */
const entries: Field<readonly Entry[]> = {
  read(value, earlier) {
    const packed = list(value);
    const entries: Entry[] = [];
    for (let i = 0; i < packed.length; i += 2)
      entries.push(readDelivered(bufferOver(bytes(packed[i])), earlier!['channel'] as string, position(packed[i + 1])));
    return entries;
  },
  write(entries) {
    const packed: unknown[] = [];
    for (const entry of entries) packed.push(viewOf(entry), entry.others);
    return packed;
  },
};

const report: Field<LoadReport> = { isRest: true, read: (rest) => unpackReport(list(rest)), write: packReport };

/**
 * The last `sentAt` that the sender got from the receiver, and how long ago (`heldMs`), for the round-trip time. `beganAt` is the time at
 * which the cluster began with an empty history, as far as the sender knows. For `isConfirmed`, see core/cluster/clock.ts. Nodes
 * of 1.0.0 neither send nor read it.
 */
const echo: Field<{ sentAt: number; heldMs: number; beganAt: number; isConfirmed?: boolean } | null> = {
  isRest: true,
  read(rest) {
    const [sentAt, heldMs, beganAt, isConfirmed] = list(rest);
    if (sentAt === undefined) return null;
    const times = { sentAt: uint(sentAt), heldMs: uint(heldMs), beganAt: uint(beganAt) };
    return isConfirmed === undefined ? times : { ...times, isConfirmed: bool(isConfirmed) };
  },
  write: (echo) => (echo === null ? [] : [echo.sentAt, echo.heldMs, echo.beganAt, echo.isConfirmed]),
};

const MESSAGES = {
  /** Publishes on their way to the owners of their channels, see forwards.ts. */
  forwards: [57, { bytes: buffer }],
  /** The answers to forwarded publishes, see answers.ts. */
  answers: [56, { bytes: buffer }],
  /** The sender has readers of the channel and asks for its entries after a position or `now`. */
  interest: [43, { ...stream, after: position }],
  'interest-drop': [44, stream],
  /** Renews all interests together. The owner answers `feed-end` for those it does not know. */
  'interest-renew': [45, { items: listOf(record(stream)) }],
  /**
   * The answer to `interest`, before the entries. `recovered`: no entries after the requested position are missing. `hasEnded`:
   * nothing follows `position`, because the channel has ended.
   */
  'feed-start': [46, { ...stream, position, recovered: bool, hasEnded: flag }],
  /** `at`: the number of entries sent before under this `streamId`. A receiver that has fewer has missed some. */
  'feed-entries': [58, { ...stream, at: uint, entries }],
  'feed-gap': [48, { ...stream, reason, position }],
  /** Readers now have everything up to this position, although no message was sent, for example because it was a duplicate. */
  'feed-position': [49, { ...stream, position }],
  /** The sender does not own the channel, or cannot read it yet, so ask again. */
  'feed-end': [50, stream],
  /**
   * `after` as in after.ts, or '' for the latest messages. `now` means `waitedMs` ago, and `start` no earlier than that.
   * `isEdited` asks for messages with their edits applied.
   * `isContinued`, only with `isEdited`: the sender holds the first part of an answer in memory, and this read is for the rest.
   */
  read: [
    51,
    {
      req: uint,
      channel,
      after: positionOrState,
      limit: uint,
      waitedMs: optional(uint),
      isEdited: flag,
      isContinued: flag,
    },
  ],
  /** A `ReadResult` (core/delivery/history). If `owner` is false, the sender cannot answer for the channel now, so ask again. */
  'read-answer': [
    59,
    {
      req: uint,
      channel,
      owner: bool,
      gap: nullable(record({ reason, position })),
      entries,
      position,
      complete: bool,
      isSearching: bool,
    },
  ],
  /** Asks for a `receipt` once the receiver has taken all earlier answers. `hasWaiting`: more of its requests wait for that. */
  'receipt-ask': [65, { req: uint, hasWaiting: bool }],
  receipt: [66, { req: uint }],
  /** The sender no longer wants the answer to this request. */
  withdraw: [67, { req: uint }],
  /** The sender wants to move `waiting` sessions to the receiver, which limits the rate with `move-grant`. */
  'move-ask': [60, { waiting: uint }],
  /** `count` sessions may move to the sender, spread evenly over the next `spreadMs`. */
  'move-grant': [61, { count: uint, spreadMs: uint }],
  /** Sent every few seconds. */
  load: [62, { connections: uint, report }],
  /** `sentAt`: the sender's monotonic clock. `time`: the cluster's time as the sender knows it (core/cluster/clock.ts), in ms since 1970. */
  time: [63, { sentAt: uint, time: uint, echo }],
  /** The sender may be losing clients that have not left, for example because it cannot reach a live member. */
  fault: [64, {}],
  /**
   * Asks whether the receiver's slots have all the copies that this table requires. There is no answer until they do.
   * A joiner that is not in the table yet only waits for the receiver to forget the members that have ended.
   */
  'copies-ask': [70, { iteration, isJoining: bool }],
  'copies-done': [71, { iteration }],
  /** This version of a failed member will not return. */
  gone: [72, { id: nodeId, generation: uint, incarnation: uint }],
} as const;

export type RoutingMessage = MessageOf<typeof MESSAGES>;
export const { encode: encodeRouting, decode: decodeRouting } = codecOf(MESSAGES);

/** Checks only the length and the characters, because `now` and an entry's `others` must pass too. */
function position(value: unknown): string {
  const position = text(value, LIMITS.positionBytesMax);
  return isPosition(position) ? position : fail('not a position');
}

function positionOrState(value: unknown): string {
  return typeof value === 'string' && parseState(value) !== null ? value : position(value);
}

function buffer(value: unknown): Uint8Array {
  return bufferOver(bytes(value));
}

function reason(value: unknown): GapReason {
  return GAP_REASONS.find((known) => known === value) ?? fail(`${String(value)} is not known`);
}
