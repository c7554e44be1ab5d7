/**
 * Hashes for digests, and for the rings in neighbours.ts. They are well distributed but not secure against attackers,
 * which is enough because records are signed, and only authenticated nodes compare digests.
 */

/** FNV-1a over the characters, then mixed. */
export function hashText(text: string, seed: number): number {
  let h = (0x811c9dc5 ^ seed) >>> 0;
  for (let i = 0; i < text.length; i++) h = Math.imul(h ^ text.charCodeAt(i), 0x01000193);
  return mix(h);
}

/** Murmur3's finalizer: every input bit changes about half of the output bits. */
export function mix(value: number): number {
  let h = value | 0;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return (h ^ (h >>> 16)) >>> 0;
}

/** Mixes `value`, which may have more than 32 bits, into the hash `h`. */
export function combine(h: number, value: number): number {
  return mix((Math.imul(h, 31) + (value | 0)) ^ (value / 0x1_0000_0000));
}

export function hex32(value: number): string {
  return value.toString(16).padStart(8, '0');
}
