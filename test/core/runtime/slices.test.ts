import test from 'ava';
import { COST_PER_TURN, SLICE_MS, Slices, STRETCH_MAX, type Work } from '../../../lib/core/runtime/slices.js';

function* steps(count: number, cost: number, onStep: () => void): Generator<number, void> {
  for (let i = 0; i < count; i++) {
    onStep();
    yield cost;
  }
}

test('a turn does the same amount of work, however much is waiting', (t) => {
  for (const count of [1_000, 10_000]) {
    const slices = new Slices(() => undefined);
    let done = 0;
    for (let i = 0; i < 3; i++) slices.add(steps(count, 10, () => done++));
    slices.run(0);
    t.is(done, COST_PER_TURN / 10);
    while (slices.hasWork) slices.run(0);
    t.is(done, 3 * count);
  }
});

test('work that has fallen behind stretches one slice, up to a limit', (t) => {
  const slices = new Slices(() => undefined);
  let done = 0;
  slices.add(steps(10_000, 10, () => done++));
  const factors = [3, 1, 1_000].map((factor) => {
    done = 0;
    slices.stretchNext(factor);
    slices.run(0);
    return (10 * done) / COST_PER_TURN;
  });
  t.deepEqual(factors, [3, 1, STRETCH_MAX]);
});

test('with a clock, a slice ends when its time is over, but always makes a step', (t) => {
  for (const [stepMs, stepsPerTurn] of [
    [SLICE_MS / 4, 4],
    [10 * SLICE_MS, 1],
    [0, COST_PER_TURN],
  ] as const) {
    let [ms, done] = [0, 0];
    const slices = new Slices(
      () => undefined,
      () => ms,
    );
    slices.add(
      steps(1e6, 1, () => {
        ms += stepMs;
        done++;
      }),
    );
    slices.run(0);
    t.is(done, stepsPerTurn);
  }
});

test('short work ends in its first turn, although long work came before it', (t) => {
  const slices = new Slices(() => undefined);
  let done = 0;
  slices.add(steps(1e6, 1, () => undefined));
  slices.add(steps(5, 1, () => done++));
  slices.run(0);
  t.is(done, 5);
});

test('asks for turns until no work is left', (t) => {
  let isRequested = false;
  const slices = new Slices(() => {
    isRequested = true;
  });
  let done = 0;
  slices.add(steps(5, COST_PER_TURN, () => done++));
  for (let turn = 0; isRequested && turn < 100; turn++) {
    isRequested = false;
    slices.run(turn);
  }
  t.deepEqual([done, isRequested], [5, false]);
});

test('a job runs once at a time, and can start again when it has ended', (t) => {
  const slices = new Slices(() => undefined);
  let done = 0;
  const start = slices.job(() => steps(2, 1, () => done++));
  start();
  start();
  slices.run(0);
  t.is(done, 2);
  start();
  slices.run(1);
  t.is(done, 4);
});

test('a job with a budget does that much at once, and the rest in slices', (t) => {
  const slices = new Slices(() => undefined);
  let done = 0;
  const start = slices.job(() => steps(10, 1, () => done++));
  start(3);
  start(4);
  t.is(done, 7);
  slices.run(0);
  t.is(done, 10);
});

test('after a stop, waiting and later work runs to its end', (t) => {
  const slices = new Slices(() => undefined);
  let done = 0;
  const work = (): Work => steps(3, COST_PER_TURN, () => done++);
  slices.add(work());
  slices.stop();
  slices.add(work());
  t.is(done, 6);
});

test('background work rests for three times as long as its slice took, and other work goes on meanwhile', (t) => {
  let [now, background, other] = [0, 0, 0];
  const slices = new Slices(
    () => undefined,
    () => now,
  );
  const slowStep = () => {
    background++;
    now += 2;
  };
  slices.job(
    () => steps(3, 1, slowStep),
    () => true,
  )();
  slices.run(now);
  t.deepEqual([background, slices.backgroundDueAt], [1, 8]);
  slices.add(steps(5, 1, () => other++));
  slices.run(7);
  t.deepEqual([background, other], [1, 5]);
  slices.run(8);
  t.is(background, 2);
  slices.stop();
  t.deepEqual([background, slices.backgroundDueAt], [3, Number.POSITIVE_INFINITY]);
});
