/** Pipes and symbolic links in the place of regular files. */
import { execFile, execFileSync } from 'node:child_process';
import { mkdir, readdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { runRestore } from '../../lib/cli/backup/restore.js';
import { nodeCommand } from '../../lib/cli/start/processes.js';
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

testOnUnix('workers, which cannot read a pipe again, end the start and say why', async (t) => {
  const script = 'exec "$0" "$@" --api-key-file <(echo a-key-of-some-length)';
  const command = nodeCommand(['--port', '0', '--workers', '2']);
  const started = promisify(execFile)('bash', ['-c', script, ...command], { timeout: 60_000 });
  await t.throwsAsync(started, { code: 2, message: /a pipe that is empty, or that another process has read/ });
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
