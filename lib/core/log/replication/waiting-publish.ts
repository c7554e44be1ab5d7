/**
 * A stored publish that waits for its commit or its answer. It keeps the request, so that the message need not be
 * decoded from its bytes when readers get it a few milliseconds later.
 *
 * It is a class because V8 creates an object literal in the old generation if many of its kind have lived long, as they do under
 * load. Each would then keep its message in memory until the next major collection.
 */

import { type AppendResult, type Entry, positionAfter } from '../../../wire/entry/entry.js';
import { createEntry, STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import { taggedFieldsOf } from '../../../wire/tagged-fields.js';
import type { EntryRequest } from '../append.js';
import type { Channel } from '../storage/channel.js';
import type { SlotLog } from '../storage/log.js';

export class WaitingPublish {
  readonly request: EntryRequest;
  readonly channel: Channel;
  /** The message is entry `s` of this log. `stamp` is its place in the order of the channel (docs/design/channels.md). */
  readonly log: SlotLog;
  readonly s: number;
  readonly stamp: number;
  /** When the publish began to wait. */
  readonly since: number;
  /** What the entry has added to the work of `refuse` groups. */
  readonly workBytes: number;
  /** The publisher has got its answer, which may be an error such as `timeout`. */
  isAnswered = false;
  /** The entry has been passed to the `CommitWatcher`. */
  isWatched = false;
  /** Where the bytes of the stored entry are. */
  readonly #buffer: Buffer;
  readonly #start: number;

  constructor(request: EntryRequest, channel: Channel, log: SlotLog, stored: EntryReader, now: number, workBytes = 0) {
    this.request = request;
    this.channel = channel;
    this.log = log;
    this.s = stored.s;
    this.stamp = stored.stamp;
    this.since = now;
    this.workBytes = workBytes;
    this.#buffer = stored.buffer;
    this.#start = stored.start;
  }

  /** The entry as readers get it. */
  toEntry(): Entry {
    const { request, channel, log, s } = this;
    const { entry } = request;
    const time = Math.floor(this.stamp / STAMPS_PER_MS);
    const others = channel.othersInHead(log);
    return createEntry(
      entry,
      taggedFieldsOf(entry),
      entry.channel,
      this.#buffer,
      this.#start,
      log.id,
      s,
      time,
      others,
      entry.id,
    );
  }

  success(copies: number): AppendResult {
    const { request, channel, log, s } = this;
    const position = positionAfter({ logId: log.id, s, others: channel.othersInHead(log) });
    return { ok: true, id: request.entry.id, position, copies };
  }
}
