/** Reads of history that wait for the delivery of earlier messages. */
import test from 'ava';
import { HistoryQueries } from '../../../lib/core/delivery/history/history-queries.js';
import type { DeliveryParts } from '../../../lib/core/delivery/parts.js';
import { Slices } from '../../../lib/core/runtime/slices.js';
import { Timers } from '../../../lib/core/runtime/timers.js';

test('each read stops waiting after 500 ms, also if the answer to an earlier one starts a new read', (t) => {
  const slices = new Slices(() => undefined);
  const timers = new Timers(slices);
  const empty = { gap: null, entries: [], position: new Map(), complete: true, notYet: null };
  const neverDelivered = () => false;
  const queries = new HistoryQueries({
    slices,
    timers,
    answerQueues: { own: { run: (_: unknown, answer: () => void) => answer(), charge() {}, cancel() {} } },
    placement: { slotOf: () => 0 },
    channels: { serves: () => true },
    localReads: {
      deliveryCheck: () => neverDelivered,
      hasLease: () => true,
      read: () => empty,
      priorityOf: () => 'now',
    },
  } as unknown as DeliveryParts);
  const answeredAt: number[] = [];
  const read = (then?: () => void): void => {
    const answer = (): void => {
      answeredAt.push(slices.now);
      then?.();
    };
    queries.history('room', 'start', 10, answer, slices.now, { isCatchingUp: true });
  };
  read(() => read());
  slices.setTime(100);
  read();
  for (let now = 200; now <= 1_000; now += 100) {
    slices.setTime(now);
    timers.run();
  }
  t.deepEqual(answeredAt, [500, 600, 1_000]);
});
