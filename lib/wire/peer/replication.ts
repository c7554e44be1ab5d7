/**
 * Messages between nodes about logs and slots, with the numbers 20 to 39.
 * The entries of a `push` are bytes that are encoded once for all copies (push.ts).
 */

import { LIMITS } from '../../base/limits.js';
import { isLogId } from '../bytes.js';
import type { LogId, Slot } from '../ids.js';
import { bytes, fail, uint } from './fields.js';
import { codecOf, indexIn, listOf, type MessageOf, optional } from './layouts.js';

/** Lower numbers belong to membership. */
export const REPLICATION_FROM = 20;

/** A node holds all entries of a log up to `heldUpTo`, except those that retention has removed. −1: it does not know the log. */
export interface HeldLog {
  readonly slot: Slot;
  readonly logId: LogId;
  readonly heldUpTo: number;
}

const heldLogs = { read: unflatten, write: flatten };
const slots = listOf(slot, LIMITS.digestItemsMax);
const slack = (value: unknown): number => Math.min(uint(value), LIMITS.confirmSlackMs);

const MESSAGES = {
  /** Entries, and what was removed (push.ts). The confirmation may be delayed by up to `slackMs`, to travel with another replication message. */
  push: [20, { batch: uint, bytes, slackMs: optional(slack) }],
  /**
   * The sender has stored all pushes up to number `batch`, except in the slots of the logs in `refused`. Everything after
   * their `heldUpTo` must be sent again.
   */
  confirm: [21, { batch: uint, refused: heldLogs }],
  /** The sender's replication progress in these logs. */
  offer: [22, { held: heldLogs }],
  /** The sender wants all entries of these slots, and lists those it has. The receiver sends the rest and an `inventory`. */
  ask: [23, { request: uint, slots, held: heldLogs }],
  /**
   * Answers `offer` (`request` is 0) or `ask`: what the sender holds of the offered logs, or of the requested slots.
   * It also follows a push with only a part of a slot.
   */
  inventory: [24, { request: uint, slots, held: heldLogs }],
  /**
   * The sender's disk is too slow, so it asks whether the receiver can serve without it. The receiver answers with
   * `cover-grant` if it can, and otherwise stays silent. Once the sender has given up its lease, `withdrawnIn` is its SWIM
   * incarnation number. It will not serve again under that number, so the receiver may declare it failed at once.
   */
  'cover-ask': [25, { withdrawnIn: optional(uint) }],
  'cover-grant': [26, {}],
  /** Changes to the set of slots of which the sender lacks evicted entries. On a new link, the set is empty. */
  incomplete: [30, { added: slots, removed: slots }],
  /**
   * The sender wants a complete copy of the slot, if that takes at most `bytesMax`. `evicted` names the newest entry that it
   * lacks, and `stamp` is that entry's. It still holds `count` entries up to that stamp.
   */
  'refill-ask': [31, { request: uint, slot, evicted: heldLogs, stamp: uint, count: uint, bytesMax: uint }],
  'refill-next': [32, { request: uint }],
  /** The next bytes of the slot, like a push to a node that had none of it. */
  'refill-part': [33, { request: uint, bytes }],
  /**
   * Ends the answer to `refill-ask` or `refill-next`. `same`: the sender has no more old entries than the receiver.
   * `done`: the parts are complete, and cover the logs as far as `sent` says.
   */
  'refill-step': [
    34,
    { request: uint, outcome: indexIn(['refused', 'same', 'more', 'done'] as const), sent: heldLogs },
  ],
} as const;

export type ReplicationMessage = MessageOf<typeof MESSAGES>;
export const { encode: encodeReplication, decode: decodeReplication } = codecOf(MESSAGES);

function flatten(held: readonly HeldLog[]): (string | number)[] {
  const flat: (string | number)[] = [];
  for (const { slot, logId, heldUpTo } of held) flat.push(slot, logId, heldUpTo);
  return flat;
}

function unflatten(value: unknown): readonly HeldLog[] {
  if (!Array.isArray(value) || value.length % 3 !== 0) fail('not a list of what is held');
  if (value.length > 3 * LIMITS.digestItemsMax) fail('too long');
  const held: HeldLog[] = [];
  for (let i = 0; i < value.length; i += 3) {
    const logId: unknown = value[i + 1];
    const heldUpTo: unknown = value[i + 2];
    if (typeof logId !== 'string' || !isLogId(logId)) fail('not a log');
    if (typeof heldUpTo !== 'number' || !Number.isSafeInteger(heldUpTo) || heldUpTo < -1) fail('not a count');
    held.push({ slot: slot(value[i]), logId: logId as LogId, heldUpTo });
  }
  return held;
}

function slot(value: unknown): Slot {
  const n = uint(value);
  // the option `slots` is at most 65,536
  if (n > 65_535) fail('not a slot');
  return n;
}
