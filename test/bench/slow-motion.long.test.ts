import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { runInSlowMotion, whyNoSlowMotion } from '../../bench/harness/slow-motion.js';

const testIfPossible = whyNoSlowMotion() === undefined ? test.serial : test.serial.skip;

/** Writes how its clock is faked, and the share of a core and the number of threads of each control group. */
const REPORT = `
  const fs = require('node:fs');
  const group = process.env.BENCH_CPU_GROUP;
  const read = (name, file) => fs.readFileSync(group + '/' + name + '/' + file, 'utf8').trim();
  const cores = fs.readdirSync(group).filter((name) => name.startsWith(process.pid + '-')).sort().map((name) => ({
    share: read(name, 'cpu.cfs_quota_us') / read(name, 'cpu.cfs_period_us'),
    isForMainThread: read(name, 'tasks') === String(process.pid),
  }));
  fs.writeFileSync(process.argv[1], JSON.stringify({ group, cores, clock: process.env.FAKETIME }));`;

testIfPossible('the main thread gets as much of a core as its clock is slow, and no group remains', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'halod-slow-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  t.true(await runInSlowMotion(['-e', REPORT, join(directory, 'report')]));
  const { group, cores, clock } = JSON.parse(readFileSync(join(directory, 'report'), 'utf8'));
  t.is(clock, '+0 x0.25');
  t.deepEqual(cores, [
    { share: 0.25, isForMainThread: false },
    { share: 0.25, isForMainThread: true },
  ]);
  t.false(existsSync(group));
});

testIfPossible('a program that fails in slow motion is reported', async (t) => {
  t.false(await runInSlowMotion(['-e', 'process.exit(3)']));
});
