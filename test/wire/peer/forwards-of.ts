import { type Forward, ForwardsReader, ForwardsWriter } from '../../../lib/wire/peer/forwards.js';

const USUAL = { req: 1, hops: 1, ageMs: 0, toNode: null };

/** The bytes of a message `forwards`. */
export function encodeForwards(...forwards: (Partial<Forward> & Pick<Forward, 'entry'>)[]): Uint8Array {
  const writer = new ForwardsWriter(0);
  for (const forward of forwards) writer.add({ ...USUAL, ...forward });
  return writer.slice(0, writer.length);
}

export function decodeForwards(bytes: Uint8Array): Forward[] {
  const reader = new ForwardsReader(bytes);
  const forwards: Forward[] = [];
  for (let next = reader.next(); next !== null; next = reader.next()) forwards.push(next);
  return forwards;
}
