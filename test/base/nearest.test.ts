/** Suggestions for misspelt names. */
import test from 'ava';
import * as fc from 'fast-check';
import { checkForTypos } from '../../lib/base/misspelling.js';
import { suggestion } from '../../lib/base/nearest.js';

test('the intended name is suggested for a typo', (t) => {
  const names = ['start', 'cluster', 'publish', 'subscribe', 'status'];
  t.is(suggestion('strat', names), '; did you mean start?');
  t.is(suggestion('stauts', names), '; did you mean status?');
  t.is(suggestion('subskibe', names), '; did you mean subscribe?');
  t.is(suggestion('clutser', names), '; did you mean cluster?');
  t.is(suggestion('STATUS', names), '; did you mean status?');
});

test('nothing is suggested for a word unlike any name', (t) => {
  t.is(suggestion('kubernetes', ['start', 'status']), '');
  t.is(suggestion('x', []), '');
});

/** All that one deletion, swap, insertion or substitution of `a`, `b` or `c` makes of the name. */
function editsOf(name: string): string[] {
  return Array.from({ length: name.length + 1 }, (_, i) => {
    const [start, rest] = [name.slice(0, i), name.slice(i)];
    const swapped = rest.charAt(1) + rest.charAt(0) + rest.slice(2);
    const written = [...'abc'].flatMap((letter) => [letter + rest, letter + rest.slice(1)]);
    return [rest.slice(1), swapped, ...written].map((end) => start + end);
  }).flat();
}

test('a name is a typo exactly if it is one edit away from a known one', async (t) => {
  const name = fc.string({ unit: fc.constantFrom(...'abc'), minLength: 3, maxLength: 5 });
  const agrees = (given: string, meant: string): boolean => {
    if (meant.length < 4) return true;
    const isTypo = given !== meant && editsOf(meant).includes(given);
    try {
      checkForTypos('field', [given], [meant]);
      return !isTypo;
    } catch {
      return isTypo;
    }
  };
  await t.notThrowsAsync(fc.assert(fc.property(name, name, agrees), { seed: 1, numRuns: 3_000 }));
});
