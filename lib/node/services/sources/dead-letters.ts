/** Converts what a source cannot publish into a message for its dead-letter channel ("Dead letters" in docs/sources.md). */

import { isUtf8 } from 'node:buffer';
import { hash } from 'node:crypto';
import { LIMITS } from '../../../base/limits.js';
import type { Source, SourceEntry } from '../../../config/source.js';
import { fieldsIn, Unreadable } from '../../../config/source-fields.js';
import { bufferOver } from '../../../wire/bytes.js';
import { checkId, isLongerThan } from '../../../wire/names.js';
import { INLINE_BYTES_MAX, storedBytesOf } from './checkpoints.js';
import { deadLetterChannelOfSource, type SourceMessage } from './message.js';

/** An id or a field is cut to this length. No valid one is that long. */
const NAME_LENGTH_MAX = LIMITS.channelBytesMax + 1;

/** What a dead letter says besides the original data. It has no `data`, so `halod groups retry` never takes it for a job. */
interface Header {
  readonly id: string;
  readonly reason: string;
  readonly channel?: string;
  readonly fields?: Record<string, unknown> | undefined;
  readonly truncated: boolean;
}

export class DeadLetters {
  readonly channel: string;
  readonly #sourceName: string;
  readonly #fieldNames: readonly string[];
  readonly #messageSize: number;
  readonly #redact: (text: string) => string;

  constructor(source: Source, messageSize: number, redact: (text: string) => string) {
    this.channel = deadLetterChannelOfSource(source.name);
    this.#sourceName = source.name;
    this.#fieldNames = fieldsIn(source.channel);
    this.#messageSize = messageSize;
    this.#redact = redact;
  }

  /** The dead letter of an entry that could not become a message. */
  ofEntry(entry: SourceEntry, why: string): SourceMessage {
    const { json, fields } = entry;
    const id = `${this.#sourceName}:${entry.id}`;
    const names = this.#fieldNames.filter((name) => Object.hasOwn(fields ?? {}, name));
    const isReadable = typeof json === 'string' || (json instanceof Uint8Array && !(json instanceof Unreadable));
    const header = {
      id: id.slice(0, NAME_LENGTH_MAX),
      reason: this.#redact(why),
      fields: names.length > 0 ? Object.fromEntries(names.map((name) => [name, fieldOf(fields![name])])) : undefined,
      truncated: !isReadable,
    };
    // Readers get one message for each id, so a substitute must be unique, and the same whenever the entry is read.
    const messageId =
      entry.id !== undefined && isValidId(id) ? id : hash('sha256', JSON.stringify([id, entry.position]));
    return this.#letterOf(messageId, header, isReadable ? json : '', INLINE_BYTES_MAX);
  }

  /** The dead letter of a message that its channel has refused. `roomBytes`: what it may take in a checkpoint. */
  ofMessage({ channel, id, json }: SourceMessage, why: string, roomBytes: number): SourceMessage {
    // several channels may refuse one entry, and readers get one message for each id
    const messageId = hash('sha256', JSON.stringify([id, channel]));
    return this.#letterOf(messageId, { id, reason: this.#redact(why), channel, truncated: false }, json, roomBytes);
  }

  /** Keeps the longest beginning of the original with which the letter fits into a message and into a checkpoint. */
  #letterOf(id: string, header: Header, given: string | Uint8Array, roomBytes: number): SourceMessage {
    const original = textOrBytesOf(given);
    const letterWith = (length: number): SourceMessage => {
      const truncated = header.truncated || length < original.length;
      const kept =
        typeof original === 'string'
          ? { text: original.slice(0, length) }
          : { base64: original.toString('base64', 0, length) };
      return { channel: this.channel, id, json: JSON.stringify({ ...header, truncated, ...kept }) };
    };
    const fits = (letter: SourceMessage): boolean =>
      !isLongerThan(letter.json, this.#messageSize) && storedBytesOf([letter]) <= roomBytes;
    let tooLong = Math.min(original.length, this.#messageSize);
    const longest = letterWith(tooLong);
    if (fits(longest)) return longest;
    // Escapes make the size hard to predict. The search never splits a surrogate pair, whose half takes more bytes than the whole.
    let fitting = 0;
    while (tooLong - fitting > 1) {
      const middle = (fitting + tooLong) >> 1;
      if (fits(letterWith(middle))) fitting = middle;
      else tooLong = middle;
    }
    return letterWith(fitting);
  }
}

function textOrBytesOf(value: string | Uint8Array): string | Buffer {
  if (typeof value === 'string') return value;
  return isUtf8(value) ? bufferOver(value).toString() : bufferOver(value);
}

/** An array is given as JSON. Null for a value that cannot fill a placeholder, such as an object. */
function fieldOf(value: unknown): string | { base64: string } | null {
  if (Array.isArray(value))
    return JSON.stringify(value.slice(0, NAME_LENGTH_MAX).map(elementOf)).slice(0, NAME_LENGTH_MAX);
  return elementOf(value);
}

function elementOf(value: unknown): string | { base64: string } | null {
  const content = value instanceof Uint8Array ? textOrBytesOf(value) : value;
  if (Buffer.isBuffer(content)) return { base64: content.toString('base64', 0, NAME_LENGTH_MAX) };
  return content === undefined || typeof content === 'object' ? null : String(content).slice(0, NAME_LENGTH_MAX);
}

function isValidId(id: string): boolean {
  try {
    checkId(id);
    return true;
  } catch {
    return false;
  }
}
