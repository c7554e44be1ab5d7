/** A sender that pauses only while `Batching` says so, beside one that always pauses. */
import test from 'ava';
import { Batching } from '../../lib/base/batching.js';
import { SeededRandom } from '../sim/world-random.js';

const PAUSE_MS = 50;

/** Sends events that arrive at these times, and returns how many batches that takes. */
function countBatches(arrivals: readonly number[], batching: Pick<Batching, 'onBatch' | 'shouldPause'>): number {
  let [batches, sent, readyAt] = [0, 0, 0];
  while (sent < arrivals.length) {
    const now = Math.max(readyAt, arrivals[sent]!);
    const first = sent;
    while (sent < arrivals.length && arrivals[sent]! <= now) sent++;
    batching.onBatch(sent - first, now);
    readyAt = batching.shouldPause ? now + PAUSE_MS : now;
    batches++;
  }
  return batches;
}

test('a steady stream takes hardly more batches than with a pause after each', (t) => {
  const random = new SeededRandom(1);
  const gaps = { even: () => 1, random: () => -Math.log(1 - random.next()) };
  for (const perSecond of [40, 60, 200, 1_000]) {
    for (const [name, gap] of Object.entries(gaps)) {
      let at = 0;
      const arrivals = Array.from({ length: 60 * perSecond }, () => (at += (gap() * 1_000) / perSecond));
      const paused = countBatches(arrivals, { onBatch: () => undefined, shouldPause: true });
      const batches = countBatches(arrivals, new Batching());
      t.true(batches <= 1.05 * paused, `${perSecond} a second, ${name}: ${batches} batches instead of ${paused}`);
    }
  }
});

/** Adds batches of one event, a millisecond apart, and returns after which of them the sender pauses. */
function pausesIn(batching: Batching, count: number, from: number): number[] {
  return Array.from({ length: count }, (_, i) => i).filter((i) => {
    batching.onBatch(1, from + i);
    return batching.shouldPause;
  });
}

test('events that come one by one, although the sender pauses, rarely wait', (t) => {
  t.deepEqual(pausesIn(new Batching(), 64, 0), [8, 9, 40, 41]);
});

test('a batch of several events makes the next ones wait, until a second has been quiet', (t) => {
  const batching = new Batching();
  batching.onBatch(2, 0);
  t.deepEqual(pausesIn(batching, 3, 50), [0, 1, 2]);
  t.deepEqual(pausesIn(batching, 3, 2_000), []);
});

test('empty batches make the sender pause, unless it has waited long for them', (t) => {
  const batching = new Batching();
  batching.onBatch(0, 0);
  t.false(batching.shouldPause);
  batching.onBatch(0, 1);
  t.true(batching.shouldPause);
});
