/** The scheduler lets the event loop turn between slow writes or long flushes. It mocks timers, so it runs in a worker of its own. */
import { mock } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { COST_PER_TURN, Slices, STRETCH_MAX } from '../../../lib/core/runtime/slices.js';
import { WritePace } from '../../../lib/node/disk/write-pace.js';
import { Scheduler } from '../../../lib/node/process/scheduler.js';

const TURNS = 20;

/** A node that always has more to flush. `writeMs` says how long the write of each flush takes. */
function busyNode(t: ExecutionContext, writeMs: (flush: number) => number | null) {
  mock.timers.enable({ apis: ['setTimeout'] });
  const slices = new Slices(() => {});
  let [now, flushes] = [0, 0];
  const writes = new WritePace(() => now);
  const flush = (): number => {
    const tookMs = writeMs(flushes++);
    if (tookMs !== null) {
      writes.measure(0, () => {
        now += tookMs;
      });
      scheduler.onWrite(writes.slowWriteMs, slices);
    }
    slices.run(now);
    scheduler.requestFlush();
    return Number.POSITIVE_INFINITY;
  };
  const ignore = (): void => {};
  const scheduler = new Scheduler(flush, ignore, ignore, () => now);
  t.teardown(() => [scheduler.stop(), mock.timers.reset()]);
  scheduler.start();
  /** Lets this time pass, and counts the flushes in the next turns. */
  async function flushesAfter(ms: number, turns = TURNS): Promise<number> {
    const before = flushes;
    now += ms;
    mock.timers.tick(ms);
    for (let i = 0; i < turns; i++) await nextTurn();
    return flushes - before;
  }
  return { scheduler, slices, flushesAfter };
}

test.serial('the event loop turns freely between slow writes, until the disk recovers', async (t) => {
  let writeMs = 800;
  const { flushesAfter } = busyNode(t, () => writeMs);
  t.is(await flushesAfter(0), 2);
  t.is(await flushesAfter(99), 0);
  t.is(await flushesAfter(1), 1);
  writeMs = 1;
  t.is(await flushesAfter(100), TURNS);
});

test.serial('single slow writes, as on a starved machine, cause no pause', async (t) => {
  const { flushesAfter } = busyNode(t, (flush) => (flush % 2 === 0 ? 800 : 1));
  t.is(await flushesAfter(0), TURNS);
});

test.serial('a flush that writes nothing causes no pause', async (t) => {
  const { flushesAfter } = busyNode(t, (flush) => (flush < 2 ? 800 : null));
  await flushesAfter(0);
  t.is(await flushesAfter(100), TURNS);
});

test.serial('long work gets larger slices between slow writes', async (t) => {
  const { slices, flushesAfter } = busyNode(t, () => 300);
  await flushesAfter(0);
  slices.add(new Array<number>(STRETCH_MAX - 1).fill(COST_PER_TURN).values());
  t.is(await flushesAfter(75), 1);
  t.false(slices.hasWork);
});

test.serial('a node that stops during a pause does not flush again', async (t) => {
  const { scheduler, flushesAfter } = busyNode(t, () => 800);
  await flushesAfter(0);
  scheduler.stop();
  t.is(await flushesAfter(100), 0);
});

test.serial('while connections keep coming, flushes wait for 400 ms or for 60 ms of CPU time', async (t) => {
  let user = 0;
  const cpuUsage = mock.method(process, 'cpuUsage', () => ({ user, system: 0 }));
  t.teardown(() => cpuUsage.mock.restore());
  const { scheduler, flushesAfter } = busyNode(t, () => 10);
  await flushesAfter(0);
  const flushesDuring = async (connections: number, msEach: number, cpuMsEach: number): Promise<number> => {
    let flushes = 0;
    for (let connection = 0; connection < connections; connection++) {
      scheduler.onConnectionAccepted();
      user += cpuMsEach * 1_000;
      flushes += await flushesAfter(msEach, 1);
    }
    return flushes;
  };
  t.is(await flushesDuring(3 * 61, 0, 1), 3);
  t.is(await flushesDuring(3 * 41, 10, 0), 3);
  // after a long turn too, a run is as long as any other
  await flushesAfter(1_000, 0);
  t.is(await flushesDuring(40, 10, 0), 0);
  t.is(await flushesAfter(0), TURNS);
});
