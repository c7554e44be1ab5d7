import test from 'ava';
import { makeStormScenario, runStorm } from './run.js';

test('impatient users who surprise slow nodes come back at close to the rate of the nodes', (t) => {
  t.deepEqual(runStorm(makeStormScenario(2, 'impatient')).violations, []);
});

test('if the nodes know their rate, users come back at the first attempt', (t) => {
  const { violations, attempts, returning } = runStorm(makeStormScenario(2, 'measured'));
  t.deepEqual(violations, []);
  t.is(attempts, returning);
});
