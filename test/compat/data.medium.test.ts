/** What releases have stored opens, whole. data.long.test.ts has their clusters and backups. */
import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { VERSION } from '../../lib/base/version.js';
import { FORMAT } from '../../lib/node/disk/header.js';
import { readHeader } from '../../lib/node/disk/records.js';
import { ROOT } from '../architecture/sources.js';
import { testSingleNodes, testWithTar, untilRewritten } from './opening.js';
import { RELEASES } from './releases.js';
import { ARCHIVES, assertHolds, historyFilesOf, openStored, unpack } from './stored.js';

const archives = await readdir(ARCHIVES);

test('this release has a version number of its own', (t) => {
  t.false(RELEASES.some(({ version }) => version === VERSION));
});

test('every release has left data to test with, and CONTRIBUTING.md lists every format with its releases', async (t) => {
  const rows = (await readFile(join(ROOT, 'CONTRIBUTING.md'), 'utf8')).split('\n');
  const rowOf = (format: number): string => rows.find((row) => row.startsWith(`| ${format} |`)) ?? '';
  for (const { commit, version, format } of RELEASES) {
    t.true(archives.includes(`${commit}.tgz`), commit);
    t.true(rowOf(format).includes(commit) && rowOf(format).includes(version), commit);
  }
  t.not(rowOf(FORMAT), '');
});

for (const archive of archives) testSingleNodes(join(ARCHIVES, archive));

/** Whether a log file remains depends on whether the node wrote to it before or after its first snapshot. */
async function countWithoutLogs(data: string): Promise<number> {
  return (await historyFilesOf(data)).filter((name) => readHeader(join(data, name))?.role?.kind !== 'log').length;
}

testWithTar('a node that is killed while it converts format 1 has everything at its next start', async (t) => {
  const stored = await unpack(t, join(ARCHIVES, 'a4e7996.tgz'));
  const [old, done] = [join(stored.folder, 'killed'), join(stored.folder, 'done')];
  await cp(old, done, { recursive: true });
  const first = await openStored(t, stored, { data: done });
  await untilRewritten(done);
  await first.close();
  const snapshots = await historyFilesOf(done);
  // what a kill leaves: the old file, some snapshots, and a part of the next
  for (const count of [0, 1, snapshots.length >> 1, snapshots.length]) {
    const data = join(stored.folder, `cut-${count}`);
    await cp(old, data, { recursive: true });
    for (const name of snapshots.slice(0, count)) await cp(join(done, name), join(data, name));
    for (const name of snapshots.slice(count, count + 1))
      await writeFile(join(data, `${name}.new`), (await readFile(join(done, name))).subarray(0, 150));
    const node = await openStored(t, stored, { data });
    t.is(node.restored!.damaged, 0);
    await assertHolds(t, node, stored.sets['killed']!);
    await untilRewritten(data);
    await node.close();
    t.is(await countWithoutLogs(data), await countWithoutLogs(done));
    const again = await openStored(t, stored, { data });
    await assertHolds(t, again, stored.sets['killed']!);
    await again.close();
  }
});
