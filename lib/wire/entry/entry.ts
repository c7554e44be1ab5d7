/** A message as an object, and the answer to a publish. entry-bytes.ts has its bytes. */

import type { ErrorCode } from '../../base/errors.js';
import type { LogId } from '../ids.js';
import { isEnd, type MessageKind } from '../message-kind.js';
import type { Data } from '../messages.js';
import { formatPosition, type Position } from '../position/position.js';
import { type TaggedFields, taggedFieldsOf } from '../tagged-fields.js';
import { type EntryBytes, stampOf, versionOf, viewOf } from './entry-head.js';

/**
 * The `user` of messages from anonymous clients; those of the app itself have ''. Ids are separate for each user, so an
 * anonymous client cannot take an id that the app will use, which would make the app's message a duplicate. No real user can have
 * this name, and readers see no user in either case.
 */
export const ANONYMOUS = '\0';

/** The body of a message: what the node that receives a publish fills in. */
export interface NewMessage extends TaggedFields {
  readonly channel: string;
  /** The sender, set by the node that received the publish: '' for the app itself, `ANONYMOUS` for anonymous clients. */
  readonly user: string;
  /** The id that the publisher chose, or a random one from the node; '' if the id is `<publisher>.<seq>`. */
  readonly explicitId: string;
  /** '' and 0 if the publisher does not number its messages. */
  readonly publisher: string;
  readonly seq: number;
  readonly data: Data;
  readonly kind?: MessageKind | undefined;
}

/**
 * A message with its bytes and its place, which is (logId, s). Before its owner has stored it, `s` and `time` are 0. An
 * ephemeral message is in no log, so its `logId`, `s` and `others` are those of its readers' position. `buffer` is a
 * whole frame or a part of the node's history, so use `copyOf` to keep an entry for long.
 */
export interface Entry extends NewMessage, EntryBytes {
  readonly id: string;
  readonly logId: LogId;
  /** 1, 2, 3 … in the log, over all channels of the slot. The order of a channel, over all logs, is by time. */
  readonly s: number;
  /** Milliseconds since 1970 by the clock of the cluster. Nodes order messages by a finer time, the stamp (entry-bytes.ts). */
  readonly time: number;
  /** The part of this entry's position that names the channel's other logs: `~<log>.<s>…`, or '' if there are none. */
  readonly others: string;
}

/** A copy that shares no memory with the frame or history that the entry came from. A caller that needs no bytes passes an empty `buffer`. */
export function copyOf(entry: Entry, buffer: Buffer = Buffer.from(viewOf(entry))): Entry {
  // a string may be a slice that keeps a whole frame alive
  const data = typeof entry.data === 'string' ? Buffer.from(entry.data).toString() : new Uint8Array(entry.data);
  return { ...entry, buffer, start: 0, data };
}

/** The ephemeral message for readers whose position is `at`. It has the same position, so resuming after it misses nothing. */
export function ephemeralEntry(message: Entry, at: Position): Entry {
  const [first = ['' as LogId, 0] as const, ...otherLogs] = at;
  // `others` begins with `~`, a position with `1~`
  const others = otherLogs.length === 0 ? '' : `~${formatPosition(new Map(otherLogs)).slice(2)}`;
  return { ...message, logId: first[0], s: first[1], others };
}

/** The tagged fields that readers get, with the `version` by which they order values and edits; null if there are none. */
export function shownFieldsOf(entry: Entry): TaggedFields | null {
  const fields = taggedFieldsOf(entry);
  if (fields === null || entry.kind === 'ephemeral') return fields;
  const { ifAbsent, hidden, settles, ...shown } = fields;
  const version = shown.version ?? versionOf(stampOf(entry), entry.logId);
  return hidden ? { version, key: shown.key } : { version, ...shown };
}

/**
 * What readers get in place of an entry with invalid data, which an older or faulty node may have stored. It looks like
 * a deleted message, so that positions and sequence numbers have no hole. An end still ends its channel.
 */
export function withoutData(entry: Entry): Entry {
  return { ...entry, data: 'null', kind: isEnd(entry.kind) ? entry.kind : 'erased' };
}

export function messageIdOf(m: Pick<NewMessage, 'explicitId' | 'publisher' | 'seq'>): string {
  return m.explicitId === '' ? `${m.publisher}.${m.seq}` : m.explicitId;
}

/** The position of a reader that has read the channel up to and including this entry. */
export function positionAfter(entry: Pick<Entry, 'logId' | 's' | 'others'>): string {
  // `s` is 0 only for an ephemeral message before the first entry of its channel
  return entry.s === 0 ? '1~' : `1~${entry.logId}.${entry.s.toString(36)}${entry.others}`;
}

export type AppendResult =
  | { readonly ok: true; readonly id: string; readonly position: string; readonly copies: number }
  | { readonly ok: false; readonly code: ErrorCode; readonly message: string };
