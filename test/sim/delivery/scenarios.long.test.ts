import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { brokenRules, SCENARIOS } from './scenarios/all.js';

for (const scripted of SCENARIOS) {
  const { name, excused, mustFail } = scripted;
  const exception = excused === undefined ? '' : ` except "${excused.rules.join(', ')}", because ${excused.why}`;
  // with `mustFail`, the name says what to expect
  const expected = mustFail === undefined ? `: no rule is broken${exception}` : '';
  test.serial(`${name}${expected}`, async (t) => {
    await letAvaReport();
    t.deepEqual(brokenRules(scripted), []);
  });
}
