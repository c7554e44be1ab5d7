/** A few rows of `npm run bench -- deploys`. */
import test from 'ava';
import { checkReader } from '../../bench/deploys/checks.js';
import { ROWS } from '../../bench/deploys/rows.js';
import { runRow } from '../../bench/deploys/run-row.js';
import { testsThatNeed } from '../needs.js';
import { QuietLog } from '../quiet-log.js';

/** Fewer than by default, because up to six instances share the cores with other tests. */
const SLOTS = 256;
const testOnLinux = testsThatNeed(process.platform === 'linux', 'use Linux, which has many loopback addresses');

for (const name of ['blue-green/3/memory/0s', 'rolling/1/data/10s']) {
  testOnLinux(`the deploy ${name} loses no message, key or job, and prints no warning`, async (t) => {
    t.timeout(600_000);
    const log: string[] = [];
    const quietLog = new QuietLog();
    const onLine = (line: string): void => {
      log.push(line);
      quietLog.add(line);
    };
    const { faults, figures } = await runRow(ROWS.find((row) => row.name === name)!, onLine, SLOTS);
    t.log(JSON.stringify(figures));
    t.deepEqual(faults, [], [...faults, ...log].join('\n'));
    quietLog.check(t);
  });
}

test('the check of a reader finds losses, duplicates and disorder, and a gap excuses only a loss in its room', (t) => {
  const faultsOf = (texts: string, gapIn = 'other'): string => {
    const reader = { name: 'ann', texts: new Map([['room', [...texts]]]), gaps: [{ channel: gapIn, reason: 'lost' }] };
    return checkReader(reader, new Map([['room', [...'abc']]])).join();
  };
  t.deepEqual([faultsOf('abc'), faultsOf('axbc'), faultsOf('ac', 'room')], ['', '', '']);
  t.regex(faultsOf('ac'), /lost/);
  t.regex(faultsOf('abbc', 'room'), /duplicates/);
  t.regex(faultsOf('acb', 'room'), /order/);
});
