/**
 * Messages between nodes that forward publishes, stream entries to readers, and spread load, with the numbers 40 to 79 (append
 * only, never reuse one; those missing below were used by older releases). In a frame each message is an array [number, …fields]. The
 * decoder checks every field, because peers are trusted to be honest, but may have bugs.
 */

import { parseState } from './after.js';
import { bufferOver, isPosition } from './bytes.js';
import type { GapReason } from './client.js';
import type { Entry } from './entry.js';
import { viewOf } from './entry-head.js';
import { readDelivered } from './entry-reader.js';
import { MalformedFrame } from './errors.js';
import { fail, list, text, uint } from './fields.js';
import { LIMITS } from './limits.js';
import { type LoadReport, packReport, unpackReport } from './load-report.js';

/** Numbers from here on belong to this family. */
export const ROUTING_FROM = 40;

export type RoutingMessage =
  /** Publishes on their way to the owners of their channels, see forwards.ts. */
  | { type: 'forwards'; bytes: Uint8Array }
  /** The answers to forwarded publishes, see answers.ts. */
  | { type: 'answers'; bytes: Uint8Array }
  /** The sender has readers of the channel and asks for its entries after a position or `now`. `streamId` is new. */
  | { type: 'interest'; channel: string; streamId: number; after: string }
  | { type: 'interest-drop'; channel: string; streamId: number }
  /** Renews the leases of all interests together. The owner answers `feed-end` for those it does not know. */
  | { type: 'interest-renew'; items: readonly { channel: string; streamId: number }[] }
  /**
   * The answer to `interest`, before the entries. `recovered`: no entries after the requested position are missing. `hasEnded`:
   * nothing follows `position`, because the channel has ended.
   */
  | { type: 'feed-start'; channel: string; streamId: number; position: string; recovered: boolean; hasEnded?: boolean }
  /** `at`: the number of entries sent before under this `streamId`. A receiver that has fewer has missed some. */
  | { type: 'feed-entries'; channel: string; streamId: number; at: number; entries: readonly Entry[] }
  | { type: 'feed-gap'; channel: string; streamId: number; reason: GapReason; position: string }
  /** Readers now have everything up to this position, although no message was sent, for example because it was a duplicate. */
  | { type: 'feed-position'; channel: string; streamId: number; position: string }
  /** The sender does not own the channel, or cannot read it yet, so ask again. */
  | { type: 'feed-end'; channel: string; streamId: number }
  /** `after` as in after.ts; '' for the latest messages. `waitedMs`: see `ReadRequest` in core/history; older nodes ignore it. */
  | {
      type: 'read';
      req: number;
      channel: string;
      after: string;
      limit: number;
      waitedMs?: number | undefined;
      isEdited?: boolean | undefined;
    }
  /** `owner` false: the sender does not own the channel, or cannot read it yet, so ask again. Otherwise see `ReadResult` in core/history. */
  | {
      type: 'read-answer';
      req: number;
      channel: string;
      owner: boolean;
      gap: { reason: GapReason; position: string } | null;
      entries: readonly Entry[];
      position: string;
      complete: boolean;
      isSearching: boolean;
    }
  /** The sender wants to move `waiting` sessions to the receiver, which limits the rate with `move-grant`. */
  | { type: 'move-ask'; waiting: number }
  /** `count` sessions may move to the sender, spread evenly over the next `spreadMs`. */
  | { type: 'move-grant'; count: number; spreadMs: number }
  /** Sent every few seconds. `report` is null from an older node, which only reports its connections. */
  | { type: 'load'; connections: number; report: LoadReport | null }
  /**
   * `time`: the cluster's time as the sender knows it (core/clock.ts), in ms since 1970. `sentAt`: the sender's monotonic clock.
   * `echo`: the last `sentAt` that the sender got from the receiver, and how long ago, to compute the round-trip time.
   */
  | { type: 'time'; sentAt: number; time: number; echo: { sentAt: number; heldMs: number } | null };

export type EncodedMessage = readonly unknown[];

const REASONS: readonly GapReason[] = ['size', 'age', 'overflow', 'unknown', 'lost', 'reset'];

export function encodeRouting(m: RoutingMessage): EncodedMessage {
  switch (m.type) {
    case 'interest':
      return [43, m.channel, m.streamId, m.after];
    case 'interest-drop':
      return [44, m.channel, m.streamId];
    case 'interest-renew':
      return [45, m.items.map((i) => [i.channel, i.streamId])];
    case 'feed-start':
      return [46, m.channel, m.streamId, m.position, m.recovered, ...(m.hasEnded ? [true] : [])];
    case 'feed-entries':
      return [58, m.channel, m.streamId, m.at, packEntries(m.entries)];
    case 'feed-gap':
      return [48, m.channel, m.streamId, m.reason, m.position];
    case 'feed-position':
      return [49, m.channel, m.streamId, m.position];
    case 'feed-end':
      return [50, m.channel, m.streamId];
    case 'read':
      if (m.isEdited) return [51, m.req, m.channel, m.after, m.limit, m.waitedMs ?? 0, true];
      return [51, m.req, m.channel, m.after, m.limit, ...(m.waitedMs === undefined ? [] : [m.waitedMs])];
    case 'read-answer':
      return [
        59,
        m.req,
        m.channel,
        m.owner,
        m.gap && [m.gap.reason, m.gap.position],
        packEntries(m.entries),
        m.position,
        m.complete,
        m.isSearching,
      ];
    case 'forwards':
      return [57, m.bytes];
    case 'answers':
      return [56, m.bytes];
    case 'move-ask':
      return [60, m.waiting];
    case 'move-grant':
      return [61, m.count, m.spreadMs];
    case 'load':
      return [62, m.connections, ...(m.report === null ? [] : packReport(m.report))];
    case 'time':
      return [63, m.sentAt, m.time, ...(m.echo === null ? [] : [m.echo.sentAt, m.echo.heldMs])];
  }
}

/** @throws MalformedFrame if the message is malformed: the link is then closed. */
export function decodeRouting(e: EncodedMessage): RoutingMessage {
  switch (e[0]) {
    case 43:
      return {
        type: 'interest',
        channel: text(e[1], LIMITS.channelBytesMax),
        streamId: uint(e[2]),
        after: position(e[3]),
      };
    case 44:
      return { type: 'interest-drop', channel: text(e[1], LIMITS.channelBytesMax), streamId: uint(e[2]) };
    case 45:
      return {
        type: 'interest-renew',
        items: list(e[1]).map((i) => ({
          channel: text(list(i)[0], LIMITS.channelBytesMax),
          streamId: uint(list(i)[1]),
        })),
      };
    case 46:
      return {
        type: 'feed-start',
        channel: text(e[1], LIMITS.channelBytesMax),
        streamId: uint(e[2]),
        position: position(e[3]),
        recovered: bool(e[4]),
        ...(e[5] === true ? { hasEnded: true } : {}),
      };
    case 58: {
      const channel = text(e[1], LIMITS.channelBytesMax);
      return {
        type: 'feed-entries',
        channel,
        streamId: uint(e[2]),
        at: uint(e[3]),
        entries: unpackEntries(e[4], channel),
      };
    }
    case 48:
      return {
        type: 'feed-gap',
        channel: text(e[1], LIMITS.channelBytesMax),
        streamId: uint(e[2]),
        reason: oneOf(REASONS, e[3]),
        position: position(e[4]),
      };
    case 49:
      return {
        type: 'feed-position',
        channel: text(e[1], LIMITS.channelBytesMax),
        streamId: uint(e[2]),
        position: position(e[3]),
      };
    case 50:
      return { type: 'feed-end', channel: text(e[1], LIMITS.channelBytesMax), streamId: uint(e[2]) };
    case 51:
      return {
        type: 'read',
        req: uint(e[1]),
        channel: text(e[2], LIMITS.channelBytesMax),
        after: typeof e[3] === 'string' && parseState(e[3]) !== null ? e[3] : position(e[3]),
        limit: uint(e[4]),
        ...(e.length > 5 ? { waitedMs: uint(e[5]) } : {}),
        ...(e.length > 6 ? { isEdited: bool(e[6]) } : {}),
      };
    case 59: {
      const channel = text(e[2], LIMITS.channelBytesMax);
      return {
        type: 'read-answer',
        req: uint(e[1]),
        channel,
        owner: bool(e[3]),
        gap: e[4] === null ? null : { reason: oneOf(REASONS, list(e[4])[0]), position: position(list(e[4])[1]) },
        entries: unpackEntries(e[5], channel),
        position: position(e[6]),
        complete: bool(e[7]),
        isSearching: bool(e[8]),
      };
    }
    case 57:
      return { type: 'forwards', bytes: bytes(e[1]) };
    case 56:
      return { type: 'answers', bytes: bytes(e[1]) };
    case 60:
      return { type: 'move-ask', waiting: uint(e[1]) };
    case 61:
      return { type: 'move-grant', count: uint(e[1]), spreadMs: uint(e[2]) };
    case 62:
      return { type: 'load', connections: uint(e[1]), report: e.length > 2 ? unpackReport(e.slice(2)) : null };
    case 63: {
      const echo = e.length > 3 ? { sentAt: uint(e[3]), heldMs: uint(e[4]) } : null;
      return { type: 'time', sentAt: uint(e[1]), time: uint(e[2]), echo };
    }
    default:
      throw new MalformedFrame(`no routing message has the number ${String(e[0])}`);
  }
}

/** Each entry is its bytes and then `others`, which belongs to the position of the reader that gets it. */
function packEntries(entries: readonly Entry[]): unknown[] {
  const packed: unknown[] = [];
  for (const entry of entries) packed.push(viewOf(entry), entry.others);
  return packed;
}

function unpackEntries(value: unknown, channel: string): Entry[] {
  const packed = list(value);
  const entries: Entry[] = [];
  for (let i = 0; i < packed.length; i += 2)
    entries.push(readDelivered(bytes(packed[i]), channel, position(packed[i + 1])));
  return entries;
}

function bool(value: unknown): boolean {
  if (typeof value !== 'boolean') fail('not a boolean');
  return value;
}

/** Checks only characters, so `now` and an entry's `others` are valid. */
function position(value: unknown): string {
  const position = text(value, LIMITS.positionBytesMax);
  return position === '' || isPosition(position) ? position : fail('not a position');
}

function bytes(value: unknown): Buffer {
  if (!(value instanceof Uint8Array)) fail('not bytes');
  return bufferOver(value);
}

function oneOf<T extends string>(values: readonly T[], value: unknown): T {
  if (!values.includes(value as T)) fail(`${String(value)} is not known`);
  return value as T;
}
