/**
 * Translates the frames of a link with wire version 1, which nodes of 1.0.0-rc.1 speak. They send a message not as its entry, but
 * in two formats of their own, neither of which has tagged fields. Delete this file when `oldestWire` is raised.
 *
 *   55 for 57   forwarded publishes, as bytes (wire/bytes.ts):
 *               (flags|hops  [kind]  req−previous  channel  [user]  [publisher]  [seq]  [id]  age  length u32  data)*
 *               If an ephemeral message is only for the readers on one node, `publisher` is that node, and `seq` is 1.
 *   47 for 58   `feed-entries` and `read-answer` (wire/peer/routing.ts), in which each entry is a list:
 *   52 for 59   [log, s, user, id, publisher, seq, time, data, others, kind?], or [user, id, time, data] if it is ephemeral
 */

import { LIMITS } from '../../base/limits.js';
import { ByteReader, ByteWriter } from '../../wire/bytes.js';
import type { Entry } from '../../wire/entry/entry.js';
import { bytesOf, NO_PLACE, STAMPS_PER_MS } from '../../wire/entry/entry-bytes.js';
import { readForwarded } from '../../wire/entry/entry-reader.js';
import type { LogId, NodeId } from '../../wire/ids.js';
import { MESSAGE_KINDS, type MessageKind } from '../../wire/message-kind.js';
import type { Data } from '../../wire/messages.js';
import { fail, list, text, uint } from '../../wire/peer/fields.js';
import { type Forward, ForwardsReader, ForwardsWriter } from '../../wire/peer/forwards.js';
import { decodeFrame, encodeFrame } from '../../wire/peer/peer-frame.js';
import { decodeRouting, type EncodedMessage } from '../../wire/peer/routing.js';
import { parseState } from '../../wire/position/after.js';
import { taggedFieldsOf } from '../../wire/tagged-fields.js';

const HOPS_MASK = 3;
const SAME_PUBLISHER = 4;
/** The id is `<publisher>.<seq>`. */
const DERIVED_ID = 8;
const DATA_IS_BYTES = 16;
const HAS_USER = 64;
const HAS_KIND = 128;
/** Room for everything in a forwarded publish except its data. */
const FIELDS_BYTES_MAX = 2_048;

export function frameToV1(frame: Uint8Array): Uint8Array {
  const { viewDigest, iteration, messages } = decodeFrame(frame);
  return encodeFrame(viewDigest, iteration, messages.flatMap(messagesToV1));
}

/** A malformed frame is returned as it is, so that the core refuses it and closes the link. */
export function frameFromV1(frame: Uint8Array): Uint8Array {
  try {
    const { viewDigest, iteration, messages } = decodeFrame(frame);
    return encodeFrame(viewDigest, iteration, messages.flatMap(messagesFromV1));
  } catch {
    return frame;
  }
}

function messagesToV1(e: EncodedMessage): EncodedMessage[] {
  // such a node has no keys, and `now` reads no entries
  if (e[0] === 51 && parseState(e[3] as string) !== null) return [[51, e[1], e[2], 'now', 1]];
  if (e[0] === 57) return forwardsToV1(new ForwardsReader(e[1] as Uint8Array));
  if (e[0] !== 58 && e[0] !== 59) return [e];
  const m = decodeRouting(e);
  if (m.type === 'feed-entries') return [[47, ...e.slice(1, 4), m.entries.map(entryToV1)]];
  return m.type === 'read-answer' ? [[52, ...e.slice(1, 5), m.entries.map(entryToV1), ...e.slice(6)]] : [];
}

function forwardsToV1(forwards: ForwardsReader): EncodedMessage[] {
  const messages: EncodedMessage[] = [];
  for (let next = forwards.next(); next !== null; next = forwards.next()) {
    const entry = readForwarded(next.entry);
    // the peer would store a message without its tagged fields, so the publish had better time out
    if (entry !== null && taggedFieldsOf(entry) === null) messages.push([55, new V1Writer().write(next, entry)]);
  }
  return messages;
}

function messagesFromV1(e: EncodedMessage): EncodedMessage[] {
  if (e[0] === 47) return [[58, ...e.slice(1, 4), entriesFromV1(e[1], e[4])]];
  if (e[0] === 52) return [[59, ...e.slice(1, 5), entriesFromV1(e[2], e[5]), ...e.slice(6)]];
  if (e[0] !== 55) return [e];
  const writer = new ForwardsWriter(0);
  for (const forward of new V1Reader(e[1] as Uint8Array).forwards()) writer.add(forward);
  return [[57, writer.slice(0, writer.length)]];
}

function entryToV1(e: Entry): unknown[] {
  if (e.kind === 'ephemeral') return [e.user, e.id, e.time, e.data];
  const fields = [e.logId, e.s, e.user, e.id, e.publisher, e.seq, e.time, e.data, e.others];
  return e.kind === undefined ? fields : [...fields, MESSAGE_KINDS.indexOf(e.kind) + 1];
}

/** The bytes and `others` of each entry. The core checks them like those of any peer. */
function entriesFromV1(channel: unknown, entries: unknown): unknown[] {
  return list(entries).flatMap((entry) => {
    const given = list(entry);
    const fields = given.length === 4 ? [NO_PLACE.log, 0, given[0], given[1], '', 0, given[2], given[3], '', 1] : given;
    const [log, s, user, id, publisher, seq, time, data, others, kind] = fields;
    const message = {
      channel: text(channel, LIMITS.channelBytesMax),
      user: text(user, LIMITS.userBytesMax),
      explicitId: text(id, LIMITS.messageIdBytesMax),
      publisher: text(publisher, LIMITS.publisherBytesMax),
      seq: uint(seq),
      data: data instanceof Uint8Array ? data : text(data, LIMITS.entryDataBytesMax),
      kind: kind === undefined ? undefined : kindOf(uint(kind)),
    };
    const place = { ...NO_PLACE, log: text(log, 8) as LogId, s: uint(s), stamp: uint(time) * STAMPS_PER_MS };
    return [bytesOf(message, place), others];
  });
}

function kindOf(number: number): MessageKind {
  return MESSAGE_KINDS[number - 1] ?? fail('not a kind of message');
}

class V1Writer extends ByteWriter {
  constructor() {
    super(0);
  }

  write({ req, hops, ageMs, toNode }: Forward, entry: Entry): Uint8Array {
    const { user, explicitId, kind } = entry;
    const data = Buffer.from(entry.data);
    const [publisher, seq] = toNode === null ? [entry.publisher, entry.seq] : [toNode, 1];
    this.reserve(FIELDS_BYTES_MAX + data.length);
    const form = typeof entry.data === 'string' ? 0 : DATA_IS_BYTES;
    this.buffer[this.at++] = hops | form | HAS_USER | (kind ? HAS_KIND : 0) | (explicitId ? 0 : DERIVED_ID);
    if (kind !== undefined) this.uint(MESSAGE_KINDS.indexOf(kind) + 1);
    this.uint(req);
    for (const name of [entry.channel, user, publisher]) this.text(name);
    if (publisher !== '') this.uint(seq);
    if (explicitId !== '') this.text(explicitId);
    this.uint(ageMs);
    this.at = this.buffer.writeUInt32LE(data.length, this.at);
    return this.slice(0, this.at + data.copy(this.buffer, this.at));
  }
}

class V1Reader extends ByteReader {
  *forwards(): Iterable<Forward> {
    let req = 0;
    let publisher = '';
    while (!this.atEnd) {
      const flags = this.byte();
      const kind = flags & HAS_KIND ? kindOf(this.uint()) : undefined;
      req += this.uint();
      const channel = this.text(LIMITS.channelBytesMax);
      const user = flags & HAS_USER ? this.text(LIMITS.userBytesMax) : '';
      if (!(flags & SAME_PUBLISHER)) publisher = this.text(LIMITS.publisherBytesMax);
      const seq = publisher === '' ? 0 : this.uint();
      const explicitId = flags & DERIVED_ID ? '' : this.text(LIMITS.messageIdBytesMax);
      const ageMs = this.uint();
      const raw = this.take(this.take(4).readUInt32LE());
      const data: Data = flags & DATA_IS_BYTES ? raw : raw.toString();
      const toNode = kind === 'ephemeral' && publisher !== '' ? (publisher as NodeId) : null;
      const buffer = bytesOf({ channel, user, explicitId, publisher: toNode ? '' : publisher, seq, data, kind });
      const entry = { buffer, start: 0 };
      yield { req: kind === 'ephemeral' ? 0 : req, hops: flags & HOPS_MASK, ageMs, toNode, entry };
    }
  }
}
