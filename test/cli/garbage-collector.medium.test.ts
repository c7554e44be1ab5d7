/** `halod start` limits the young generation to 8 MiB, and lets the old generation grow between major GCs. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';

const PROGRAM = `
  import { setImmediate } from 'node:timers/promises';
  import { getHeapSpaceStatistics } from 'node:v8';
  import { tuneGarbageCollector } from '${new URL('../../lib/cli/start/garbage-collector.js', import.meta.url)}';
  tuneGarbageCollector();
  const kept = [];
  const sizes = [];
  for (let turn = 0; turn < 1_000; turn++) {
    for (let i = 0; i < 20_000; i++) kept[(turn % 20) * 20_000 + i] = { i };
    const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
    sizes.push(space.space_used_size + space.space_available_size);
    await setImmediate();
  }
  // the median, because V8 adds pages for a few turns now and then
  console.log(Math.round(sizes.sort((a, b) => a - b)[500] / 2 ** 20));
`;

test('the young generation stays at 8 MiB even when many objects survive', async (t) => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', PROGRAM]);
  t.true(Number(stdout) > 2 && Number(stdout) <= 8, stdout);
});

const STEADY_LOAD = `
  import { constants, PerformanceObserver } from 'node:perf_hooks';
  import { setImmediate } from 'node:timers/promises';
  import { tuneGarbageCollector } from '${new URL('../../lib/cli/start/garbage-collector.js', import.meta.url)}';
  tuneGarbageCollector();
  const kept = [];
  async function work(turns, keptInEach) {
    for (let turn = 0; turn < turns; turn++) {
      for (let i = 0; i < keptInEach; i++) kept.push({ i });
      globalThis.garbage = Array.from({ length: 5_000 }, (_, i) => ({ i }));
      await setImmediate();
    }
  }
  await work(100, 5_000);
  gc();
  // after a time in which little survives, V8 would choose its least growth
  await work(3_000, 1);
  gc();
  await work(10, 1);
  let majors = 0;
  new PerformanceObserver((list) => {
    majors += list.getEntries().filter(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR).length;
  }).observe({ entryTypes: ['gc'] });
  await work(3_000, 100);
  console.log(majors);
`;

test('a small heap can grow by half without a major collection', async (t) => {
  // the memory reducer starts major collections by the clock, if a program takes more than 8 s
  const options = ['--expose-gc', '--no-memory-reducer', '--input-type=module', '--eval', STEADY_LOAD];
  const { stdout } = await promisify(execFile)(process.execPath, options);
  t.is(Number(stdout), 0);
});
