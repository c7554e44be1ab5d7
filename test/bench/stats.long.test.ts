/** Percentiles, and how figures are printed. */
import test from 'ava';
import { percentiles, printed, printedRuns } from '../../bench/harness/stats.js';

test('a percentile is a value that occurred, by nearest rank', (t) => {
  const values = Array.from({ length: 100 }, (_, index) => 100 - index);
  t.deepEqual(percentiles(values, 0, 0.5, 0.99, 1), [1, 50, 99, 100]);
  t.deepEqual(percentiles([], 0.5), [Number.NaN]);
});

test('figures are printed with a sensible number of digits', (t) => {
  t.deepEqual([0, 1.234, 12.34, 123.4, 12_345.6, Number.NaN].map(printed), ['0', '1.23', '12.3', '123', '12,346', '–']);
});

test('several runs are printed as their median, with the range in parentheses', (t) => {
  t.is(printedRuns([3, 1, 2]), '2 (1..3)');
  t.is(printedRuns([2, 2]), '2');
  t.is(printedRuns([4, 2]), '3 (2..4)');
  t.is(printedRuns([]), '–');
});
