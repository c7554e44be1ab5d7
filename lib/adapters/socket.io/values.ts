/**
 * Apps put anything into events and `socket.data`, and MessagePack carries it between servers. This module deals with the values
 * that MessagePack would change or cannot hold.
 */
import { types } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import { encode, hasLoneSurrogate } from '../value-channel.js';

/** A value that is nested deeper probably contains itself. */
const DEPTH_MAX = 1_000;

/** What MessagePack does with a value, from best to worst. */
const UNCHANGED = 0;
/** Only text changes: a lone surrogate, as in an emoji that was cut in two, or the key `__proto__`. */
const CHANGES_TEXT = 1;
/** MessagePack converts something in its own way, such as a `Map`, or refuses it, such as a symbol. */
const CONVERTS = 2;

/** @throws RangeError if the value contains itself */
function packingEffect(value: unknown, depth = 0): number {
  if (typeof value === 'string') return hasLoneSurrogate(value) ? CHANGES_TEXT : UNCHANGED;
  if (typeof value !== 'object')
    return typeof value === 'number' || typeof value === 'boolean' || value === undefined ? UNCHANGED : CONVERTS;
  if (value === null || isBinary(value) || value.constructor === Date) return UNCHANGED;
  if (hasToJson(value)) return CONVERTS;
  checkDepth(depth);
  let worst = UNCHANGED;
  if (Array.isArray(value)) {
    for (const item of value) worst = Math.max(worst, packingEffect(item, depth + 1));
    return worst;
  }
  if (value instanceof Map || value instanceof Set) return Math.max(CONVERTS, packingEffect([...value], depth + 1));
  if (value.constructor !== Object && Object.prototype.toString.call(value) !== '[object Object]') worst = CONVERTS;
  for (const key of Object.keys(value)) {
    if (key === '__proto__' || hasLoneSurrogate(key)) worst = Math.max(worst, CHANGES_TEXT);
    worst = Math.max(worst, packingEffect((value as Record<string, unknown>)[key], depth + 1));
  }
  return worst;
}

/**
 * Prepares a message for other servers. If MessagePack would change its text, the message gets an exact copy of itself as one
 * more field.
 * @param isJson converts values as JSON would, so that the clients of all servers get the same JSON
 * @throws Error if the message contains itself, or cannot be converted to JSON
 */
export function portable<T extends object>(message: T, isJson = false): T {
  const effect = packingEffect(message);
  if (effect === CHANGES_TEXT) return { ...message, exact: serialize(message) };
  return effect === CONVERTS && isJson ? portable(asJson(message) as T) : message;
}

/** The message that `portable` was called with. */
export function original<T extends object>(message: T): T {
  const { exact } = message as { exact?: Uint8Array };
  if (exact === undefined) return message;
  try {
    return deserialize(exact) as T;
  } catch {
    // the sender runs on another engine, or on a later one with a new format
    return message;
  }
}

/** Leaves out each property that cannot be sent, such as a timer. A primitive or an iterable is left out whole (key ''). */
export function sendablePart(data: unknown, onLeftOut: (key: string) => void): unknown {
  if (canSend(data)) return data;
  if (typeof data !== 'object' || Symbol.iterator in data!) return void onLeftOut('');
  const kept: [string, unknown][] = [];
  for (const key of Object.keys(data!)) {
    if (canSend(data, key)) kept.push([key, (data as Record<string, unknown>)[key]]);
    else onLeftOut(key);
  }
  return Object.fromEntries(kept);
}

/** With `key`, checks this property, whose getter may throw. */
function canSend(data: unknown, key?: string): boolean {
  try {
    const value = key === undefined ? data : (data as Record<string, unknown>)[key];
    if (packingEffect(value) === CONVERTS) encode(value);
    return true;
  } catch {
    return false;
  }
}

/** What a client gets for this value: its JSON, parsed again, except that binary data stays as it is. */
function asJson(given: unknown, key = '', depth = 0): unknown {
  if (isBinary(given)) return given;
  checkDepth(depth);
  const value = hasToJson(given) ? given.toJSON(key) : given;
  if (isBinary(value)) return value;
  if (Array.isArray(value)) return value.map((item, index) => asJson(item, String(index), depth + 1));
  if (typeof value !== 'object' || value === null || types.isBoxedPrimitive(value)) {
    const json = JSON.stringify(value);
    return json === undefined ? undefined : JSON.parse(json);
  }
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, asJson(item, name, depth + 1)]));
}

function checkDepth(depth: number): void {
  if (depth > DEPTH_MAX) throw new RangeError(`a value contains itself, or is nested more than ${DEPTH_MAX} deep`);
}

function hasToJson(value: unknown): value is { toJSON(key: string): unknown } {
  return typeof (value as { toJSON?: unknown } | null | undefined)?.toJSON === 'function';
}

function isBinary(value: unknown): boolean {
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
}
