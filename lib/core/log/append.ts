/** A publish on its way into the log, its refusals, and the gap that a reader gets where the log lacks entries. */

import { ERROR_MEANINGS } from '../../base/error-meanings.js';
import { type ErrorCode, HalodError, withSubcode } from '../../base/errors.js';
import { CLAIM_IN_DOUBT } from '../../base/refusals.js';
import type { AppendResult, Entry, NewMessage } from '../../wire/entry/entry.js';
import type { NodeId } from '../../wire/ids.js';
import type { GapReason } from '../../wire/messages.js';
import type { Position } from '../../wire/position/position.js';

/** Tells a reader that it missed messages which it can no longer get. */
export interface Gap {
  readonly reason: GapReason;
  /** Where the reader continues: after the missing messages. */
  readonly position: Position;
}

/** A publish from a client or an app of this node. */
export interface AppendRequest extends NewMessage {
  /** When the publisher first tried to send it, by this node's monotonic clock. */
  readonly firstTriedAt: number;
  /** Only for ephemeral messages: the one node whose readers get it. By default readers on all nodes do. */
  readonly toNode?: NodeId | undefined;
  /** Called if this node, as the owner, appends the message or finds that it has it. The commit comes later. */
  readonly onAccepted?: (() => void) | undefined;
  /** Answers the publisher. Called once, synchronously or later. */
  readonly done: (result: AppendResult) => void;
}

/** A publish that has reached the owner of its channel. */
export interface EntryRequest extends Pick<AppendRequest, 'firstTriedAt' | 'onAccepted' | 'done'> {
  readonly entry: Entry;
  /** A node has read it right after a stall, so it may have waited in a socket before `firstTriedAt`. */
  readonly followsStall?: boolean;
  /** Set if another node forwarded the publish. */
  readonly ackDelegate?: AckDelegate | undefined;
}

/** Lets the node that forwarded a publish acknowledge it by itself, which saves a message between nodes. */
export interface AckDelegate {
  readonly node: NodeId;
  /** `node` gives this answer once it has stored the log up to the entry. A later `done` then sends nothing. */
  delegate(result: AppendResult): void;
  /** `node` has refused the entry, so the publisher gets the result of `done` after all, as soon as there is one. */
  revoke(): void;
}

export function refusal(code: ErrorCode, message: string = ERROR_MEANINGS[code]): AppendResult {
  return { ok: false, code, message };
}

/** The error that the publisher gets for a refusal. */
export function errorOfRefusal({ code, message }: Extract<AppendResult, { ok: false }>): HalodError {
  return withSubcode(message === CLAIM_IN_DOUBT ? 'claim-in-doubt' : undefined, new HalodError(code, message));
}

/** This text is part of the protocol between nodes. */
const IN_DOUBT = 'the slot is moving to another node; the message may be stored';

export function isMovedInDoubt(result: AppendResult): boolean {
  return !result.ok && result.code === 'moved' && result.message === IN_DOUBT;
}

export const SLOT_MOVED = refusal('moved');
/** The attempt may be stored. Between nodes, only its message tells it from `SLOT_MOVED`. */
export const MOVED_IN_DOUBT = refusal('moved', IN_DOUBT);
export const TIMED_OUT = refusal('timeout');
export const OVERLOADED = refusal('overloaded', 'too many publishes are under way on this node');
