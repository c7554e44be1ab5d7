/**
 * Messages between nodes that forward publishes, stream entries to readers, and spread load, with the numbers 40 to 79 (append
 * only, never reuse one; 40 to 42, 53 and 54 are no longer sent). In a frame each message is an array [number, …fields]. The
 * decoder checks every field, because peers are trusted to be honest, but may have bugs.
 */

import { isLogId, isPosition, isPublisher } from './bytes.js';
import type { Data, GapReason } from './client.js';
import { type Entry, ephemeralEntry, withoutData } from './entry.js';
import { MalformedFrame } from './errors.js';
import { fail, list, text, uint } from './fields.js';
import type { LogId } from './ids.js';
import { isDataText } from './json-check.js';
import { LIMITS } from './limits.js';
import { type LoadReport, packReport, unpackReport } from './load-report.js';
import { MESSAGE_KINDS } from './message-kind.js';
import { EMPTY_POSITION } from './position.js';

/** Numbers from here on belong to this family. */
export const ROUTING_FROM = 40;

export type RoutingMessage =
  /** Publishes forwarded to the owner, see forwards.ts. */
  | { type: 'forwards'; bytes: Uint8Array }
  /** The answers to them. */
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
  | { type: 'read'; req: number; channel: string; after: string; limit: number; waitedMs?: number | undefined }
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

const EPHEMERAL_FIELDS = 4;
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
      return [47, m.channel, m.streamId, m.at, m.entries.map(packEntry)];
    case 'feed-gap':
      return [48, m.channel, m.streamId, m.reason, m.position];
    case 'feed-position':
      return [49, m.channel, m.streamId, m.position];
    case 'feed-end':
      return [50, m.channel, m.streamId];
    case 'read':
      return [51, m.req, m.channel, m.after, m.limit, ...(m.waitedMs === undefined ? [] : [m.waitedMs])];
    case 'read-answer':
      return [
        52,
        m.req,
        m.channel,
        m.owner,
        m.gap && [m.gap.reason, m.gap.position],
        m.entries.map(packEntry),
        m.position,
        m.complete,
        m.isSearching,
      ];
    case 'forwards':
      return [55, m.bytes];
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
    case 47: {
      const channel = text(e[1], LIMITS.channelBytesMax);
      return {
        type: 'feed-entries',
        channel,
        streamId: uint(e[2]),
        at: uint(e[3]),
        entries: list(e[4]).map((x) => unpackEntry(list(x), channel)),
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
        after: position(e[3]),
        limit: uint(e[4]),
        ...(e.length > 5 ? { waitedMs: uint(e[5]) } : {}),
      };
    case 52: {
      const channel = text(e[2], LIMITS.channelBytesMax);
      return {
        type: 'read-answer',
        req: uint(e[1]),
        channel,
        owner: bool(e[3]),
        gap: e[4] === null ? null : { reason: oneOf(REASONS, list(e[4])[0]), position: position(list(e[4])[1]) },
        entries: list(e[5]).map((x) => unpackEntry(list(x), channel)),
        position: position(e[6]),
        complete: bool(e[7]),
        isSearching: bool(e[8]),
      };
    }
    case 55:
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

/**
 * Leaves out the channel, which `feed-entries` and `read-answer` name once. An ephemeral entry is in no log, so it has no
 * position until the receiver's feed adds that of its readers.
 */
function packEntry(e: Entry): unknown[] {
  if (e.kind === 'ephemeral') return [e.user, e.id, e.time, e.data];
  const entry = [e.logId, e.s, e.user, e.id, e.publisher, e.seq, e.time, e.data, e.others];
  if (e.kind !== undefined) entry.push(MESSAGE_KINDS.indexOf(e.kind) + 1);
  return entry;
}

/** Invalid data costs its entry and not the link, because older nodes have accepted some. */
function unpackEntry(fields: readonly unknown[], channel: string): Entry {
  const entry = entryOf(fields, channel);
  return typeof entry.data !== 'string' || isDataText(entry.data) ? entry : withoutData(entry);
}

function entryOf(fields: readonly unknown[], channel: string): Entry {
  if (fields.length === EPHEMERAL_FIELDS) {
    const [user, id] = [text(fields[0], LIMITS.userBytesMax), text(fields[1], LIMITS.messageIdBytesMax)];
    return ephemeralEntry({ channel, user, id, time: uint(fields[2]), data: data(fields[3]) }, EMPTY_POSITION);
  }
  const kind =
    fields[9] === undefined ? {} : { kind: MESSAGE_KINDS[uint(fields[9]) - 1] ?? fail('not a kind of message') };
  return {
    logId: logId(fields[0]),
    s: uint(fields[1]),
    user: text(fields[2], LIMITS.userBytesMax),
    channel,
    id: text(fields[3], LIMITS.messageIdBytesMax),
    publisher: publisher(fields[4]),
    seq: uint(fields[5]),
    time: uint(fields[6]),
    data: data(fields[7]),
    others: position(fields[8]),
    ...kind,
  };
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

function logId(value: unknown): LogId {
  if (typeof value !== 'string' || !isLogId(value)) fail('not a log');
  return value as LogId;
}

function publisher(value: unknown): string {
  const name = text(value, LIMITS.publisherBytesMax);
  return name === '' || isPublisher(name) ? name : fail('not a publisher');
}

function bytes(value: unknown): Uint8Array {
  if (!(value instanceof Uint8Array)) fail('not bytes');
  return value;
}

function data(value: unknown): Data {
  if (typeof value === 'string') return value;
  // copied, so that a message in history does not keep a whole frame in memory
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value);
  return fail('data is neither text nor bytes');
}

function oneOf<T extends string>(values: readonly T[], value: unknown): T {
  if (!values.includes(value as T)) fail(`${String(value)} is not known`);
  return value as T;
}
