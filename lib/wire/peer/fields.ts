/**
 * Reads fields of messages between nodes. A peer is trusted to be honest, but it may have bugs, so types and limits are checked.
 * Each function throws `MalformedFrame` if a field violates them.
 */

import { MalformedFrame } from '../../base/errors.js';
import { isUint } from '../bytes.js';

export function fail(what: string): never {
  throw new MalformedFrame(what);
}

export function uint(value: unknown): number {
  return isUint(value) ? value : fail('not an unsigned integer');
}

/** The highest stamp or version that a peer may send. It leaves room for later ones, which must still be safe integers. */
export const RAISABLE_MAX = Number.MAX_SAFE_INTEGER - 2 ** 40;

/** A number that the receiver may have to raise, and send on. */
export function raisable(value: unknown): number {
  return uint(value) <= RAISABLE_MAX ? (value as number) : fail('a version that cannot be raised');
}

/** The sender has checked the length in bytes, so checking the UTF-16 length, which is never larger, is enough here. */
export function text(value: unknown, bytesMax: number): string {
  if (typeof value !== 'string' || value.length > bytesMax) fail('not a text within its limit');
  return value;
}

export function list(value: unknown, max = Number.POSITIVE_INFINITY): readonly unknown[] {
  if (!Array.isArray(value) || value.length > max) fail('not a list within its limit');
  return value;
}

export function bool(value: unknown): boolean {
  return typeof value === 'boolean' ? value : fail('not a boolean');
}

export function bytes(value: unknown): Uint8Array {
  return value instanceof Uint8Array ? value : fail('not bytes');
}
