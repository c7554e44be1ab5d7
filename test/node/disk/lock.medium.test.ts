/** The lock of a directory for history: at most one process holds it, even if several start at once. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, readdir, realpath, rename, rm, symlink } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { lockDirectory } from '../../../lib/node/disk/lock.js';
import { testOnUnix } from '../../needs.js';

const IN_USE_HERE = { message: /is used by another node in this process; close that node first$/ };

async function makeDirectory(t: ExecutionContext): Promise<string> {
  const directory = await realpath(await mkdtemp(join(tmpdir(), 'halod-')));
  t.teardown(() => rm(directory, { recursive: true }));
  return directory;
}

/** Leaves the file of a socket on which no process listens, as a killed process does. */
async function leaveDeadSocket(path: string): Promise<void> {
  const server = createServer().listen(path);
  await once(server, 'listening');
  // closing the server would delete the file
  await rename(path, `${path}.kept`);
  server.close();
  await once(server, 'close');
  await rename(`${path}.kept`, path);
}

testOnUnix('if several nodes start at once after a crash, at most one gets the directory', async (t) => {
  const directory = await makeDirectory(t);
  for (let round = 0; round < 20; round++) {
    // if all three gave up in the last round, its socket is still there
    await leaveDeadSocket(join(directory, `lock-dead${1000 + round}`));
    const results = await Promise.allSettled([1, 2, 3].map(() => lockDirectory(directory)));
    const locks = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
    t.true(locks.length <= 1, `${locks.length} locks in round ${round}`);
    for (const lock of locks) await lock.release();
  }
  const lock = await lockDirectory(directory);
  await lock.release();
});

testOnUnix('a lock is found through any path, and with any temporary directory', async (t) => {
  const [root, usual] = [await makeDirectory(t), tmpdir()];
  const [long, short, longTemporary] = [join(root, 'd'.repeat(120)), join(root, 'd'), join(root, 't'.repeat(120))];
  await Promise.all([mkdir(long), mkdir(longTemporary), symlink(long, short)]);
  t.teardown(() => void Object.assign(process.env, { TMPDIR: usual }));
  for (const first of [long, short]) {
    Object.assign(process.env, { TMPDIR: root });
    const lock = await lockDirectory(first);
    Object.assign(process.env, { TMPDIR: longTemporary });
    for (const second of [long, short]) await t.throwsAsync(lockDirectory(second), IN_USE_HERE);
    await lock.release();
  }
  t.is((await readdir(root, { recursive: true })).length, 3, 'no socket or link is left');
});

testOnUnix('a lock that cannot be checked is named in the error', async (t) => {
  const directory = await makeDirectory(t);
  const socket = join(directory, 'lock-00000000');
  await leaveDeadSocket(socket);
  await Promise.all([chmod(directory, 0o777), chmod(socket, 0)]);
  const program = `
    import { lockDirectory } from ${JSON.stringify(new URL('../../../lib/node/disk/lock.js', import.meta.url))};
    // permissions do not apply to root
    if (process.getuid() === 0) process.setuid(65534);
    await lockDirectory(${JSON.stringify(directory)}).catch(({ message }) => console.log(message));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  t.is(stdout, `could not check the lock ${socket} (EACCES); delete it if no other process uses ${directory}\n`);
  t.deepEqual(await readdir(directory), ['lock-00000000']);
});

test('a module that is loaded again says that its own process has the lock', async (t) => {
  const directory = await makeDirectory(t);
  const reloaded = await import(new URL('../../../lib/node/disk/lock.js?again', import.meta.url).href);
  const lock = await lockDirectory(directory);
  await t.throwsAsync(reloaded.lockDirectory(directory), IN_USE_HERE);
  await lock.release();
  await (await reloaded.lockDirectory(directory)).release();
});
