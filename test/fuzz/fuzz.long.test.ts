import test from 'ava';
import { fuzz } from './run.js';

/** A short run of the fuzzer. `npm run fuzz` tries a million inputs. */
const INPUTS = 10_000;

test(`${INPUTS} almost valid inputs at all entry points never stop a node or cause an unexpected error`, async (t) => {
  const { counts, stops, unexpected } = await fuzz({ inputs: INPUTS, seed: 1 });
  t.is(counts.size, 5, 'all entry points get inputs');
  t.true([...counts.values()].reduce((a, b) => a + b) >= INPUTS);
  t.deepEqual([...stops], []);
  t.deepEqual([...unexpected], []);
});
