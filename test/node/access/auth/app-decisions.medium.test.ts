import { mock } from 'node:test';
import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { withTimeout } from '../../../../lib/node/access/auth/app-decisions.js';

test('an answer that never comes times out even if it is not a native promise, like a query of Knex or Mongoose', async (t) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  // biome-ignore lint/suspicious/noThenProperty: the test is about such objects
  const answer = withTimeout({ then() {} });
  mock.timers.tick(TIMEOUTS.appAnswerMs);
  mock.timers.reset();
  await t.throwsAsync(answer, { code: 'timeout' });
});
