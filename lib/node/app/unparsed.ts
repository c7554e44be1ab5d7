/**
 * Messages that wait for a busy loop. Their data stays JSON until the app gets it, because parsed data takes up to twenty
 * times the memory, and could not be shared by the loops of a channel.
 */
import { wireMessageOf } from '../../wire/client/codec-json.js';
import type { Entry } from '../../wire/entry/entry.js';
import type { WireMessage } from '../../wire/messages.js';
import { Weight } from './reader-budget.js';

export class UnparsedData extends Weight {
  readonly stored: Entry['data'];

  constructor(stored: Entry['data']) {
    // V8 stores a text with two bytes for each character, unless all fit into one
    super(Buffer.byteLength(stored) === stored.length ? stored.length : 2 * stored.length);
    // a copy, because a slice would keep a whole request in memory
    this.stored = typeof stored === 'string' ? Buffer.from(stored).toString() : Uint8Array.prototype.slice.call(stored);
  }
}

const messages = new WeakMap<Entry, WireMessage<UnparsedData>>();

/** The same object for all readers of the entry. */
export function unparsedMessageOf(entry: Entry): WireMessage<UnparsedData> {
  let message = messages.get(entry);
  if (message === undefined) {
    message = { ...wireMessageOf({ ...entry, data: 'null' }), data: new UnparsedData(entry.data) };
    messages.set(entry, message);
  }
  return message;
}

export function parsed<T>(message: WireMessage): WireMessage<T> {
  if (!(message.data instanceof UnparsedData)) return message as WireMessage<T>;
  const { stored } = message.data;
  return { ...message, data: typeof stored === 'string' ? JSON.parse(stored) : stored };
}
