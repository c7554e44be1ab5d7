/** Pipes and symbolic links in the place of regular files. */
import { execFileSync } from 'node:child_process';
import { mkdir, readdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { runRestore } from '../../lib/cli/backup/restore.js';
import { readSecretsFile } from '../../lib/config/typed.js';
import { testOnUnix } from '../needs.js';
import { startNode } from '../node/running.js';
import { makeDirectory } from './backups.js';
import { run } from './running.js';

async function makePipe(t: ExecutionContext): Promise<string> {
  const path = join(await makeDirectory(t), 'pipe');
  execFileSync('mkfifo', [path]);
  return path;
}

testOnUnix('a secret from a pipe is read once, so that a reload does not wait for another writer', async (t) => {
  const pipe = await makePipe(t);
  const read = () => readSecretsFile(pipe, '--api-key-file');
  const [first] = await Promise.all([read(), writeFile(pipe, 'first')]);
  t.deepEqual([first, await read()], [['first'], ['first']]);
});

testOnUnix('a restore from a pipe asks for a regular file', async (t) => {
  const pipe = await makePipe(t);
  await t.throwsAsync(runRestore(pipe, { data: `${pipe}-data` }), { message: /not a regular file/ });
});

test('a first backup is written where its link points', async (t) => {
  const folder = await makeDirectory(t);
  await mkdir(join(folder, 'volume'));
  await symlink('volume/first', join(folder, 'backup'));
  const node = await startNode(t, { slots: 16 });
  await run(['backup', join(folder, 'backup'), '--node', node.url]);
  t.deepEqual(await readdir(join(folder, 'volume')), ['first']);
});
