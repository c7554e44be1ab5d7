/**
 * Hashes of member ids and versions, for digests. They are well distributed but not secure against attackers,
 * which is enough because records are signed, and only authenticated nodes compare digests.
 */

import { mix32 } from '../../../wire/slot.js';

/** FNV-1a over the characters, then mixed. */
export function hashText(text: string, seed: number): number {
  let h = (0x811c9dc5 ^ seed) >>> 0;
  for (let i = 0; i < text.length; i++) h = Math.imul(h ^ text.charCodeAt(i), 0x01000193);
  return mix32(h) >>> 0;
}

/** Mixes `value`, which may have more than 32 bits, into the hash `h`. */
export function combine(h: number, value: number): number {
  return mix32((Math.imul(h, 31) + (value | 0)) ^ (value / 0x1_0000_0000)) >>> 0;
}

export function hex32(value: number): string {
  return value.toString(16).padStart(8, '0');
}
