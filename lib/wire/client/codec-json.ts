/**
 * Frames between clients and nodes as JSON. Reads and checks every field of messages from clients and apps, and writes the
 * answers of a node. Data is passed on as the text that came in, without being decoded.
 */

import { plainError } from '../../base/error-meanings.js';
import { type ErrorBody, HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { checkForTypos } from '../../base/misspelling.js';
import { decodeStrictBase64, encodeBase64 } from '../base64.js';
import { bufferOver, isUint } from '../bytes.js';
import { ANONYMOUS, type Entry, positionAfter, shownFieldsOf } from '../entry/entry.js';
import { type Fields, parseMessages, TOO_DEEP, tooDeep } from '../json.js';
import { fieldsOfKind, isEnd, jsonOfKind, kindOf } from '../message-kind.js';
import type { ClientMessage, Data, PresenceRequest, PublishItem, ServerMessage, WireMessage } from '../messages.js';
import { PUBLISHER_NAME } from '../names.js';
import { checkSize } from '../payload.js';
import { startWithLast } from '../position/after.js';
import type { History } from '../queries.js';
import { KEY_FIELDS, keyFieldsOf } from './key-fields.js';
import { readPresenceRequest } from './presence-request.js';

/** Gets the messages of a frame one by one, and the errors of those that are invalid. */
export interface MessageHandler {
  message(message: ClientMessage): void;
  onInvalidMessage(error: ErrorBody, ref: number | undefined, channel: string | undefined): void;
}

/** A publish over HTTP: one message, or several of which each has its own result. */
export interface PublishCall {
  readonly single: boolean;
  readonly items: readonly PublishItem[];
  /** If one message is sent to many channels: the size of its data, summed over all channels but the first. */
  readonly repeatedBytes?: number;
}

/** @throws HalodError if the frame as a whole cannot be read: the connection is then closed */
export function readJsonFrame(
  frame: Buffer | string,
  handler: MessageHandler,
  messageSize = LIMITS.dataBytesMax,
): void {
  readFrame(parseMessages(frame), (item) => jsonDataOf(item, messageSize), handler);
}

/** Extracts the data of a message to publish, and checks its size. JSON and MessagePack each have their own implementation. */
type DataOf = (item: Fields) => Data;

/** Looks for misspelled names. @throws HalodError */
type CheckFields = (names: readonly string[]) => void;

/** Checks a decoded frame, which is one message or a list of them. */
export function readFrame(value: unknown, dataOf: DataOf, handler: MessageHandler): void {
  if (!Array.isArray(value)) return readMessage(value, dataOf, handler);
  checkMessageCount(value.length);
  for (const element of value) readMessage(element, dataOf, handler);
}

/** Checks a message with `channels` once, under an empty name, and copies it for each channel. @throws HalodError if the message itself is not valid */
function toEachChannel({ channels, ...message }: Fields, dataOf: DataOf, checkFields: CheckFields): PublishCall {
  const conflictingField = message['channel'] ?? message['messages'] ?? message['seq'];
  if (!Array.isArray(channels) || conflictingField !== undefined)
    throw new HalodError('bad-request', 'channels is a list of names, and goes without channel, messages and seq');
  checkMessageCount(channels.length);
  const item = readItemOrError({ ...message, channel: '' }, dataOf, checkFields);
  if (item.error !== undefined) throw item.error;
  // the core checks the names, and refuses any that is not a string
  const items = channels.map((channel) => ({ ...item, channel: channel as string }));
  return { single: false, items, repeatedBytes: item.data.length * Math.max(0, items.length - 1) };
}

/** @throws HalodError if the body as a whole cannot be read */
export function readPublishBody(text: string, messageSize = LIMITS.dataBytesMax): PublishCall {
  const dataOf: DataOf = (item) => jsonDataOf(item, messageSize);
  const checkFields: CheckFields = (names) => checkForTypos('field', names, ITEM_FIELDS);
  const value = parseMessages(text);
  if (!isObject(value)) throw new HalodError('bad-request', 'the body must be a JSON object');
  if (value['channels'] !== undefined && value['channels'] !== null) return toEachChannel(value, dataOf, checkFields);
  if (value['messages'] === undefined) {
    // in a body without `channel`, an unknown field may be a misspelling of `messages`
    const fields = value['channel'] === undefined ? [...ITEM_FIELDS, 'messages'] : ITEM_FIELDS;
    return { single: true, items: [readItemOrError(value, dataOf, (names) => checkForTypos('field', names, fields))] };
  }
  // refuse these at the top level, because ignoring them would store the messages differently than their sender intended
  const misplaced = ['as', 'keep', 'end', ...KEY_FIELDS].find((name) => value[name] !== undefined);
  if (misplaced !== undefined) throw new HalodError('bad-request', `${misplaced} belongs into each of the messages`);
  const messages = checkMessages(value['messages']);
  return { single: false, items: messages.map((item) => readItemOrError(item, dataOf, checkFields)) };
}

/** `parseMessages` has left `data` as JSON text. */
function jsonDataOf({ data, encoding }: Fields, messageSize: number): Data {
  if (encoding !== undefined && encoding !== 'base64')
    throw new HalodError('bad-request', 'encoding must be base64 or absent');
  if (data === TOO_DEEP) throw tooDeep();
  const json = data as string;
  if (encoding === undefined) return checkSize(json, 'data', messageSize);
  // only a string is parsed, because a long list would block the event loop
  return checkSize(decodeStrictBase64(json.startsWith('"') && JSON.parse(json)), 'data', messageSize);
}

function readMessage(value: unknown, dataOf: DataOf, handler: MessageHandler): void {
  let message: ClientMessage;
  try {
    if (!isObject(value)) throw new HalodError('bad-request', 'a message must be an object');
    message = parseMessage(value, dataOf);
  } catch (error) {
    if (!(error instanceof HalodError)) throw error;
    const { ref, channel } = isObject(value) ? value : {};
    handler.onInvalidMessage(
      error.toBody(),
      isUint(ref) ? ref : undefined,
      typeof channel === 'string' ? channel.slice(0, LIMITS.channelBytesMax) : undefined,
    );
    return;
  }
  handler.message(message);
}

function parseMessage(value: Fields, dataOf: DataOf): ClientMessage {
  const type = value['type'];
  switch (type) {
    case 'connect':
      return {
        type,
        ...optionalText(value, 'user', LIMITS.userBytesMax),
        ...optionalText(value, 'token', LIMITS.tokenBytesMax),
        ...(value['relay'] === true ? { relay: true } : {}),
        ...(value['heartbeats'] === true ? { heartbeats: true } : {}),
        ...optionalAfter(value),
      };
    case 'subscribe':
      return {
        type,
        channel: channelOf(value),
        ...optionalAfter(value),
        ...optionalPresence(value),
        ...(value['wasChosen'] === true ? { wasChosen: true } : {}),
      };
    case 'state':
      return { type, channel: channelOf(value), state: value['state'] };
    case 'unsubscribe':
      return { type, channel: channelOf(value) };
    case 'publish': {
      const messages = checkMessages(value['messages']);
      return { type, ref: refOf(value), messages: messages.map((item) => readItemOrError(item, dataOf)) };
    }
    case 'history': {
      const { limit, match, wait = 0 } = value;
      if (limit !== undefined && (!isUint(limit) || limit === 0)) {
        throw new HalodError('bad-request', 'limit must be a whole number from 1 on');
      }
      if (!isUint(wait)) throw new HalodError('bad-request', 'wait must be a whole number of seconds');
      return {
        type,
        ref: refOf(value),
        // the reader of the pattern checks `match`
        ...(match === undefined ? { channel: channelOf(value) } : { channel: '', match: match as string, wait }),
        ...optionalAfter(value),
        ...optionalBefore(value),
        ...(value['writer'] === true && { writer: true }),
        ...(limit === undefined ? {} : { limit }),
      };
    }
    case 'presence':
      return { type, ref: refOf(value), channel: channelOf(value) };
    case 'refresh': {
      const { token } = value;
      if (typeof token !== 'string') throw new HalodError('unauthorized', 'token must be a string');
      if (token.length > LIMITS.tokenBytesMax) throw plainError('unauthorized');
      return { type, token };
    }
    case 'ping':
      return { type };
    default:
      throw new HalodError('bad-request', unknownType(type));
  }
}

/** If the type is not a string, it can be a value of any size and depth, so the error does not quote it. */
function unknownType(type: unknown): string {
  if (typeof type !== 'string') return `the type of a message must be a string, not ${typeof type}`;
  return `unknown message type ${JSON.stringify(type.slice(0, 40))}`;
}

/**
 * Over HTTP, a misspelling of these fields is an error. Over WebSocket it is ignored, because the client may be newer
 * than the node.
 */
const ITEM_FIELDS = [
  'channel',
  'data',
  'id',
  'as',
  'keep',
  'end',
  'encoding',
  'publisher',
  'seq',
  'ageMs',
  ...KEY_FIELDS,
];

/** Reads a message to publish. If it is not valid, the result has an `error`. */
function readItemOrError(item: unknown, dataOf: DataOf, checkFields?: CheckFields): PublishItem {
  try {
    if (isObject(item)) checkFields?.(Object.keys(item));
    return readItem(item, dataOf);
  } catch (error) {
    if (error instanceof HalodError) return { channel: '', data: '', error };
    throw error;
  }
}

/** Checks all fields, but leaves the length and characters of the channel, the id and `as` to the core. */
function readItem(item: unknown, dataOf: DataOf): PublishItem {
  if (!isObject(item)) throw new HalodError('bad-request', 'a message to publish must be an object');
  const { id, publisher, seq, ageMs, as } = item;
  const channel = channelOf(item);
  const kind = kindOf(item);
  if (item['data'] === undefined && !isEnd(kind)) throw new HalodError('bad-request', 'data is missing');
  if (kind === 'ephemeral' && publisher !== undefined) {
    throw new HalodError('bad-request', 'a message with "keep": false has no number: leave out publisher and seq');
  }
  if (id !== undefined && typeof id !== 'string') throw new HalodError('bad-id', 'id must be a string');
  if (publisher !== undefined && (typeof publisher !== 'string' || !PUBLISHER_NAME.test(publisher))) {
    throw new HalodError('bad-request', 'publisher must be a string of 8 to 32 base64url characters');
  }
  if ((publisher === undefined) !== (seq === undefined)) {
    throw new HalodError('bad-request', 'publisher and seq must be given together');
  }
  if (seq !== undefined && (!isUint(seq) || seq === 0)) throw new HalodError('bad-request', 'seq counts from 1');
  if (ageMs !== undefined && !isUint(ageMs)) throw new HalodError('bad-request', 'ageMs must be a whole number');
  if (as !== undefined && typeof as !== 'string')
    throw new HalodError('bad-request', 'as must be a string that names a user');
  if (as !== undefined && publisher !== undefined) {
    throw new HalodError('bad-request', 'a numbered message must not have `as`: leave out `as`, or publisher and seq');
  }
  const data = item['data'] === undefined ? 'null' : dataOf(item);
  // assigned one by one, because spreads would double the time to read a publish
  const read: { -readonly [Name in keyof PublishItem]: PublishItem[Name] } = { channel, data };
  if (id !== undefined) read.id = id;
  if (publisher !== undefined) read.publisher = publisher;
  if (seq !== undefined) read.seq = seq;
  if (ageMs !== undefined) read.ageMs = ageMs;
  if (item['follows'] === true) read.follows = true;
  if (kind !== undefined) read.kind = kind;
  if (as !== undefined) read.as = as;
  const keyFields = keyFieldsOf(item, kind);
  return keyFields === null ? read : Object.assign(read, keyFields);
}

/** A message as JSON, the same for all transports. */
export function entryJson(entry: Entry): string {
  return `{${entryFields(entry)}`;
}

/** Like `entryJson`, but without the opening brace, so that other fields can be put in front. */
export function entryFields(entry: Entry, position = positionAfter(entry)): string {
  const { data } = entry;
  const json = typeof data === 'string' ? data : `"${bufferOver(data).toString('base64')}","encoding":"base64"`;
  // an id that halod has generated needs no escapes
  const isIdGenerated = entry.explicitId === '';
  const id = isIdGenerated ? entry.id : escaped(entry.id);
  const user = hasUser(entry) ? `,"user":"${escaped(entry.user)}"` : '';
  const numbering = entry.seq > 0 ? `,"publisher":"${entry.publisher}","seq":${entry.seq}` : '';
  const tagged = shownFieldsOf(entry);
  const more = tagged === null ? '' : `,${JSON.stringify(tagged).slice(1, -1)}`;
  return `"id":"${id}","channel":"${escaped(entry.channel)}","data":${json},"position":"${position}","time":${entry.time}${user}${numbering}${jsonOfKind(entry.kind)}${more}}`;
}

/** The user is '' in a message of the app itself. */
function hasUser({ user }: Entry): boolean {
  return user !== '' && user !== ANONYMOUS;
}

const NEEDS_NO_ESCAPES = /^[\w@.:/~+-]*$/;

/** Escapes a text for JSON. For a short text that needs no escapes, this takes a third of the time of JSON.stringify. */
function escaped(text: string): string {
  return NEEDS_NO_ESCAPES.test(text) ? text : JSON.stringify(text).slice(1, -1);
}

/** The frame of a message on a WebSocket, from `entryFields`. */
export function messageJson(fields: string): string {
  return `{"type":"message",${fields}`;
}

/** The message as an object, in which bytes stay bytes, without `encoding`. */
export function wireMessageOf(entry: Entry): WireMessage & { encoding?: never } {
  return {
    id: entry.id,
    channel: entry.channel,
    data: typeof entry.data === 'string' ? JSON.parse(entry.data) : entry.data,
    position: positionAfter(entry),
    time: entry.time,
    ...(hasUser(entry) ? { user: entry.user } : {}),
    ...(entry.seq > 0 ? { publisher: entry.publisher, seq: entry.seq } : {}),
    ...fieldsOfKind(entry.kind),
    ...shownFieldsOf(entry),
  };
}

/**
 * A message in the response to a `history` request. For JSON the stored text is used, because parsing and writing a
 * megabyte would block the event loop for ten milliseconds.
 */
export class HistoryMessage implements WireMessage {
  readonly entry: Entry;
  readonly position: string;
  #json: string | undefined;

  /** `position`: by default the position in the channel; a reader of a pattern gets that of the pattern. */
  constructor(entry: Entry, position = positionAfter(entry)) {
    this.entry = entry;
    this.position = position;
  }

  get json(): string {
    this.#json ??= `{${entryFields(this.entry, this.position)}`;
    return this.#json;
  }

  get id(): string {
    return this.entry.id;
  }

  get channel(): string {
    return this.entry.channel;
  }

  get data(): unknown {
    return wireMessageOf(this.entry).data;
  }

  get time(): number {
    return this.entry.time;
  }
}

export function serverJson(message: ServerMessage): string {
  if (message.type === 'message') return JSON.stringify(withBase64(message));
  if (message.type !== 'history') return JSON.stringify(message);
  const { type, ref, ...answer } = message;
  return `{"type":"history","ref":${ref},${historyJson(answer).slice(1)}`;
}

export function historyJson({ messages, edited, ...rest }: History): string {
  const list = (all: History['messages']): string =>
    all.map((m) => (m instanceof HistoryMessage ? m.json : JSON.stringify(withBase64(m)))).join();
  const edits = edited === undefined ? '' : `"edited":[${list(edited)}],`;
  return `{"messages":[${list(messages)}],${edits}${JSON.stringify(rest).slice(1)}`;
}

/** JSON has no bytes, so they become base64, with `encoding: 'base64'`. */
function withBase64<T extends WireMessage>(message: T): T {
  if (!(message.data instanceof Uint8Array)) return message;
  return { ...message, data: encodeBase64(message.data), encoding: 'base64' };
}

export function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array);
}

export function checkMessageCount(count: number): void {
  if (count > LIMITS.batchMessagesMax) {
    throw new HalodError('too-large', `more than ${LIMITS.batchMessagesMax} messages at once`);
  }
}

function checkMessages(value: unknown): readonly unknown[] {
  if (!Array.isArray(value)) throw new HalodError('bad-request', 'messages must be a list');
  checkMessageCount(value.length);
  return value;
}

function refOf({ ref }: Fields): number {
  if (!isUint(ref)) throw new HalodError('bad-request', 'ref must be a whole number');
  return ref;
}

/** The core checks the name itself. */
function channelOf({ channel }: Fields): string {
  if (typeof channel !== 'string') throw new HalodError('bad-channel', 'channel must be a string');
  return channel;
}

function optionalText<K extends 'user' | 'token'>(value: Fields, key: K, max: number): { [P in K]?: string } {
  const text = value[key];
  if (text === undefined || text === null) return {};
  if (typeof text !== 'string') throw new HalodError('bad-request', `${key} must be a string`);
  if (text.length > max) throw new HalodError('too-large', `${key} is longer than ${max} bytes`);
  return { [key]: text } as { [P in K]?: string };
}

/** `last: 50` means the same as `after: 'last-50'`. */
function optionalAfter({ after, last }: Fields): { after?: string } {
  if (last !== undefined && last !== null) return { after: startWithLast(last) };
  return after === undefined || after === null ? {} : { after: positionText(after) };
}

function optionalBefore({ before }: Fields): { before?: string } {
  return before === undefined || before === null ? {} : { before: positionText(before) };
}

function positionText(value: unknown): string {
  if (typeof value !== 'string') throw new HalodError('bad-position', 'a position must be a string');
  if (value.length > LIMITS.positionBytesMax) throw plainError('bad-position');
  return value;
}

function optionalPresence(value: Fields): { presence?: PresenceRequest } {
  const presence = readPresenceRequest(value['presence']);
  return presence === undefined ? {} : { presence };
}
