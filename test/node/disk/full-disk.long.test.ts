/** A node on a real file system that is small, or full. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { RESERVE_SHARE } from '../../../lib/core/log/journal/compaction.js';
import { SHARDS } from '../../../lib/core/log/journal/journal-layout.js';
import { createNode } from '../../../lib/index.js';
import { JournalFiles } from '../../../lib/node/disk/journal-files.js';
import type { Node } from '../../../lib/node/node.js';
import { Stats } from '../../../lib/node/process/stats.js';
import { testsThatNeed } from '../../needs.js';
import { until } from '../running.js';

const MIB = 2 ** 20;
const MEMORY = 16 * MIB;
const DATA = 'x'.repeat(8_000);

const testWithMount = testsThatNeed(process.platform === 'linux' && process.getuid?.() === 0, 'run as root on Linux');

function mountDisk(t: ExecutionContext, bytes: number): string {
  const path = mkdtempSync(join(tmpdir(), 'halod-disk-'));
  t.is(spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes}`, 'tmpfs', path]).status, 0);
  t.teardown(() => {
    spawnSync('umount', ['--lazy', path]);
    rmSync(path, { recursive: true });
  });
  return path;
}

async function start(t: ExecutionContext, data: string, historyMemory = MEMORY) {
  const node = await createNode({ port: 0, data, historyMemory });
  const [warnings, failures]: [string[], Error[]] = [[], []];
  node.on('warning', (text) => warnings.push(text)).on('failed', (error) => failures.push(error));
  t.teardown(() => node.close({ drain: false }));
  return { node, warnings, failures };
}

const ROOMS = Array.from({ length: 500 }, (_, i) => `room:${i}`);

async function publish(node: Node, bytes: number, rooms = ROOMS): Promise<void> {
  for (let i = 0; i * DATA.length < bytes; i += 10) {
    await Promise.all(Array.from({ length: 10 }, (_, k) => node.publish(rooms[(i + k) % rooms.length]!, DATA)));
    await new Promise(setImmediate);
  }
}

testWithMount('a node goes on for good on a disk of twice its memory for history', async (t) => {
  const { node, failures } = await start(t, mountDisk(t, 2 * MEMORY));
  await publish(node, 6 * MEMORY);
  t.deepEqual(failures, []);
  t.is(node.state, 'serving');
});

testWithMount(
  'a node without a reserve starts on a full disk, leaves nothing behind when it stops, and goes on with a little room',
  async (t) => {
    const data = mountDisk(t, 3 * MEMORY);
    const first = await start(t, data);
    await publish(first.node, 2 * MEMORY);
    await first.node.subscribe({ match: 'room:*' }).close();
    await first.node.publish('last', 'hello');
    await first.node.close();
    rmSync(join(data, 'reserve'), { force: true });
    const { bavail, bsize } = statfsSync(data);
    writeFileSync(join(data, 'a little'), Buffer.alloc(3 * MIB));
    writeFileSync(join(data, 'the rest'), Buffer.alloc(bavail * bsize - 3 * MIB));
    const files = readdirSync(data);

    for (let attempt = 0; attempt < 2; attempt++) {
      const { node, failures } = await start(t, data);
      t.like(await node.history('last'), { messages: [{ data: 'hello' }], gap: false });
      node.publish('last', 'no room').catch(() => undefined);
      await until(() => failures.length > 0, 'the node to stop');
      t.like(failures[0], { code: 'history-failed' });
      t.deepEqual(readdirSync(data), files);
    }

    rmSync(join(data, 'a little'));
    const { node, failures } = await start(t, data);
    await publish(node, MEMORY);
    t.deepEqual(failures, []);
  },
);

/** Publishes, and waits until the node has set room aside. */
async function fillWithReserve(node: Node, data: string, bytes: number, rooms = ROOMS): Promise<void> {
  await publish(node, bytes, rooms);
  const reserve = join(data, 'reserve');
  await until(() => existsSync(reserve) && statSync(reserve).size >= MEMORY * RESERVE_SHARE, 'the reserve');
}

function listFiles(data: string): string {
  return readdirSync(data)
    .map((name) => `${name}: ${statSync(join(data, name), { throwIfNoEntry: false })?.size}`)
    .join(', ');
}

function fillDisk(data: string): void {
  const { bavail, bsize } = statfsSync(data);
  writeFileSync(join(data, 'other'), Buffer.alloc(bavail * bsize));
}

testWithMount('a full node whose disk other files have filled makes room itself when it starts', async (t) => {
  const data = mountDisk(t, 3 * MEMORY);
  const first = await start(t, data);
  await fillWithReserve(first.node, data, 2 * MEMORY);
  await first.node.close();
  fillDisk(data);
  const before = listFiles(data);
  const { node, warnings, failures } = await start(t, data);
  await publish(node, MEMORY).catch((error) => t.fail([error, ...warnings, before, listFiles(data)].join('\n')));
  t.deepEqual(failures, []);
});

testWithMount(
  'a full node goes on with its reserve even if its files are compact, and one has twice the average size',
  async (t) => {
    const data = mountDisk(t, 3 * MEMORY);
    const first = await start(t, data);
    const roomsOf = (shard: number) => ROOMS.filter((room) => first.node.core.locate(room).slot % SHARDS === shard);
    const rooms = Array.from({ length: SHARDS }, (_, shard) => roomsOf(shard).slice(0, shard === 0 ? 9 : 4)).flat();
    await fillWithReserve(first.node, data, 2 * MEMORY, rooms);
    await first.node.close();
    // a file without a header counts as an import, which a node deletes once it has rewritten all other files
    const imported = join(data, 'history-100000.log');
    writeFileSync(imported, '');
    const second = await start(t, data);
    await until(() => !existsSync(imported), 'a round of snapshots');
    await second.node.close();
    fillDisk(data);
    const before = listFiles(data);
    const { node, warnings, failures } = await start(t, data);
    await publish(node, MEMORY, rooms).catch((error) =>
      t.fail([error, ...warnings, before, listFiles(data)].join('\n')),
    );
    t.deepEqual(failures, []);
  },
);

testWithMount('on a nearly full disk, a replaced file frees its room even if it is still open', async (t) => {
  const data = mountDisk(t, 4 * MIB);
  const options = { cluster: 'default', slots: 64, historyMemory: MIB, fsync: 'second' } as const;
  const events = { onWarning() {}, onFailure() {}, onSynced() {} };
  const journal = await JournalFiles.open(data, options, events, new Stats());
  t.teardown(() => journal.close());
  journal.append(Buffer.alloc(3 * MIB));
  // the log file stays open for this fsync, at least until the next turn
  journal.sync();
  for (let shard = 0; shard < SHARDS; shard++) {
    journal.beginSnapshot(shard);
    journal.endSnapshot();
    journal.saveSnapshotNow();
  }
  t.notThrows(() => journal.append(Buffer.alloc(3 * MIB)));
});

testWithMount('a node whose history has outgrown its disk goes on with less memory for history', async (t) => {
  const data = mountDisk(t, 44 * MIB);
  for (let attempt = 0; attempt < 2; attempt++) {
    const { node, failures } = await start(t, data, 4 * MEMORY);
    if (attempt === 0) await fillWithReserve(node, data, 1.5 * MEMORY);
    publish(node, 4 * MEMORY).catch(() => undefined);
    await until(() => failures.length > 0, 'the node to stop');
  }
  const before = listFiles(data);
  const { node, warnings, failures } = await start(t, data);
  await publish(node, MEMORY).catch((error) =>
    t.fail([error, ...failures, ...warnings, before, listFiles(data)].join('\n')),
  );
  t.deepEqual(failures, []);
});

testWithMount('a node whose disk has filled frees it once its messages have expired', async (t) => {
  const data = mountDisk(t, 8 * MIB);
  const first = await start(t, data);
  await until(
    () => existsSync(join(data, 'reserve')) && statSync(join(data, 'reserve')).size >= MIB / 2,
    'the reserve',
  );
  publish(first.node, MEMORY).catch(() => undefined);
  await until(() => first.failures.length > 0, 'the node to stop');
  const node = await createNode({ port: 0, data, historyMemory: MEMORY, historyAgeMs: 1_000 });
  t.teardown(() => node.close({ drain: false }));
  await until(() => node.stats.diskBytes < MIB, 'the files to shrink');
  await t.notThrowsAsync(node.publish('room', 'hello'));
});

testWithMount('a revocation that does not fit on the disk fails with its cause', async (t) => {
  const data = mountDisk(t, MIB / 2);
  const { node } = await start(t, data);
  t.throws(() => writeFileSync(join(data, 'other'), Buffer.alloc(MIB)), { code: 'ENOSPC' });
  await t.throwsAsync(node.revoke({ user: 'mallory' }), { code: 'unavailable', message: /could not store it.*ENOSPC/ });
});
