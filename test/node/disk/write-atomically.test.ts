import { existsSync, fstatSync } from 'node:fs';
import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { writeAtomically } from '../../../lib/node/disk/directory.js';
import { IS_UNIX } from '../../needs.js';

test('a file is synced before it gets its name, and its directory afterwards', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const file = join(directory, 'members');
  const handle = await open(directory);
  await handle.close();
  const synced: string[] = [];
  Object.getPrototypeOf(handle).sync = async function (this: FileHandle) {
    synced.push(`${fstatSync(this.fd).isDirectory() ? 'directory' : 'file'} ${existsSync(file) ? 'after' : 'before'}`);
  };
  await writeAtomically(file, 'text', 0o600);
  t.deepEqual(synced, IS_UNIX ? ['file before', 'directory after'] : ['file before']);
});
