import test from 'ava';
import { whyNoQuotas } from '../../bench/harness/cpu-quota.js';
import { ABSORBED, TENFOLD } from '../../bench/storm/cases.js';
import { stormTables } from '../../bench/storm/report.js';
import { runStorm, type StormResult } from '../../bench/storm/run-storm.js';

const testWithQuotas = whyNoQuotas() === undefined ? test.serial : test.serial.skip;

/** A storm of 30 s in which `back` users return, 100 a second. */
function resultOf(users: number, back: number): StormResult {
  return {
    users,
    backMs: Array.from({ length: back }, (_, index) => 10 * (index + 1)),
    elapsedMs: back < users ? 30_000 : 10 * back,
    attempts: users,
    serverCpuMs: users,
    lookups: Number.NaN,
    othersP50Ms: 5,
    othersP99Ms: Number.POSITIVE_INFINITY,
    othersSent: 100,
    othersMissing: 2,
    lost: 0,
    repeated: 0,
    healthChecks: 10,
    healthTimeouts: 0,
    healthRefusals: 0,
    servedOnce: back,
    generatorCores: 0.1,
    generatorPeakCores: 0.2,
  };
}

testWithQuotas('the users of a killed node return, and their attempts and messages are counted', async (t) => {
  const setup = { system: 'halod', queryMs: 0, release: undefined, clientRelease: undefined } as const;
  const result = await runStorm({ ...ABSORBED, isSecure: false, users: 20, share: 1 }, setup);
  t.like(result, { users: 20, servedOnce: 20, othersMissing: 0, lost: 0, repeated: 0 });
  t.true(result.attempts >= 20);
});

test('the tables show a storm that stalls, and messages that never arrive', (t) => {
  const tables = stormTables([
    { storm: ABSORBED, system: 'halod', results: [resultOf(500, 500)] },
    { storm: TENFOLD, system: 'halod', results: [resultOf(5_000, 1_000)] },
  ]);
  t.regex(tables, /\| – \| 1,000 of 5,000 back \|.*\| never arrived \|/);
  t.regex(tables, /\| halod \| 100 \| 20 \| 0\.20 \|/);
});
