/** Changes frames between nodes at random, as a faulty or malicious member might. */
import { Packr } from 'msgpackr';
import { decodeFrame } from '../../lib/wire/peer/peer-frame.js';
import type { SeededRandom } from '../sim/world-random.js';

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });

/** Values that are wrong in most fields. */
const ODD_VALUES: readonly unknown[] = [
  0,
  1,
  -1,
  0.5,
  255,
  65_536,
  2 ** 32,
  Number.MAX_SAFE_INTEGER,
  2 ** 60,
  Number.NaN,
  Number.POSITIVE_INFINITY,
  '',
  'x',
  'room',
  '\0',
  '\ud800',
  'ä'.repeat(200),
  'x'.repeat(70_000),
  '1~AAAAAAAA.1',
  '__proto__',
  null,
  true,
  false,
  [],
  [[]],
  [null],
  {},
  { length: 3 },
  { toString: 1 },
  new Uint8Array(0),
  new Uint8Array(16).fill(255),
];

export function mutateFrame(frame: Uint8Array, random: SeededRandom): Uint8Array {
  if (random.chance(0.15)) return mutateBytes(frame, random);
  const { viewDigest, iteration, messages } = decodeFrame(frame);
  const changed = structuredClone(messages) as unknown[][];
  const message = changed[random.below(Math.max(1, changed.length))];
  if (message !== undefined) for (let i = 1 + random.below(3); i > 0; i--) mutateList(message, random);
  if (random.chance(0.1)) changed.push(...changed);
  return frameOf(viewDigest, iteration, changed);
}

/** Encodes a frame. A `viewDigest` or `iteration` of '' matches no node's. */
export function frameOf(viewDigest: string, iteration: string, messages: readonly unknown[]): Uint8Array {
  return new Uint8Array(packr.pack([viewDigest, iteration, ...messages]));
}

function mutateList(list: unknown[], random: SeededRandom): void {
  if (list.length === 0) return void list.push(structuredClone(random.pick(ODD_VALUES)));
  const at = random.below(list.length);
  const value = list[at];
  if (Array.isArray(value) && random.chance(0.8)) return mutateList(value, random);
  if (value instanceof Uint8Array && value.length > 0 && random.chance(0.9)) list[at] = mutateBytes(value, random);
  else if (typeof value === 'number' && random.chance(0.5)) list[at] = value + random.pick([-1, 1, 1_000, -value]);
  else if (random.chance(0.15)) list.splice(at, 1);
  else if (random.chance(0.1)) list.splice(at, 0, value);
  else list[at] = structuredClone(random.pick(ODD_VALUES));
}

/** A copy with some bytes changed, left out or repeated, or without its end. */
export function mutateBytes(bytes: Uint8Array, random: SeededRandom): Buffer {
  let copy = Buffer.from(bytes);
  for (let changes = 1 + random.below(4); changes > 0 && copy.length > 0; changes--) {
    const at = random.below(copy.length);
    const span = 1 + random.below(Math.min(16, copy.length - at));
    switch (random.below(6)) {
      case 0:
        copy[at] = random.below(256);
        break;
      case 1:
        copy[at]! ^= 1 << random.below(8);
        break;
      case 2:
        // MessagePack uses these bytes for types and lengths
        copy[at] = random.pick([0, 1, 0x7f, 0x80, 0xc0, 0xc7, 0xd9, 0xdd, 0xdf, 0xff]);
        break;
      case 3:
        copy = Buffer.concat([copy.subarray(0, at), copy.subarray(at + span)]);
        break;
      case 4:
        copy = Buffer.concat([copy.subarray(0, at + span), copy.subarray(at)]);
        break;
      default:
        if (random.chance(0.2)) copy = copy.subarray(0, at);
    }
  }
  return copy;
}
