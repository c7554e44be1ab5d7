/**
 * What data may be: bytes, or one JSON value of limited size and depth. Data is checked before its message gets a sequence
 * number, so that an invalid message uses up no number.
 */

import { HalodError } from '../base/errors.js';
import { PUBLIC_LIMITS } from '../base/public-limits.js';
import type { Data } from './messages.js';
import { isLongerThan } from './names.js';

/** Built-in types whose content JSON.stringify drops or garbles. They are matched by `tagOf`, because `instanceof` fails across realms. */
const NOT_JSON =
  /(?:Map|Set|RegExp|Error|Promise|Blob|File|DataView|Buffer|Array|Iterator|Generator|Params|FormData|Headers|Stream)]$/;

/**
 * Returns a value as JSON text. Bytes are copied, because the caller may reuse its buffer before they are sent.
 * @throws HalodError `bad-request`, `too-large`
 */
export function encodeData(data: unknown, bytesMax: number = PUBLIC_LIMITS.dataBytesMax): Data {
  if (typeof data === 'object' && tagOf(data).endsWith('ArrayBuffer]'))
    return encodeData(new Uint8Array(data as ArrayBuffer), bytesMax);
  if (!ArrayBuffer.isView(data)) return encodeJson(data, 'data', bytesMax);
  return checkSize(new Uint8Array(data.buffer, data.byteOffset, data.byteLength), 'data', bytesMax).slice();
}

/** Returns a client's presence state as JSON text. @throws HalodError `bad-request`, `too-large` */
export function checkState(state: unknown): string {
  return encodeJson(state, 'a state', PUBLIC_LIMITS.userStateBytesMax);
}

/** For data that arrived as JSON text or bytes. @throws HalodError `too-large` */
export function checkSize<D extends Data>(data: D, what: string, bytesMax: number): D {
  const isTooLarge = typeof data === 'string' ? isLongerThan(data, bytesMax) : data.length > bytesMax;
  if (isTooLarge) throw tooLarge(what, bytesMax);
  return data;
}

export function tooLarge(what: string, bytesMax: number): HalodError {
  return new HalodError('too-large', `${what} is larger than ${bytesMax} bytes`);
}

/** `what` names the value in errors. @throws HalodError `bad-request`, `too-large` */
export function encodeJson(value: unknown, what: string, bytesMax: number): string {
  let text: string | undefined;
  try {
    checkValue(value, what);
    text = JSON.stringify(value);
    if (text === undefined) throw new Error(`it is ${typeof value}`);
  } catch (error) {
    throw new HalodError('bad-request', `${what} cannot be sent as JSON: ${(error as Error)?.message}`);
  }
  return checkSize(text, what, bytesMax);
}

/** Refuses what JSON.stringify would silently change, such as NaN to null or a Map to {}. A value's `toJSON` is applied first. */
function checkValue(given: unknown, key: string | number, depth = 0): void {
  const { toJSON } = (given ?? {}) as { toJSON?: unknown };
  const value: unknown = typeof toJSON === 'function' ? toJSON.call(given, key) : given;
  const isInvalidDate = value === null && given instanceof Date;
  const isNumber = typeof value === 'number' || value instanceof Number;
  if (isInvalidDate || (isNumber && !Number.isFinite(+value))) throw new Error(`${key} is ${given}`);
  if (typeof value !== 'object' || value === null) return;
  if (depth === PUBLIC_LIMITS.jsonDepthMax) throw new Error(`it is nested deeper than ${depth} levels, or circular`);
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) checkValue(value[i], i, depth + 1);
    return;
  }
  if (NOT_JSON.test(tagOf(value))) throw new Error(`${key} is ${tagOf(value)}`);
  for (const name of Object.keys(value)) checkValue((value as Record<string, unknown>)[name], name, depth + 1);
}

/** Such as `[object Map]`; '' for a plain object. */
function tagOf(value: unknown): string {
  return value && Object.getPrototypeOf(value) === Object.prototype ? '' : Object.prototype.toString.call(value);
}
