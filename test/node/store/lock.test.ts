/** The lock of a directory for history: at most one process holds it, even if several start at once. */
import { once } from 'node:events';
import { mkdtemp, rename, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { lockDirectory } from '../../../lib/node/store/lock.js';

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

test('if several nodes start at once after a crash, at most one gets the directory', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(directory, { recursive: true }));
  for (let round = 0; round < 20; round++) {
    // if all three gave up in the last round, its socket is still there
    await leaveDeadSocket(join(directory, `lock-dead${round}`));
    const results = await Promise.allSettled([1, 2, 3].map(() => lockDirectory(directory)));
    const locks = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
    t.true(locks.length <= 1, `${locks.length} locks in round ${round}`);
    for (const lock of locks) await lock.release();
  }
  const lock = await lockDirectory(directory);
  await lock.release();
});
