/** An fsync that hangs shows while it still runs, and writes that stay slow cause a warning. */
import fs, { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { DiskWatch } from '../../../lib/node/disk/disk-watch.js';
import { Stats } from '../../../lib/node/process/stats.js';
import { until } from '../running.js';

test.serial('a running fsync counts in the metric, and is warned about once after two seconds', async (t) => {
  let now = 0;
  performance.now = () => now;
  const [stats, warnings]: [Stats, string[]] = [new Stats(), []];
  const watch = new DiskWatch(
    tmpdir(),
    () => 0,
    stats,
    (text) => warnings.push(text),
  );
  let finish = (): void => undefined;
  const syncing = watch.timeSync(
    new Promise((resolve) => {
      finish = resolve;
    }),
  );
  for (now = 1_000; now <= 5_000; now += 1_000) {
    watch.check();
    t.is(stats.diskSyncMs, now);
    t.is(warnings.length, now < 2_000 ? 0 : 1);
  }
  t.regex(warnings[0]!, /^fsync in .* has not finished after 2 s/);
  finish();
  await syncing;
  await watch.timeSync(Promise.resolve());
  t.is(stats.diskSyncMs, 0);
});

test.serial('an fsync that ends while the process is blocked is not blamed on the disk', async (t) => {
  let now = 0;
  performance.now = () => now;
  const stats = new Stats();
  const watch = new DiskWatch(tmpdir(), () => 0, stats, t.fail);
  const syncing = watch.timeSync(Promise.resolve());
  watch.check();
  now += 8_000;
  watch.check();
  await syncing;
  t.true(stats.diskSyncMs < 2_000);
});

test.serial('five slow writes in a row cause one warning', (t) => {
  const warnings: string[] = [];
  const warn = (text: string) => warnings.push(text);
  const watch = new DiskWatch(tmpdir(), () => 0, new Stats(), warn);
  let now = 0;
  performance.now = () => now;
  const write = (ms: number) =>
    watch.timeWrite(0, () => {
      now += ms;
    });
  for (const ms of [300, 300, 300, 300, 1, 300, 300, 300, 300]) write(ms);
  t.is(warnings.length, 0);
  for (const ms of [300, 400]) write(ms);
  t.is(warnings.length, 1);
  t.regex(warnings[0]!, /^each write to .* blocks this node for about 300 ms/);
});

test.serial('an idle node notices that its disk has recovered, and leaves no file behind', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'halod-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  let now = 0;
  performance.now = () => now;
  const watch = new DiskWatch(directory, () => 0, new Stats(), t.fail);
  for (let i = 0; i < 2; i++)
    watch.timeWrite(0, () => {
      now += 60_000;
    });
  now += 120_000;
  t.is(watch.writes.pace, 'slow');
  watch.check();
  t.is(watch.writes.pace, 'quick');
  t.deepEqual(readdirSync(directory), []);
});

test.serial('a node that was blocked by fsyncs recovers only when those of its test file are quick', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'halod-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  let now = 0;
  performance.now = () => now;
  const watch = new DiskWatch(
    directory,
    () => 0,
    new Stats(),
    () => undefined,
  );
  for (let i = 0; i < 2; i++) {
    const syncing = watch.timeLogSync(Promise.resolve(), () => true);
    now += 60_000;
    await syncing;
  }
  t.is(watch.writes.pace, 'blocking');
  const paces = [];
  for (const syncMs of [60_000, 60_000, 0, 0]) {
    now += 11_000;
    watch.check();
    now += syncMs;
    await until(() => readdirSync(directory).length === 0, 'the test file to be removed');
    paces.push(watch.writes.pace);
  }
  t.deepEqual(paces, ['slow', 'slow', 'slow', 'quick']);
});

test.serial('free blocks are counted in fragments, which are smaller on the mounts of Docker Desktop', (t) => {
  const { statfsSync } = fs;
  const replaceStatfs = (replacement: unknown): void => {
    Object.assign(fs, { statfsSync: replacement });
    syncBuiltinESMExports();
  };
  t.teardown(() => replaceStatfs(statfsSync));
  replaceStatfs(() => ({ blocks: 20, bavail: 10, bsize: 1_048_576, frsize: 4_096 }));
  const stats = new Stats();
  new DiskWatch(tmpdir(), () => 0, stats, t.fail).measureSpace();
  t.is(stats.diskFreeBytes, 40_960);
});
