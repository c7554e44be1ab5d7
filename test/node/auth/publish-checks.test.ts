import { mock } from 'node:test';
import test from 'ava';
import { HalodError } from '../../../lib/base/errors.js';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import { PublishChecks } from '../../../lib/node/auth/publish-checks.js';
import type { Turns } from '../../../lib/node/auth/turns.js';

test('a failed message holds back the next one, even when the verdict on its first attempt expires', async (t) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  t.teardown(() => mock.timers.reset());
  const context = {
    core: { permissions: { mayPublish: () => true } },
    publishHook: { appliesTo: () => false },
    now: () => 0,
  };
  const checks = new PublishChecks(
    () => context as never,
    async () => false,
  );
  const atOnce = { run: (_: string, call: () => unknown) => call() } as Turns;
  const client = { user: 'ann', grants: ALL_GRANTS, firstConnectedAt: 0 };
  const message = { channel: 'room', data: '1', publisher: 'publisher' };
  for (let attempt = 0; attempt < 2; attempt++) {
    await checks.check(client, [{ ...message, seq: 1, error: new HalodError('unavailable') }], atOnce);
    mock.timers.tick(TIMEOUTS.publishDeadlineMs - 1_000);
  }
  const [next] = await checks.check(client, [{ ...message, seq: 2 }], atOnce);
  t.is(next!.error?.code, 'order');
});
