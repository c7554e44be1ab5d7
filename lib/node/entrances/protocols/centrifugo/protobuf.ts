/** Reads and writes the messages of schema.ts as Protobuf. In a frame, each message is prefixed with its length. */
import { isUtf8 } from 'node:buffer';
import { type Reader, reader, type Writer, writer } from 'protons-runtime';
import { HalodError } from '../../../../base/errors.js';
import { checkMessageCount } from '../../../../wire/client/codec-json.js';
import type { Data } from '../../../../wire/messages.js';
import type { FieldType, MessageSchema, SchemaField } from './schema.js';

type Values = Record<string, unknown>;

/** The wire types of Protobuf that the schema needs. */
const VARINT = 0;
const LENGTH_DELIMITED = 2;

/** Enough for a frame that has as many commands as are allowed. */
const FIELDS_MAX = 16_384;

const mapEntrySchemas = new Map<FieldType, MessageSchema>();
const fieldsByNumber = new WeakMap<MessageSchema, ReadonlyMap<number, readonly [string, SchemaField]>>();

/** How many more fields the current frame may have. A megabyte can hold half a million, which would block the event loop. */
let fieldsLeft = 0;

/** @throws HalodError `bad-request`, `too-large` */
export function readProtobuf(frame: Buffer, schema: MessageSchema): object[] {
  const input = reader(frame);
  const messages: object[] = [];
  fieldsLeft = FIELDS_MAX;
  try {
    while (input.pos < input.len) {
      messages.push(readMessage(input, schema));
      checkMessageCount(messages.length);
    }
    return messages;
  } catch (error) {
    throw error instanceof HalodError ? error : new HalodError('bad-request', 'the frame is not valid Protobuf');
  }
}

function readMessage(input: Reader, schema: MessageSchema): Values {
  const length = input.uint32();
  const end = input.pos + length;
  if (end > input.len) throw new RangeError('a message is longer than its frame');
  const fields = fieldsOf(schema);
  const message: Values = {};
  while (input.pos < end) {
    fieldsLeft--;
    if (fieldsLeft < 0) throw new HalodError('too-large', `the frame has more than ${FIELDS_MAX} fields`);
    // a tag is the field's number, followed by three bits for the wire type
    const tag = input.uint32();
    const known = fields.get(tag >>> 3);
    if (known === undefined) input.skipType(tag & 7);
    else readField(input, tag & 7, message, ...known);
  }
  if (input.pos !== end) throw new RangeError('a field is longer than its message');
  return message;
}

function fieldsOf(schema: MessageSchema): ReadonlyMap<number, readonly [string, SchemaField]> {
  let fields = fieldsByNumber.get(schema);
  if (fields === undefined) {
    fields = new Map(Object.entries(schema).map((field) => [field[1][0], field]));
    fieldsByNumber.set(schema, fields);
  }
  return fields;
}

function readField(input: Reader, wireType: number, message: Values, name: string, field: SchemaField): void {
  const [, type, form] = field;
  if (wireType !== wireTypeOf(type)) throw new TypeError('a field has another type');
  if (form === 'map') {
    const { key = '', value = {} } = readMessage(input, mapEntryOf(type));
    // without a prototype, because clients choose the keys
    message[name] ??= Object.create(null);
    (message[name] as Values)[key as string] = value;
  } else if (form === 'list') {
    message[name] ??= [];
    (message[name] as unknown[]).push(readValue(input, type));
  } else message[name] = readValue(input, type);
}

function readValue(input: Reader, type: FieldType): unknown {
  if (typeof type === 'object') return readMessage(input, type);
  if (type === 'uint64') return Number(input.uint64());
  if (type !== 'string' && type !== 'data') return input[type]();
  // a copy, so that a waiting message does not keep its whole frame in memory
  const bytes = Buffer.from(input.bytes());
  if (type === 'data') return bytes;
  // the library would silently replace invalid bytes, and so change a channel's name
  if (!isUtf8(bytes)) throw new TypeError('a string is not UTF-8');
  return bytes.toString();
}

export function writeProtobuf(message: object, schema: MessageSchema): Uint8Array {
  const output = writer();
  writeValue(output, schema, message);
  return output.finish();
}

function writeValue(output: Writer, type: FieldType, value: unknown): void {
  if (typeof type === 'object') {
    // `fork` and `ldelim` prefix what is written between them with its length
    output.fork();
    for (const name in type) {
      const field = (value as Values)[name];
      if (field !== undefined) writeField(output, type[name]!, field);
    }
    output.ldelim();
  } else if (type === 'string' || type === 'data') output.bytes(bytesOf(value as Data));
  else if (type === 'uint64') output.uint64Number(value as number);
  else output[type](value as never);
}

function writeField(output: Writer, [number, type, form]: SchemaField, field: unknown): void {
  const isMap = form === 'map';
  let values = form === undefined ? [field] : (field as unknown[]);
  if (isMap) values = Object.entries(field as Values).map(([key, value]) => ({ key, value }));
  for (const value of values) {
    output.uint32((number << 3) | wireTypeOf(type));
    writeValue(output, isMap ? mapEntryOf(type) : type, value);
  }
}

function bytesOf(data: Data): Uint8Array {
  return typeof data === 'string' ? Buffer.from(data) : data;
}

/** Protobuf encodes a map as a list of key-value messages. */
function mapEntryOf(type: FieldType): MessageSchema {
  if (!mapEntrySchemas.has(type)) mapEntrySchemas.set(type, { key: [1, 'string'], value: [2, type] });
  return mapEntrySchemas.get(type)!;
}

function wireTypeOf(type: FieldType): number {
  return typeof type === 'object' || type === 'string' || type === 'data' ? LENGTH_DELIMITED : VARINT;
}
