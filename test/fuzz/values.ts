/** Random values for the fields of requests, such as names, positions and numbers. Most are invalid. */
import type { SeededRandom } from '../sim/world-random.js';

const WORDS = [
  '',
  ' ',
  'room',
  'room:1',
  '@u1',
  '@',
  '*',
  'now',
  'start',
  '1~',
  '1!',
  '1~AAAAAAAA.1',
  '1~AAAAAAAA.1~BBBBBBBB.zzzzzzzzzz',
  '1!abcde!AAAAAAAA.1!',
  '__proto__',
  'constructor',
  'toString',
  'base64',
  '日本語',
  '\u0000',
  '\n\r',
  '\ud800',
  '\u202e',
  '%00',
  '../..',
  '"',
  '\\',
] as const;

const NUMBERS = [
  0,
  -0,
  1,
  -1,
  0.5,
  7,
  255,
  256,
  1_000,
  65_536,
  2 ** 31,
  2 ** 32,
  2 ** 53,
  1e99,
  -1e99,
  5e-324,
] as const;

export class Values {
  readonly random: SeededRandom;

  constructor(random: SeededRandom) {
    this.random = random;
  }

  word(): string {
    const { random } = this;
    const word = random.pick(WORDS);
    // rarely one that is too long for some names, or for all
    return random.chance(0.02) ? (word || 'x').repeat(random.pick([50, 300, 5_000, 70_000])) : word;
  }

  /** Any JSON value, with lists and objects nested at most `depth` levels deep. */
  any(depth = 3): unknown {
    const { random } = this;
    switch (random.below(depth > 0 ? 9 : 6)) {
      case 0:
        return null;
      case 1:
        return random.chance(0.5);
      case 2:
      case 3:
        return random.pick(NUMBERS);
      case 4:
      case 5:
        return this.word();
      case 6:
        return Array.from({ length: random.below(5) }, () => this.any(depth - 1));
      default:
        return Object.fromEntries(Array.from({ length: random.below(5) }, () => [this.word(), this.any(depth - 1)]));
    }
  }

  /** Usually a valid value, otherwise any. */
  mostly<T>(makeValid: () => T): unknown {
    return this.random.chance(0.85) ? makeValid() : this.any();
  }
}

/** Returns JSON, rarely with one value replaced by deeply nested lists. A node allows 32 levels (`LIMITS.jsonDepthMax`). */
export function jsonOf(value: unknown, random: SeededRandom): string {
  const text = JSON.stringify(value);
  if (!random.chance(0.005)) return text;
  const depth = random.pick([20, 33, 1_000, 5_000, 100_000]);
  return text.replace(/null|true|"\w*"(?!:)|\d+/, '['.repeat(depth) + ']'.repeat(depth));
}
