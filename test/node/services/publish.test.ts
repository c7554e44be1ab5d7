/** How an app's publish ends after several attempts. */
import test from 'ava';
import type { ErrorCode } from '../../../lib/base/errors.js';
import { type AppendRequest, refusal } from '../../../lib/core/log/append.js';
import { draftOf, type PublishContext, publish, publishNumbered } from '../../../lib/node/services/publish.js';

const DRAFT = draftOf('room', 1, { id: 'one' });

/** A node that refuses one attempt after the other with these codes, and takes five seconds for each. */
function refusing(...codes: ErrorCode[]): PublishContext {
  let now = 0;
  const answer = ({ done }: AppendRequest): void => {
    now += 5_000;
    done(refusal(codes.shift()!));
  };
  const ownPublishes = { run: (_bytes: number, attempt: () => unknown) => attempt() };
  return { now: () => now, ownPublishes, core: { publish: answer } } as unknown as PublishContext;
}

for (const [first, second, code] of [
  ['timeout', 'ended', 'unknown'],
  ['timeout', 'keys-full', 'unknown'],
  ['timeout', 'exists', 'exists'],
  ['copies', 'ended', 'ended'],
] as const) {
  test(`after \`${first}\` and then \`${second}\`, a publish fails with \`${code}\``, async (t) => {
    await t.throwsAsync(publish(refusing(first, second), DRAFT), { code });
  });
}

test('a numbered message stops waiting for an earlier one only if that was acknowledged', async (t) => {
  await t.throwsAsync(
    publishNumbered(refusing('order', 'order', 'ended'), DRAFT, () => true),
    { code: 'order' },
  );
  await t.throwsAsync(
    publishNumbered(refusing('order', 'order', 'ended'), DRAFT, () => false),
    { code: 'ended' },
  );
});
