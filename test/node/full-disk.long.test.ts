/** A node on a real file system that is small, or full. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { createNode } from '../../lib/index.js';
import type { Node } from '../../lib/node/node.js';
import { testsThatNeed } from '../needs.js';
import { until } from './running.js';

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

async function start(t: ExecutionContext, data: string) {
  const node = await createNode({ port: 0, data, historyMemory: MEMORY });
  const [warnings, failures]: [string[], Error[]] = [[], []];
  node.on('warning', (text) => warnings.push(text)).on('failed', (error) => failures.push(error));
  t.teardown(() => node.close({ drain: false }));
  return { node, warnings, failures };
}

async function publish(node: Node, bytes: number): Promise<void> {
  for (let i = 0; i * DATA.length < bytes; i += 10) {
    await Promise.all(Array.from({ length: 10 }, (_, k) => node.publish(`room:${(i + k) % 500}`, DATA)));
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
  'a node starts on a full disk, leaves nothing behind when it stops, and goes on with a little room',
  async (t) => {
    const data = mountDisk(t, 3 * MEMORY);
    const first = await start(t, data);
    await publish(first.node, 2 * MEMORY);
    await first.node.subscribe({ match: 'room:*' }).close();
    await first.node.publish('last', 'hello');
    await first.node.close();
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
