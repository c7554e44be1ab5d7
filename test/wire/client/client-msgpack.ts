/** MessagePack as a client writes and reads it. */
import { Packr, Unpackr } from 'msgpackr';
import { fromMsgpack, toMsgpack } from '../../../lib/wire/client/msgpack-values.js';
import type { ServerMessage } from '../../../lib/wire/messages.js';

const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: false, int64AsType: 'bigint' });
const packr = new Packr({ useRecords: false, variableMapSize: true, useToJSON: false });

/** A frame contains one message or a list of them. */
export function readServerMsgpack(bytes: Uint8Array): ServerMessage[] {
  const value = fromMsgpack(unpackr.unpack(bytes)) as ServerMessage | ServerMessage[];
  return Array.isArray(value) ? value : [value];
}

export function clientMsgpack(message: object): Uint8Array {
  return packr.pack(toMsgpack(message));
}
