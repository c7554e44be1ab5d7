/**
 * Writes a batch of messages as JSON, straight from the bytes of their entries. Decoding each field to a string and
 * encoding it again would cost the node that owns a group a quarter of its time. The output must be the same as that of
 * `entryJson`, to which this file leaves special messages, such as binary ones.
 */
import { isUtf8 } from 'node:buffer';
import { ByteWriter, bufferOver } from '../../../wire/bytes.js';
import { entryJson } from '../../../wire/client/codec-json.js';
import { ANONYMOUS } from '../../../wire/entry/entry.js';
import type { EntryBytes } from '../../../wire/entry/entry-head.js';
import { EntryReader } from '../../../wire/entry/entry-reader.js';

const DIGITS = '0123456789abcdefghijklmnopqrstuvwxyz';
/** Room for the names of the fields, for the numbers, and for the publisher a second time. */
const EXTRA_BYTES = 256;
const LOG_ID_BYTES = 8;

class BatchWriter extends ByteWriter {
  readonly #entry = new EntryReader();
  /** Consecutive messages often have the same time. */
  #lastTime = -1;
  #lastTimeJson = '';

  write(entries: readonly EntryBytes[], others: object): Uint8Array {
    this.clear();
    this.#utf8('{"messages":[');
    for (let i = 0; i < entries.length; i++) {
      const { buffer, start } = entries[i]!;
      const entry = this.#entry.read(buffer, start);
      this.reserve(entry.length + EXTRA_BYTES);
      if (i > 0) this.#ascii(',');
      // the empty argument is `others`: in a batch, a position names no log but the entry's own
      if (entry.isOrdinary) this.#message(entry);
      else this.#utf8(entryJson(entry.toEntry(entry.log, entry.channel, '')));
    }
    this.#utf8(`],${JSON.stringify(others).slice(1)}`);
    const json = bufferOver(this.slice(0, this.length));
    // a faulty node may have stored data that is not UTF-8, which many parsers refuse
    return isUtf8(json) ? json : Buffer.from(json.toString());
  }

  #message(entry: EntryReader): void {
    const { buffer, seq } = entry;
    this.#ascii('{"id":"');
    this.#lengthPrefixed(buffer, entry.hasExplicitId ? entry.idAt : entry.publisherAt);
    if (!entry.hasExplicitId) this.#number('.', seq, 10);
    this.#ascii('","channel":"');
    this.#lengthPrefixed(buffer, entry.channelAt);
    this.#ascii('","data":');
    this.at += buffer.copy(this.buffer, this.at, entry.dataAt, entry.start + entry.length);
    // A position is `1~<log>.<s in base 36>` (wire/position/position.ts). `s` is the entry's number in its log, whereas
    // `seq` is the number that its publisher gave it.
    this.#ascii(',"position":"1~');
    this.#bytes(buffer, entry.logAt, LOG_ID_BYTES);
    this.#number('.', entry.s, 36);
    if (entry.time !== this.#lastTime) this.#lastTimeJson = `","time":${entry.time}`;
    this.#lastTime = entry.time;
    this.#ascii(this.#lastTimeJson);
    if (entry.hasUser && !entry.isOfUser(ANONYMOUS)) {
      this.#ascii(',"user":"');
      this.#lengthPrefixed(buffer, entry.userAt);
      this.#ascii('"');
    }
    if (seq > 0) {
      this.#ascii(',"publisher":"');
      this.#lengthPrefixed(buffer, entry.publisherAt);
      this.#number('","seq":', seq, 10);
    }
    this.#ascii('}');
  }

  #utf8(text: string): void {
    this.reserve(3 * text.length);
    this.at += this.buffer.write(text, this.at);
  }

  #ascii(text: string): void {
    const { buffer, at } = this;
    for (let i = 0; i < text.length; i++) buffer[at + i] = text.charCodeAt(i);
    this.at += text.length;
  }

  #lengthPrefixed(from: Buffer, at: number): void {
    this.#bytes(from, at + 1, from[at]!);
  }

  #bytes(from: Buffer, start: number, length: number): void {
    const { buffer, at } = this;
    for (let i = 0; i < length; i++) buffer[at + i] = from[start + i]!;
    this.at += length;
  }

  #number(prefix: string, value: number, radix: number): void {
    this.#ascii(prefix);
    // skip one byte for each digit, and then write the digits backwards
    for (let power = 1; power === 1 || power <= value; power *= radix) this.at++;
    let at = this.at;
    let rest = value;
    do {
      const higher = Math.floor(rest / radix);
      this.buffer[--at] = DIGITS.charCodeAt(rest - higher * radix);
      rest = higher;
    } while (rest > 0);
  }
}

const writer = new BatchWriter(1_024);

/** An object with the entries as its `messages`, and the fields of `others`, which has at least one. */
export function batchJson(entries: readonly EntryBytes[], others: object): Uint8Array {
  return writer.write(entries, others);
}
