/**
 * Converts values between MessagePack and JSON, in which nodes keep data. Integers keep all their digits, up to
 * the 64 bits of MessagePack, and strings are valid UTF-8, without which strict decoders refuse the whole frame.
 */

import { HalodError } from '../../base/errors.js';
import { isData, replaceTokens, tooDeep } from '../json.js';
import type { Data } from '../messages.js';

const LONE_SURROGATES = /\p{Surrogate}/gu;
/** Finds long integers, which JSON.parse may round, and escaped surrogates, which `toMsgpack` may replace. */
const MAY_CHANGE = /\d{16}|\\u[dD]/;
const LONG_INTEGER = /^-?\d{16,}$/;
/** 2 ** 64 has 20 digits. Longer integers are not converted to BigInt, which takes quadratic time. */
const INTEGER_CHARACTERS_MAX = 20;

/** Turns the Maps of the decoder into objects. Only integers that a number cannot hold stay BigInts. */
export function fromMsgpack(value: unknown): unknown {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (Array.isArray(value)) return value.map(fromMsgpack);
  // a copy, so that history does not keep the frame alive
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (!(value instanceof Map)) return value;
  return Object.fromEntries(Array.from(value, ([key, field]) => [keyOf(key), fromMsgpack(field)]));
}

/** Numbers and the like become strings, as they do in JSON encoders. */
function keyOf(key: unknown): string {
  if (typeof key === 'object' && key !== null) throw new Error('the keys of a map must be strings or numbers');
  return String(key);
}

/** Takes a value from `fromMsgpack`. Bytes stay bytes, and any other value becomes JSON text. @throws HalodError `bad-request` */
export function dataOf(value: unknown): Data {
  if (value instanceof Uint8Array) return value;
  const json = jsonOf(value);
  // `jsonOf` writes valid JSON on one line, so only its depth can be wrong
  if (!isData(json)) throw tooDeep();
  return json;
}

/** Unlike JSON.stringify, it writes BigInts, and refuses what JSON cannot hold. */
function jsonOf(value: unknown): string {
  if (typeof value === 'bigint') return String(value);
  if (typeof value === 'number' && !Number.isFinite(value)) {
    throw new HalodError('bad-request', `data is not a JSON value: it contains ${value}`);
  }
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (value instanceof Uint8Array) {
    throw new HalodError('bad-request', 'data may be bytes, but its lists and objects must not contain bytes');
  }
  if (Array.isArray(value)) return `[${value.map(jsonOf).join()}]`;
  const fields = Object.entries(value).map(([key, field]) => `${JSON.stringify(key)}:${jsonOf(field)}`);
  return `{${fields.join()}}`;
}

/**
 * Prepares a value for msgpackr: objects become Maps, because a field named `constructor` breaks msgpackr's detection of types. msgpackr writes
 * integers above 32 bits as floats, which are exact up to 2⁵³. That is intended, because JavaScript readers would
 * decode 64-bit integers as BigInts.
 */
export function toMsgpack(value: unknown): unknown {
  if (typeof value === 'string') return wellFormed(value);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  if (Array.isArray(value)) return value.map(toMsgpack);
  const map = new Map<string, unknown>();
  for (const [key, field] of Object.entries(value)) if (field !== undefined) map.set(wellFormed(key), toMsgpack(field));
  return map;
}

function wellFormed(text: string): string {
  return text.replace(LONE_SURROGATES, '\ufffd');
}

/** `isExact` is false if a lone surrogate became U+FFFD, or if an integer of more than 64 bits became a float. */
export function msgpackOfJson(json: string): { readonly value: unknown; readonly isExact: boolean } {
  if (!MAY_CHANGE.test(json)) return { value: toMsgpack(JSON.parse(json)), isExact: true };
  let isExact = true;
  // JSON.parse would round long integers, so they pass through it as strings that begin with a lone surrogate.
  // That marker is unambiguous, because all real strings are made well-formed here.
  const marked = replaceTokens(json, (token) => {
    if (token.startsWith('"')) {
      const text = JSON.parse(token) as string;
      isExact &&= wellFormed(text) === text;
      return JSON.stringify(wellFormed(text));
    }
    if (!LONG_INTEGER.test(token) || Number.isSafeInteger(Number(token))) return token;
    if (fitsIn64Bits(token)) return `"\\ud800${token}"`;
    isExact = false;
    return token;
  });
  const unmark = (_key: string, value: unknown): unknown =>
    typeof value === 'string' && /^\ud800/u.test(value) ? BigInt(value.slice(1)) : value;
  return { value: toMsgpack(JSON.parse(marked, unmark)), isExact };
}

function fitsIn64Bits(digits: string): boolean {
  return digits.length <= INTEGER_CHARACTERS_MAX && BigInt(digits) >= -(2n ** 63n) && BigInt(digits) < 2n ** 64n;
}
