import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { RequestQueue } from '../../../../lib/node/access/limits/request-queue.js';

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);

/** Request n has arrived at the time n. */
function queueOf(arrived: number, served: number): RequestQueue<number> {
  const queue = new RequestQueue<number>();
  for (const n of range(0, arrived)) queue.add(n, n);
  for (const n of range(0, served)) queue.deleteServed(n);
  return queue;
}

test('a burst waits as a whole', (t) => {
  const queue = queueOf(1_000, 0);
  t.deepEqual([queue.takeRefused(LIMITS.overloadWaitMs - 1), queue.isFull], [[], false]);
});

test('once a request has waited in vain, only half as many wait as were served meanwhile', (t) => {
  const queue = queueOf(1_000, 100);
  t.deepEqual(queue.takeRefused(100 + LIMITS.overloadWaitMs), range(100, 950));
  t.true(queue.isFull);
  queue.deleteServed(950);
  t.deepEqual([[...queue], queue.isFull], [range(951, 1_000), false]);
});

test('a queue that has run empty takes a burst again', (t) => {
  const queue = queueOf(1, 0);
  t.deepEqual([queue.takeRefused(LIMITS.overloadWaitMs), queue.isFull], [[0], false]);
  for (const n of range(1, 1_000)) queue.add(n, LIMITS.overloadWaitMs);
  t.false(queue.isFull);
});
