/**
 * Frames between clients and nodes as MessagePack: the same objects as in JSON, but data may also be bytes. Bytes from a
 * client are scanned (msgpack-scan.ts) before the decoder sees them.
 */

import { Packr } from 'msgpackr/pack';
import { Unpackr } from 'msgpackr/unpack';
import { HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Entry } from '../entry/entry.js';
import type { ServerMessage } from '../messages.js';
import { scanMsgpack } from '../msgpack-scan.js';
import { checkSize } from '../payload.js';
import { HistoryMessage, type MessageHandler, readFrame, wireMessageOf } from './codec-json.js';
import { dataOf, fromMsgpack, msgpackOfJson, toMsgpack } from './msgpack-values.js';

// as Maps, because msgpackr renames the key `__proto__` in objects
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: false, int64AsType: 'bigint' });
// by default msgpackr calls the `toJSON` of each object, but in a client's data that field may not be a function
const packr = new Packr({ useRecords: false, variableMapSize: true, useToJSON: false });

/** @throws HalodError if the frame as a whole cannot be read: the connection is then closed */
export function readMsgpackFrame(bytes: Uint8Array, handler: MessageHandler, messageSize = LIMITS.dataBytesMax): void {
  readFrame(decodeValue(bytes), (item) => checkSize(dataOf(item['data']), 'data', messageSize), handler);
}

function decodeValue(bytes: Uint8Array): unknown {
  scanMsgpack(bytes, LIMITS.msgpackElementsMax, { checksText: true });
  try {
    return fromMsgpack(unpackr.unpack(bytes));
  } catch (error) {
    throw new HalodError('bad-request', `invalid MessagePack: ${(error as Error).message.slice(0, 200)}`);
  }
}

export function entryMsgpack(entry: Entry): Uint8Array {
  return packr.pack(new Map<string, unknown>([['type', 'message'], ...messageOf(entry)]));
}

export function serverMsgpack(message: ServerMessage): Uint8Array {
  if (message.type !== 'history') return packr.pack(toMsgpack(message));
  const list = (all: typeof message.messages): unknown[] =>
    all.map((m) => (m instanceof HistoryMessage ? messageOf(m.entry).set('position', m.position) : toMsgpack(m)));
  const { edited, ...rest } = message;
  // the null reserves the field's place in the order
  const fields = toMsgpack({ ...rest, messages: null }) as Map<string, unknown>;
  fields.set('messages', list(rest.messages));
  if (edited !== undefined) fields.set('edited', list(edited));
  return packr.pack(fields);
}

/** If MessagePack cannot represent the data exactly, the message also has its JSON text, as `json`. */
function messageOf(entry: Entry): Map<string, unknown> {
  const { data } = entry;
  if (typeof data !== 'string') return toMsgpack(wireMessageOf(entry)) as Map<string, unknown>;
  const { value, isExact } = msgpackOfJson(data);
  // 'null' stands in for the data, so that it is not parsed a second time
  const message = (toMsgpack(wireMessageOf({ ...entry, data: 'null' })) as Map<string, unknown>).set('data', value);
  if (!isExact) message.set('json', data);
  return message;
}
