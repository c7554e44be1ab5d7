/** Reads the data and the fields of a source's entry, which fill the `{field}` placeholders in its option `channel`. */
import { isUtf8 } from 'node:buffer';
import { HalodError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { parseData, replaceTokens } from '../wire/json.js';
import { checkSize } from '../wire/payload.js';
import type { SourceEntry } from './source.js';

/** Stands in for the data of an entry that the queue cannot send. */
export class Unreadable extends Uint8Array {
  readonly why: string;

  constructor(why: string) {
    super();
    this.why = why;
  }
}

const FIELD = /\{([^{}]+)\}/g;
const UTF_8 = new TextDecoder('utf-8', { fatal: true });

/** A channel such as `orders:{customer}`, split into literal text (even indices) and field names (odd indices). */
export type Template = readonly string[];

export function templateOf(channel: string): Template {
  return channel.split(FIELD);
}

export function fieldsIn(channel: string): string[] {
  return templateOf(channel).filter((_, i) => i % 2 === 1);
}

/**
 * The distinct channels of the entry: one, or one for each element if a field is an array. `json` is the entry's data as text.
 * @throws Error if a field is missing or unusable
 */
export function fillTemplate(
  template: Template,
  entry: SourceEntry,
  json: string,
  { skipsBadElements = false } = {},
): string[] {
  const values = template.map((part, i) => (i % 2 === 0 ? part : fieldOf(part, entry, json, skipsBadElements)));
  const [array, otherArray] = new Set(template.filter((_, i) => Array.isArray(values[i])));
  if (array === undefined) return [values.join('')];
  if (otherArray !== undefined)
    throw new Error(`its fields ${array} and ${otherArray} are arrays, but only one may be`);
  const elements = new Set(values.find((value) => Array.isArray(value)));
  return Array.from(elements, (element) => values.map((value) => (Array.isArray(value) ? element : value)).join(''));
}

/** Whether the entry has this field; undefined if its data cannot be read. */
export function hasField(entry: Pick<SourceEntry, 'json' | 'fields'>, name: string): boolean | undefined {
  if (Object.hasOwn(entry.fields ?? {}, name)) return true;
  try {
    return ownValue(JSON.parse(readJson(entry.json)), name) !== undefined;
  } catch {
    return undefined;
  }
}

/** @throws Error that says why the data cannot be published */
export function readJson(given: string | Uint8Array, messageSize: number = LIMITS.largeDataBytesMax): string {
  if (typeof given !== 'string' && !(given instanceof Uint8Array)) throw new Error('json must be a string or bytes');
  if (given instanceof Unreadable) throw new Error(given.why);
  checkSize(given, 'data', messageSize);
  if (typeof given !== 'string' && !isUtf8(given)) throw new Error('it has bytes that are not UTF-8');
  try {
    return parseData(typeof given === 'string' ? given : UTF_8.decode(given));
  } catch (error) {
    throw error instanceof HalodError && error.code !== 'bad-json' ? error : new Error('its data is not JSON');
  }
}

/** Parses JSON with its numbers as texts where rounding would change them, because a rounded number could name another channel. */
export function parseWithoutRounding(json: string): unknown {
  const isExact = (token: string): boolean => token[0] === '"' || Number.isSafeInteger(Number(token));
  return JSON.parse(replaceTokens(json, (token) => (isExact(token) ? token : `"${token}"`)));
}

function fieldOf(name: string, { fields }: SourceEntry, json: string, skipsBadElements: boolean): string | string[] {
  const value = ownValue(fields, name) ?? fieldOfJson(name, json);
  if (isMissing(value)) throw new Error(`it has no field ${name}`);
  if (!Array.isArray(value)) return textOf(value, `its field ${name}`);
  if (skipsBadElements)
    return value.filter((element) => !isMissing(element) && typeof element !== 'object').map(String);
  if (value.some(isMissing)) throw new Error(`an element of its field ${name} is null or empty`);
  return value.map((element) => textOf(element, `an element of its field ${name}`));
}

function isMissing(value: unknown): boolean {
  return value === undefined || value === null || value === '' || (Buffer.isBuffer(value) && value.length === 0);
}

function textOf(value: unknown, subject: string): string {
  if (Buffer.isBuffer(value)) {
    // as text, different invalid bytes would name the same channel
    if (!isUtf8(value)) throw new Error(`${subject} has bytes that are not UTF-8`);
  } else if (typeof value === 'object') throw new Error(`${subject} is not a text, a number or a boolean`);
  return String(value);
}

function fieldOfJson(name: string, json: string): unknown {
  const value = ownValue(JSON.parse(json), name);
  const mayBeRounded = Array.isArray(value) || (typeof value === 'number' && !Number.isSafeInteger(value));
  return mayBeRounded ? ownValue(parseWithoutRounding(json), name) : value;
}

function ownValue(object: unknown, name: string): unknown {
  const isObject = typeof object === 'object' && object !== null && !Array.isArray(object);
  return isObject && Object.hasOwn(object, name) ? (object as Record<string, unknown>)[name] : undefined;
}
