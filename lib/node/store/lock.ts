/**
 * Makes sure that only one process uses a directory. Each process first listens on a socket of its own there, and then
 * looks for others. So if two start at the same time, at least one of them finds the other. The lock ends with the
 * process, even in a crash, and the next process deletes the socket file.
 */

import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readdir, realpath, unlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

/** Systems truncate or refuse longer socket paths (Linux: 108 bytes including the final zero, see unix(7); others: 104). */
const PATH_BYTES_MAX = 100;
/** Two processes that start at the same time may both find the other one and give up, so each tries again after a random time. */
const TRIES_MAX = 4;
const RETRY_MAX_MS = 50;

export interface DirectoryLock {
  release(): Promise<void>;
}

/** @throws Error if another process has locked it */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  // 0.1.0 and the first 1.0.0-rc.1 listen on a socket with a fixed name
  const oldLock = join(directory, 'lock');
  if (Buffer.byteLength(oldLock) <= PATH_BYTES_MAX && existsSync(oldLock) && (await isInUse(oldLock)))
    throw new LockedError(directory);
  const prefix = join(directory, 'lock-');
  try {
    if (Buffer.byteLength(randomSocketPath(prefix)) <= PATH_BYTES_MAX) return await lockAt(prefix, directory);
  } catch (error) {
    if (error instanceof LockedError) throw error;
  }
  // the path is too long, or the file system does not support sockets
  const name = createHash('sha256').update(await realpath(directory));
  return lockAt(join(tmpdir(), `halod-${name.digest('hex').slice(0, 16)}-`), directory);
}

export async function isLocked(directory: string): Promise<boolean> {
  try {
    await (await lockDirectory(directory)).release();
    return false;
  } catch (error) {
    return error instanceof LockedError;
  }
}

class LockedError extends Error {
  constructor(directory: string) {
    super(`${directory} is used by another process`);
  }
}

function randomSocketPath(prefix: string): string {
  return `${prefix}${randomBytes(4).toString('hex')}`;
}

async function lockAt(prefix: string, directory: string): Promise<DirectoryLock> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const path = randomSocketPath(prefix);
    const server = createServer((socket) => socket.destroy()).on('error', () => undefined);
    // exclusive, so that a worker of `node:cluster` listens itself, not its primary process
    await once(server.listen({ path, exclusive: true }), 'listening');
    const release = (): Promise<void> => new Promise((resolve) => server.close(() => resolve()));
    if (!(await isUsedByOther(prefix, path))) {
      server.unref();
      return { release };
    }
    await release();
    await pause(Math.random() * RETRY_MAX_MS);
  }
  throw new LockedError(directory);
}

/** Whether another process listens on a socket with this prefix. Also deletes the sockets of processes that have ended. */
async function isUsedByOther(prefix: string, own: string): Promise<boolean> {
  for (const entry of await readdir(dirname(prefix), { withFileTypes: true })) {
    const path = join(dirname(prefix), entry.name);
    if (!entry.name.startsWith(basename(prefix)) || !entry.isSocket() || path === own) continue;
    if (await isInUse(path)) return true;
    await unlink(path).catch(() => undefined);
  }
  return false;
}

function isInUse(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(true);
    });
    // other errors, such as a lack of permission, do not mean that the process has ended
    socket.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code !== 'ECONNREFUSED' && code !== 'ENOENT'));
  });
}
