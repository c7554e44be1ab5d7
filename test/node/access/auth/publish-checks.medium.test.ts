import { mock } from 'node:test';
import test from 'ava';
import { HalodError } from '../../../../lib/base/errors.js';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { ALL_GRANTS } from '../../../../lib/core/delivery/grants.js';
import { PublishChecks } from '../../../../lib/node/access/auth/publish-checks.js';
import type { Turns } from '../../../../lib/node/access/auth/turns.js';

const context = {
  core: { permissions: { mayPublish: () => true } },
  publishHook: { appliesTo: () => false },
  now: () => 0,
};
const atOnce = { run: (_: string, call: () => unknown) => call() } as Turns;

test('a failed message holds back the next one, even when the verdict on its first attempt expires', async (t) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  t.teardown(() => mock.timers.reset());
  const checks = new PublishChecks(
    () => context as never,
    async () => false,
  );
  const client = { user: 'ann', grants: ALL_GRANTS, firstConnectedAt: 0 };
  const message = { channel: 'room', data: '1', publisher: 'publisher' };
  for (let attempt = 0; attempt < 2; attempt++) {
    await checks.check(client, [{ ...message, seq: 1, error: new HalodError('unavailable') }], atOnce);
    mock.timers.tick(TIMEOUTS.publishDeadlineMs - 1_000);
  }
  const [next] = await checks.check(client, [{ ...message, seq: 2 }], atOnce);
  t.is(next!.error?.code, 'order');
});

test('a user cannot store objects or bytes past the schema as the reason of a stop', async (t) => {
  const checks = new PublishChecks(
    () => context as never,
    async () => true,
  );
  const client = { user: 'ann', grants: ALL_GRANTS, firstConnectedAt: 0 };
  const reasons = ['"stopped"', 'null', '{"text":"forged"}', new Uint8Array(1)];
  const stops = reasons.map((data) => ({ channel: 'answer', data, kind: 'failure' as const }));
  const checked = await checks.check(client, stops, atOnce);
  t.deepEqual(
    checked.map(({ error }) => error?.code),
    [undefined, undefined, 'bad-request', 'bad-request'],
  );
});

test('while the app is slow, the users with the most waiting messages are refused, until it has answered', async (t) => {
  const checks = new PublishChecks(
    () => context as never,
    async () => false,
  );
  const app = Promise.withResolvers<void>();
  const slowly = { run: (_: string, call: () => unknown) => app.promise.then(call) } as Turns;
  const send = async (user: string, count: number, data = '1') => {
    const items = Array.from({ length: count }, (_, n) => ({ channel: `room:${n}`, data }));
    const checked = await checks.check({ user, grants: ALL_GRANTS, firstConnectedAt: 0 }, items, slowly);
    return [...new Set(checked.map(({ error }) => error?.code))];
  };
  const ofAnn = Array.from({ length: 20 }, () => send('ann', 1_000));
  const ofBob = send('bob', 1);
  app.resolve();
  t.deepEqual([await ofAnn[0], await ofAnn.at(-1), await ofBob], [[undefined], ['overloaded'], [undefined]]);
  await Promise.all(ofAnn);
  t.deepEqual(await send('ann', 1_000, `"${'x'.repeat(60_000)}"`), [undefined]);
});
