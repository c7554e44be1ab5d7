/** The check that other tests make of the log of real processes. */
import test from 'ava';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import { QuietLog } from '../quiet-log.js';

function passes(line: string, ageMs: number): boolean {
  const log = new QuietLog();
  log.add(line, ageMs);
  let isQuiet = false;
  log.check({ log: () => undefined, deepEqual: (found: string[]) => (isQuiet = found.length === 0) } as never);
  return isQuiet;
}

test('a warning that no overload explains fails the check in each of its forms, and other lines pass', (t) => {
  for (const prefix of ['(node:7) HalodWarning:', 'warning', 'halod:', 'halod abcd internal error:'])
    t.false(passes(`${prefix} there seems to be a proxy`, Number.POSITIVE_INFINITY), prefix);
  t.true(passes('member abcd at http://a: draining → left', 0));
  t.true(passes('this node waits for the other nodes of its cluster (http://a/halod: connection refused)', 0));
});

test('a warning of a lasting fault passes the check only once the fault can have lasted', (t) => {
  const line = 'warning http://127.0.0.1:7400: connection refused';
  t.deepEqual([passes(line, TIMEOUTS.lastingMs - 1), passes(line, TIMEOUTS.lastingMs)], [false, true]);
});
