/** How an app's publish ends after several attempts, and in which order. */
import { setTimeout as pause } from 'node:timers/promises';
import test from 'ava';
import type { ErrorCode } from '../../../lib/base/errors.js';
import { type AppendRequest, refusal } from '../../../lib/core/log/append.js';
import { OwnPublishes } from '../../../lib/node/access/limits/own-publishes.js';
import { draftOf, type PublishContext, publish, publishNumbered } from '../../../lib/node/services/publish.js';
import { RetryOrder } from '../../../lib/node/services/retry-order.js';

const DRAFT = draftOf('room', 1, { id: 'one' });

/** `hasRoom`: whether the intake lets a call pass. */
function contextOf(answer: (request: AppendRequest) => void, now = () => performance.now(), hasRoom = () => true) {
  const intake = { tryPass: hasRoom, wait: () => setTimeout(() => ownPublishes.resume(), 1) };
  const ownPublishes: OwnPublishes = new OwnPublishes(intake as never, () => context);
  const core = { publish: answer, channels: { lease: { isValid: () => true, isLost: () => false } } };
  const context = { now, ownPublishes, retryOrder: new RetryOrder(), core } as unknown as PublishContext;
  return context;
}

/** A node that refuses one attempt after the other with these codes, and takes five seconds for each. */
function refusing(...codes: ErrorCode[]): PublishContext {
  let now = 0;
  const answer = ({ done }: AppendRequest): void => {
    now += 5_000;
    done(refusal(codes.shift()!));
  };
  return contextOf(answer, () => now);
}

for (const [first, second, code] of [
  ['timeout', 'ended', 'unknown'],
  ['timeout', 'keys-full', 'unknown'],
  ['timeout', 'exists', 'exists'],
  ['timeout', 'deleted', 'deleted'],
  ['copies', 'ended', 'ended'],
  ['overloaded', 'ended', 'ended'],
] as const) {
  test(`after \`${first}\` and then \`${second}\`, a publish fails with \`${code}\``, async (t) => {
    await t.throwsAsync(publish(refusing(first, second), DRAFT), { code });
  });
}

test('at its deadline, a publish fails with the last refusal only if no attempt may be stored', async (t) => {
  const refusals = Array<ErrorCode>(6).fill('copies');
  await t.throwsAsync(publish(refusing('overloaded', ...refusals), DRAFT), { code: 'copies' });
  await t.throwsAsync(publish(refusing('timeout', ...refusals), DRAFT), { code: 'timeout' });
});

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

/** A node that refuses messages to `room` while `isDown`, and answers the others in the order of their arrival. */
function flakyNode(now?: () => number, hasRoom?: () => boolean) {
  const node = { isDown: true, stored: [] as string[] };
  const context = contextOf(
    ({ channel, data, kind, done }) => {
      const isRefused = node.isDown && channel === 'room' && kind !== 'ephemeral';
      if (!isRefused) node.stored.push(String(data));
      setImmediate(done, isRefused ? refusal('copies') : { ok: true, id: String(data), position: '', copies: 2 });
    },
    now,
    hasRoom,
  );
  const send = (data: number, channel = 'room', keep = true) =>
    publish(context, draftOf(channel, data, { id: `${data}`, keep }));
  return { node, send };
}

test('messages that were refused for a while are stored in the order of their calls, before new ones', async (t) => {
  const { node, send } = flakyNode();
  const sent = [send(1), send(2), send(3)];
  for (let data = 4; data <= 12; data++) {
    await pause(20);
    node.isDown = data < 10;
    sent.push(send(data));
  }
  await Promise.all(sent);
  await send(13);
  t.is(node.stored.join(), '1,2,3,4,5,6,7,8,9,10,11,12,13');
});

test('messages that are in the queue when an earlier one is refused do not overtake it', async (t) => {
  let looks = 0;
  const { node, send } = flakyNode(undefined, () => ++looks % 4 === 1);
  const sent = Array.from({ length: 40 }, (_, data) => send(data));
  node.isDown = false;
  await Promise.all(sent);
  t.is(node.stored.join(), [...sent.keys()].join());
});

test('a retry holds up neither other channels nor ephemeral messages', async (t) => {
  const { node, send } = flakyNode();
  const refused = send(1);
  await send(2, 'other');
  await send(3, 'room', false);
  node.isDown = false;
  await refused;
  t.is(node.stored.join(), '2,3,1');
});

test('after a message has run out of time, the next ones are tried', async (t) => {
  let now = 0;
  const { node, send } = flakyNode(() => now);
  const first = send(1);
  await send(0, 'other');
  now = 29_999;
  const later = [send(2), send(3)];
  await t.throwsAsync(first, { code: 'copies' });
  node.isDown = false;
  await Promise.all(later);
  t.is(node.stored.join(), '0,2,3');
});
