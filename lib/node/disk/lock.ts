/**
 * Makes sure that only one process uses a directory. Each process first listens on a socket of its own there, and then
 * looks for others. So if two start at the same time, at least one of them finds the other. The lock ends with the
 * process, even in a crash, and the next process deletes the socket file.
 */

import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdir, realpath, symlink, unlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

/** Systems truncate or refuse longer socket paths (Linux: 108 bytes including the final zero, see unix(7); others: 104). */
const PATH_BYTES_MAX = 100;
/** Two processes that start at the same time may both find the other one and give up, so each tries again after a random time. */
const TRIES_MAX = 4;
const RETRY_MAX_MS = 50;
const PREFIX = 'lock-';

/** Where the sockets of a lock are. */
interface LockPlace {
  readonly folder: string;
  /** A path to `folder` that is short enough for a socket. */
  readonly shortPath: string;
  readonly prefix: string;
}

export interface DirectoryLock {
  release(): Promise<void>;
}

/** A development server may load this module again, so all copies of it share the set. */
const HELD = Symbol.for('halod.lockedDirectories');

/** @throws LockedError if it is locked, or may be */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const real = await realpath(directory);
  const shared = process as { [HELD]?: Set<string> };
  shared[HELD] ??= new Set();
  const held = shared[HELD];
  const take = process.platform === 'win32' ? lockWithPipe : lockWithSockets;
  const lock = await take(real, directory).catch((error: unknown) => {
    if (!(error instanceof DirectoryInUseError && held.has(real))) throw error;
    throw new DirectoryInUseError(directory, 'another node in this process; close that node first');
  });
  held.add(real);
  return {
    release: () => {
      held.delete(real);
      return lock.release();
    },
  };
}

/** On Windows, Node.js has named pipes instead of socket files. Only one server can listen on a name. */
async function lockWithPipe(real: string, directory: string): Promise<DirectoryLock> {
  const path = `\\\\.\\pipe\\halod-${hashOf(real)}`;
  const server = createServer((socket) => socket.destroy()).on('error', () => undefined);
  await once(server.listen({ path, exclusive: true }), 'listening').catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'EADDRINUSE' ? new DirectoryInUseError(directory) : error;
  });
  server.unref();
  return { release: () => new Promise((done) => server.close(() => done())) };
}

function hashOf(path: string): string {
  return createHash('sha256').update(path).digest('hex').slice(0, 16);
}

async function lockWithSockets(real: string, directory: string): Promise<DirectoryLock> {
  const inside = await lockIn(real, PREFIX, directory).catch(ignoreUnlessLocked);
  // the temporary directory serves file systems without sockets
  return inside ?? lockIn(resolve(tmpdir()), `halod-${hashOf(real)}-`, directory);
}

export async function isLocked(directory: string): Promise<boolean> {
  try {
    await (await lockDirectory(directory)).release();
    return false;
  } catch (error) {
    return error instanceof LockedError;
  }
}

class LockedError extends Error {}

/** The lock is certainly taken. */
export class DirectoryInUseError extends LockedError {
  constructor(directory: string, holder = 'another process') {
    super(`${directory} is used by ${holder}`);
  }
}

function ignoreUnlessLocked(error: unknown): null {
  if (error instanceof LockedError) throw error;
  return null;
}

function randomName(prefix: string): string {
  return `${prefix}${randomBytes(4).toString('hex')}`;
}

function isLockName(name: string, prefix: string): boolean {
  return name.startsWith(prefix) && /^[0-9a-f]{8}$/.test(name.slice(prefix.length));
}

function fits(folder: string, prefix: string): boolean {
  return Buffer.byteLength(join(folder, randomName(prefix))) <= PATH_BYTES_MAX;
}

/** If the path of `folder` is too long for a socket, it is reached through a temporary symbolic link. */
async function lockIn(folder: string, prefix: string, directory: string): Promise<DirectoryLock> {
  if (fits(folder, prefix)) return lockAt({ folder, shortPath: folder, prefix }, directory);
  if (prefix === PREFIX && fits(directory, prefix)) return lockAt({ folder, shortPath: directory, prefix }, directory);
  const name = randomName('halod-link-');
  const shortPath = join(fits(join(tmpdir(), name), prefix) ? tmpdir() : '/tmp', name);
  await symlink(folder, shortPath);
  try {
    return await lockAt({ folder, shortPath, prefix }, directory);
  } finally {
    await unlink(shortPath).catch(() => undefined);
  }
}

async function lockAt(place: LockPlace, directory: string): Promise<DirectoryLock> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const name = randomName(place.prefix);
    const server = createServer((socket) => socket.destroy()).on('error', () => undefined);
    // exclusive, so that a worker of `node:cluster` listens itself, not its primary process
    await once(server.listen({ path: join(place.shortPath, name), exclusive: true }), 'listening');
    const release = async (): Promise<void> => {
      await new Promise((done) => server.close(done));
      // the server cannot delete its socket once the link is gone
      if (place.shortPath !== place.folder) await unlink(join(place.folder, name)).catch(() => undefined);
    };
    const isUsed = await isUsedByOther(place, name, directory).catch(async (error) => {
      await release();
      throw error;
    });
    if (!isUsed) {
      server.unref();
      return { release };
    }
    await release();
    await pause(Math.random() * RETRY_MAX_MS);
  }
  throw new DirectoryInUseError(directory);
}

/** Whether another process listens on a socket there. Also deletes the sockets of processes that have ended. */
async function isUsedByOther(
  { folder, shortPath, prefix }: LockPlace,
  own: string,
  directory: string,
): Promise<boolean> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (!isLockName(entry.name, prefix) || !entry.isSocket() || entry.name === own) continue;
    const path = join(folder, entry.name);
    const isUsed = await hasListener(join(shortPath, entry.name)).catch(({ code }: NodeJS.ErrnoException) => {
      throw new LockedError(
        `could not check the lock ${path} (${code}); delete it if no other process uses ${directory}`,
      );
    });
    if (isUsed) return true;
    await unlink(path).catch(() => undefined);
  }
  return false;
}

/** @throws Error if that is unknown, for example because the socket belongs to another user */
async function hasListener(path: string): Promise<boolean> {
  const socket = connect(path);
  try {
    await once(socket, 'connect');
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ECONNREFUSED' || code === 'ENOENT') return false;
    // the listener is busy, or has just closed the connection
    if (code === 'EAGAIN' || code === 'ECONNRESET') return true;
    throw error;
  } finally {
    socket.destroy();
  }
}
