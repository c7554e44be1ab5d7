/** The tests that every archive of stored data has to pass. */
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { DAY } from '../../lib/config/kinds.js';
import { decodeSavedMembership } from '../../lib/core/cluster/membership/memory.js';
import { hasEndMark } from '../../lib/node/disk/backup-file.js';
import { journalFilesIn } from '../../lib/node/disk/directory.js';
import { readHeader } from '../../lib/node/disk/records.js';
import type { Node } from '../../lib/node/node.js';
import { run } from '../cli/running.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { until } from '../node/running.js';
import { assertHolds, assertRevoked, openStored, type StoredSet, type Unpacked, unpack } from './stored.js';

export const testWithTar = testsThatNeed(findProgram('tar'), 'install tar');

export function testSingleNodes(archive: string): void {
  testWithTar(
    `${basename(archive)}: a node has its id, messages and positions, also after another restart`,
    async (t) => {
      const stored = await unpack(t, archive);
      for (const [name, set] of Object.entries(stored.sets).filter(([, { ids }]) => ids.length === 1)) {
        const data = join(stored.folder, name);
        for (let starts = 0; starts < 2; starts++) {
          const node = await openStored(t, stored, { data });
          t.like(node, { id: set.ids[0], restored: { damaged: 0 } });
          await assertHolds(t, node, set);
          assertRevoked(t, node, set);
          await untilRewritten(data);
          await node.close();
        }
      }
    },
  );
}

export function testClusterAndBackup(archive: string): void {
  testWithTar(`${basename(archive)}: a cluster has everything on each node, and so have backups`, async (t) => {
    const stored = await unpack(t, archive);
    if (stored.backup !== undefined) await assertRestores(t, stored, join(stored.folder, stored.backup), 'single');
    const set = stored.sets['cluster']!;
    const nodes: Node[] = [];
    for (const [i, id] of set.ids.entries()) {
      const data = join(stored.folder, `cluster-${i}`);
      await checkAndRemoveMembers(t, data, set.ids.toSpliced(i, 1));
      nodes.push(await openStored(t, stored, { data, seeds: nodes.map(({ url }) => url) }));
      t.like(nodes[i], { id, restored: { damaged: 0 } });
    }
    await until(() => new Set(nodes.map((node) => node.core.cluster().iteration)).size === 1, 'one table');
    // old directories do not state their retention, so a node keeps more until it has heard that of all members
    await until(() => nodes.every((node) => hasOwnLimits(node, set)), 'the limits of the cluster');
    for (const node of nodes) await assertHolds(t, node, set);
    // a backup joins the copies of all nodes, which contradict each other unless all were converted alike
    const backup = join(stored.folder, 'cluster.backup');
    t.like(await run(['backup', backup, '--node', nodes[0]!.url]), { code: 0 });
    await assertRestores(t, stored, backup, 'cluster');
  });
}

function hasOwnLimits({ core }: Node, { channels }: StoredSet): boolean {
  const { store } = core.channels;
  return channels.every(({ name }) => (store.channel(name)?.messages ?? 0) <= store.options.history.messages);
}

/** The file names ports that other programs may have now, so no node is started with it. */
async function checkAndRemoveMembers(t: ExecutionContext, data: string, others: readonly string[]): Promise<void> {
  const path = join(data, 'members');
  if (!existsSync(path)) return;
  const { members } = decodeSavedMembership(await readFile(path));
  t.deepEqual(members.map(({ id }): string => id).sort(), others.toSorted());
  await rm(path);
}

async function assertRestores(t: ExecutionContext, stored: Unpacked, backup: string, set: string): Promise<void> {
  const data = `${backup}.restored`;
  t.like(await run(['restore', backup, '--data', data]), { code: 0, stderr: '' });
  // only the core's clock is set back, and by the real one the backup is too old for the stored options
  const node = await openStored(t, stored, { data, historyAgeMs: 365 * DAY });
  t.is(node.restored!.damaged, 0);
  await assertHolds(t, node, stored.sets[set]!);
  if (hasEndMark(readHeader(backup)!)) assertRevoked(t, node, stored.sets[set]!);
  await node.close();
}

/** Resolves when the node has written its history to snapshots, and the older files are deleted or set aside. */
export function untilRewritten(data: string): Promise<void> {
  const isCurrent = ({ path }: { readonly path: string }): boolean => {
    try {
      return readHeader(path)?.role !== undefined;
    } catch (error) {
      // another thread may have deleted the file since it was listed
      if (existsSync(path)) throw error;
      return false;
    }
  };
  return until(() => journalFilesIn(data).every(isCurrent), 'the history to be rewritten');
}
