/** Runs the code for Windows by changing `process.platform`. This shows nothing about how Windows itself behaves. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { makeDirectory } from './backups.js';

const PROGRAM = `
  import { nodeCommand, startNodeProcess } from '${new URL('../../lib/cli/start/processes.js', import.meta.url)}';
  import { lockDirectory } from '${new URL('../../lib/node/disk/lock.js', import.meta.url)}';
  const command = nodeCommand(['--port', '0', '--slots', '16', '--data', 'data']);
  const node = await startNodeProcess(command, { readyTimeoutMs: 100_000 });
  await lockDirectory('data').catch(({ message }) => console.log(message));
  node.kill('SIGTERM');
  console.log(await node.exited);
  await (await lockDirectory('data')).release();`;

test('a node locks its directory with a named pipe, and drains when its parent sends a message', async (t) => {
  // elsewhere, the name of a pipe is that of a socket file in this folder
  const cwd = await makeDirectory(t);
  await writeFile(join(cwd, 'windows.cjs'), "Object.defineProperty(process, 'platform', { value: 'win32' });");
  const env = { ...process.env, NODE_OPTIONS: '--require ./windows.cjs' };
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', PROGRAM], { cwd, env });
  t.is(stdout, 'data is used by another process\n0\n');
});
