/**
 * A stored publish that waits for its commit or its answer. It keeps the request, so that the message need not be
 * decoded from its bytes when readers get it a few milliseconds later.
 */
import { createEntry, STAMPS_PER_MS } from '../../wire/entry-bytes.js';
import type { EntryBytes } from '../../wire/entry-head.js';
import { taggedFieldsOf } from '../../wire/tagged-fields.js';
import { type AppendResult, type Entry, type EntryRequest, positionAfter } from '../types.js';
import type { Channel } from './channel.js';
import type { SlotLog } from './log.js';

/** `buffer` and `start` are those of the stored entry. */
export interface WaitingPublish extends EntryBytes {
  readonly request: EntryRequest;
  readonly channel: Channel;
  /** The message is entry `s` of this log. `stamp` is its place in the order of the channel (docs/design/channels.md). */
  readonly log: SlotLog;
  readonly s: number;
  readonly stamp: number;
  /** When the publish began to wait. */
  readonly since: number;
  /** The publisher has got its answer, which may be an error such as `timeout`. */
  isAnswered: boolean;
}

/** The entry as readers get it, with `others` as in `Entry`. */
export function entryOf({ request, buffer, start, log, s, stamp }: WaitingPublish, others: string): Entry {
  const { entry } = request;
  const time = Math.floor(stamp / STAMPS_PER_MS);
  return createEntry(entry, taggedFieldsOf(entry), entry.channel, buffer, start, log.id, s, time, others, entry.id);
}

/** The answer to the publisher of a stored message. */
export function successOf({ request, channel, log, s }: WaitingPublish, copies: number): AppendResult {
  const position = positionAfter({ logId: log.id, s, others: channel.othersInHead(log) });
  return { ok: true, id: request.entry.id, position, copies };
}
