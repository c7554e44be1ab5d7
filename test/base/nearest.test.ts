/** Suggestions for misspelt names. */
import test from 'ava';
import fc from 'fast-check';
import { checkForTypos, editDistance, nearestName } from '../../lib/base/nearest.js';

test('the edit distance counts insertions, deletions, substitutions and swaps', (t) => {
  t.is(editDistance('port', 'port'), 0);
  t.is(editDistance('prot', 'port'), 1);
  t.is(editDistance('por', 'port'), 1);
  t.is(editDistance('ports', 'port'), 1);
  t.is(editDistance('sort', 'port'), 1);
  t.is(editDistance('', 'port'), 4);
  t.is(editDistance('kitten', 'sitting'), 3);
});

test('the intended name is suggested for a typo', (t) => {
  const names = ['start', 'cluster', 'publish', 'subscribe', 'status'];
  t.is(nearestName('strat', names), 'start');
  t.is(nearestName('clutser', names), 'cluster');
  t.is(nearestName('STATUS', names), 'status');
});

test('nothing is suggested for a word unlike any name', (t) => {
  t.is(nearestName('kubernetes', ['start', 'status']), undefined);
  t.is(nearestName('x', []), undefined);
});

test('a name is a typo exactly if it is one edit away from a known one', (t) => {
  const name = fc.string({ unit: fc.constantFrom(...'abc'), minLength: 3, maxLength: 5 });
  const agrees = (given: string, meant: string): boolean => {
    if (meant.length < 4) return true;
    try {
      checkForTypos('field', [given], [meant]);
      return editDistance(given, meant) !== 1;
    } catch {
      return editDistance(given, meant) === 1;
    }
  };
  t.notThrows(() => fc.assert(fc.property(name, name, agrees), { seed: 1, numRuns: 3_000 }));
});
