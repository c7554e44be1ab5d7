/** A node's clock counts the time in which its machine sleeps, but not a step of the wall clock. */
import test from 'ava';
import { ClusterClock } from '../../../lib/core/cluster/clock.js';
import { createMonotonicClock } from '../../../lib/node/process/monotonic-clock.js';
import { Scheduler } from '../../../lib/node/process/scheduler.js';

const HOUR = 3_600_000;

/** A machine with Linux, whose monotonic clock stands still during a sleep. */
class Machine {
  awakeMs = 0;
  wallMs = 1_700_000_000_000;
  sinceBootMs = 5 * HOUR;
  /** Runs once, before the next reading of the wall clock. */
  interruption: (() => void) | undefined;
  readonly now = createMonotonicClock({
    awake: () => this.awakeMs,
    wall: () => {
      this.interruption?.();
      this.interruption = undefined;
      return this.wallMs;
    },
    sinceBoot: () => this.sinceBootMs,
  });

  run(ms: number): void {
    this.awakeMs += ms;
    this.wallMs += ms;
    this.sinceBootMs += ms;
  }

  /** Going to sleep and waking up takes another 100 ms. */
  sleep(ms: number): void {
    this.run(100);
    this.wallMs += ms;
    this.sinceBootMs += ms;
  }
}

test('each sleep is counted once, by the first reading after it', (t) => {
  const machine = new Machine();
  machine.sleep(8 * HOUR);
  t.is(machine.now(), 8 * HOUR + 100);
  t.is(machine.now(), 8 * HOUR + 100);
  machine.sleep(5_000);
  t.is(machine.now(), 8 * HOUR + 5_200);
  machine.run(50);
  t.is(machine.now(), 8 * HOUR + 5_250);
});

test('a wall clock that is set does not pass for a sleep, and does not hide a later one', (t) => {
  for (const stepMs of [HOUR, -HOUR]) {
    const machine = new Machine();
    machine.run(100);
    machine.wallMs += stepMs;
    t.is(machine.now(), 100);
    machine.sleep(60_000);
    t.is(machine.now(), 60_200);
  }
});

test('a process that is stopped while it reads the clocks counts that time only once', (t) => {
  const machine = new Machine();
  machine.run(100);
  machine.interruption = () => machine.run(120_000);
  t.is(machine.now(), 100);
  t.is(machine.now(), 120_100);
});

test('the clock keeps running if the time since boot cannot be read', (t) => {
  const machine = new Machine();
  machine.sinceBootMs = Number.NaN;
  machine.sleep(HOUR);
  t.is(machine.now(), 100);
});

test("after a sleep, a node notices a stall before any input, and the cluster's clock shows the right time", (t) => {
  const machine = new Machine();
  const clock = new ClusterClock(() => machine.wallMs);
  const ignore = (): void => undefined;
  const scheduler = new Scheduler(() => Number.POSITIVE_INFINITY, ignore, ignore, machine.now);
  t.teardown(() => scheduler.stop());
  scheduler.start();
  t.is(clock.at(scheduler.now()), machine.wallMs);
  machine.sleep(8 * HOUR);
  t.true(scheduler.checkStall());
  t.is(clock.at(scheduler.now()), machine.wallMs);
});
