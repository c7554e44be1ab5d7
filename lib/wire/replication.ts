/**
 * Messages between nodes about logs and slots, with the numbers 20 to 39. In a frame each message is an array [number, …fields].
 * The entries of a `push` are bytes that are encoded once for all copies (push.ts).
 */
import { MalformedFrame } from './errors.js';
import { fail, uint } from './fields.js';
import type { LogId, Slot } from './ids.js';
import { LIMITS } from './limits.js';

/** Lower numbers belong to membership. */
export const REPLICATION_FROM = 20;

/** A node holds all entries of a log up to `heldUpTo`, except those that retention has removed. −1: it does not know the log. */
export interface HeldLog {
  readonly slot: Slot;
  readonly logId: LogId;
  readonly heldUpTo: number;
}

export type ReplicationMessage =
  /** 20: entries, and what was removed (push.ts). */
  | { readonly type: 'push'; readonly batch: number; readonly bytes: Uint8Array }
  /**
   * 21: the sender has stored all pushes up to number `batch`, except in the slots of the logs in `refused`. Everything after
   * their `heldUpTo` must be sent again.
   */
  | { readonly type: 'confirm'; readonly batch: number; readonly refused: readonly HeldLog[] }
  /** 22: how far the sender holds these logs. */
  | { readonly type: 'offer'; readonly held: readonly HeldLog[] }
  /** 23: the sender wants all entries of these slots, and lists those it has. The receiver sends the rest and an `inventory`. */
  | {
      readonly type: 'ask';
      readonly request: number;
      readonly slots: readonly Slot[];
      readonly held: readonly HeldLog[];
    }
  /**
   * 24: answers `offer` (`request` is 0) or `ask`: what the sender holds of the offered logs, or of the requested slots.
   * It also follows a push with only a part of a slot.
   */
  | {
      readonly type: 'inventory';
      readonly request: number;
      readonly slots: readonly Slot[];
      readonly held: readonly HeldLog[];
    };

export function encodeReplication(m: ReplicationMessage): readonly unknown[] {
  switch (m.type) {
    case 'push':
      return [20, m.batch, m.bytes];
    case 'confirm':
      return [21, m.batch, flatten(m.refused)];
    case 'offer':
      return [22, flatten(m.held)];
    case 'ask':
      return [23, m.request, m.slots, flatten(m.held)];
    case 'inventory':
      return [24, m.request, m.slots, flatten(m.held)];
  }
}

/** @throws MalformedFrame if the message is malformed: the link is then closed. */
export function decodeReplication(e: readonly unknown[]): ReplicationMessage {
  switch (e[0]) {
    case 20:
      if (!(e[2] instanceof Uint8Array)) fail('no bytes');
      return { type: 'push', batch: uint(e[1]), bytes: e[2] };
    case 21:
      return { type: 'confirm', batch: uint(e[1]), refused: unflatten(e[2]) };
    case 22:
      return { type: 'offer', held: unflatten(e[1]) };
    case 23:
      return { type: 'ask', request: uint(e[1]), slots: slots(e[2]), held: unflatten(e[3]) };
    case 24:
      return { type: 'inventory', request: uint(e[1]), slots: slots(e[2]), held: unflatten(e[3]) };
    default:
      throw new MalformedFrame(`no replication message has the number ${String(e[0])}`);
  }
}

function flatten(held: readonly HeldLog[]): (string | number)[] {
  const flat: (string | number)[] = [];
  for (const { slot, logId, heldUpTo } of held) flat.push(slot, logId, heldUpTo);
  return flat;
}

function unflatten(value: unknown): HeldLog[] {
  if (!Array.isArray(value) || value.length % 3 !== 0) fail('not a list of what is held');
  if (value.length > 3 * LIMITS.digestItemsMax) fail('too long');
  const held: HeldLog[] = [];
  for (let i = 0; i < value.length; i += 3) {
    const logId: unknown = value[i + 1];
    const heldUpTo: unknown = value[i + 2];
    if (typeof logId !== 'string' || !/^[A-Za-z0-9_-]{8}$/.test(logId)) fail('not a log');
    if (typeof heldUpTo !== 'number' || !Number.isSafeInteger(heldUpTo) || heldUpTo < -1) fail('not a count');
    held.push({ slot: slot(value[i]), logId: logId as LogId, heldUpTo });
  }
  return held;
}

function slots(value: unknown): Slot[] {
  if (!Array.isArray(value) || value.length > LIMITS.digestItemsMax) fail('not a list of slots');
  return value.map(slot);
}

function slot(value: unknown): Slot {
  const n = uint(value);
  // the option `slots` is at most 65,536
  if (n > 65_535) fail('not a slot');
  return n;
}
