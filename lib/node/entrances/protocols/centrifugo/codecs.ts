/** The two encodings of Centrifugo's client protocol: frames to commands, and replies to frames. */
import { isUtf8 } from 'node:buffer';
import { HalodError } from '../../../../base/errors.js';
import { checkMessageCount, isObject } from '../../../../wire/client/codec-json.js';
import type { Entry } from '../../../../wire/entry/entry.js';
import { isData, parseCommands, parseData, TOO_DEEP, tooDeep, unescaped } from '../../../../wire/json.js';
import type { Data } from '../../../../wire/messages.js';
import { isLongerThan } from '../../../../wire/names.js';
import { checkSize } from '../../../../wire/payload.js';
import { type ClientFrame, webSocketBinaryFrame, webSocketTextFrame } from '../../connections/frames.js';
import { readProtobuf, writeProtobuf } from './protobuf.js';
import { publicationOf, toJson } from './publication.js';
import { COMMAND, type FieldType, type ProtocolCommand, type ProtocolReply, REPLY } from './schema.js';

export class ProtocolCodec {
  /** @throws HalodError */
  readonly read: (frame: Buffer) => readonly ProtocolCommand[];
  readonly frameOf: (reply: ProtocolReply) => ClientFrame;
  /** Only this entry's frames are cached, because all readers of a channel get an entry one after the other. */
  #lastEntry: Entry | undefined;
  /** The entry's frames by offset. Readers have different offsets only if they know different logs of the channel. */
  readonly #frames = new Map<number | undefined, ClientFrame>();
  #lastOffset: number | undefined;
  #lastFrame: ClientFrame = '';

  constructor(read: ProtocolCodec['read'], frameOf: ProtocolCodec['frameOf']) {
    this.read = read;
    this.frameOf = frameOf;
  }

  /** Runs for every delivery, so the last frame is cached outside the map. */
  publicationFrameOf(entry: Entry, offset: number | undefined): ClientFrame {
    if (entry === this.#lastEntry && offset === this.#lastOffset) return this.#lastFrame;
    if (entry === this.#lastEntry) this.#frames.set(this.#lastOffset, this.#lastFrame);
    else if (this.#frames.size > 0) this.#frames.clear();
    const { channel } = entry;
    this.#lastFrame =
      this.#frames.get(offset) ?? this.frameOf({ push: { channel, pub: publicationOf(entry, offset) } });
    this.#lastEntry = entry;
    this.#lastOffset = offset;
    return this.#lastFrame;
  }
}

/** How deep `data` is nested in a command, as in `{"publish":{"data":…}}`. */
const DATA_DEPTH = 2;
const ESCAPE_CHARS = 6;

function readJson(frame: Buffer): readonly ProtocolCommand[] {
  if (!isUtf8(frame)) throw new HalodError('bad-json', 'the frame is not UTF-8');
  const commands = parseCommands(frame, DATA_DEPTH);
  checkMessageCount(commands.length);
  return commands.map((command) => checked(command, COMMAND) as ProtocolCommand);
}

export const JSON_CODEC = new ProtocolCodec(readJson, (reply) => webSocketTextFrame(toJson(reply)));
export const PROTOBUF_CODEC = new ProtocolCodec(
  (frame) => readProtobuf(frame, COMMAND),
  (reply) => webSocketBinaryFrame(writeProtobuf(reply, REPLY)),
);

/** Returns the known fields of a JSON value. A field that is null counts as absent. @throws HalodError if one has another type */
function checked(value: unknown, type: FieldType): unknown {
  const hasType = typeof type === 'string' ? HAS_TYPE[type](value) : isObject(value);
  if (!hasType) throw new HalodError('bad-request', 'a field of a command has the wrong type');
  if (typeof type === 'string') return value;
  const message: Record<string, unknown> = {};
  for (const name in type) {
    const [, fieldType, form] = type[name]!;
    const field = (value as Record<string, unknown>)[name];
    if (field !== undefined && field !== null)
      message[name] = (form === 'map' ? checkedMap : checked)(field, fieldType);
  }
  return message;
}

function checkedMap(map: unknown, type: FieldType): unknown {
  // throws unless `map` is an object; the result has no prototype, because clients choose the keys
  checked(map, {});
  const entries = Object.entries(map as object).map(([key, value]) => [key, checked(value, type)]);
  return Object.setPrototypeOf(Object.fromEntries(entries), null);
}

const HAS_TYPE: Readonly<Record<Extract<FieldType, string>, (value: unknown) => boolean>> = {
  bool: (value) => typeof value === 'boolean',
  string: (value) => typeof value === 'string',
  int32: (value) => typeof value === 'number' && value === (value | 0),
  uint32: (value) => typeof value === 'number' && value === value >>> 0,
  uint64: (value) => Number.isInteger(value) && (value as number) >= 0,
  // the parser has left it as text
  data: () => true,
};

/**
 * Converts the data of a publish to the form that halod stores. Protobuf carries bytes, but valid JSON is stored as
 * JSON, so that clients of other protocols get a value.
 *
 * The text changes in only two ways. An object or a list is put on one line. A text over the size limit loses its
 * needless escapes, because PHP and Python write each non-ASCII letter as `\uXXXX`.
 * @throws HalodError `bad-request`, `too-large`
 */
export function dataOf(sent: Data | typeof TOO_DEEP | undefined, messageSize: number): Data {
  if (sent === TOO_DEEP) throw tooDeep();
  if (sent === undefined || sent.length === 0) throw new HalodError('bad-request', 'data is missing');
  const mayFitUnescaped = typeof sent === 'string' && sent.length <= messageSize * ESCAPE_CHARS;
  if (mayFitUnescaped && isLongerThan(sent, messageSize)) return checkSize(unescaped(sent), 'data', messageSize);
  checkSize(sent, 'data', messageSize);
  if (typeof sent === 'string' || !isUtf8(sent)) return sent;
  const text = Buffer.from(sent).toString();
  if (isData(text)) return text;
  try {
    return /^[{[]/.test(text) ? parseData(text) : sent;
  } catch {
    return sent;
  }
}
