/**
 * The files of `--data`. History is in `history-000012.log` and so on (journal-files.ts). Other files are replaced atomically.
 * A file with unreadable bytes is never deleted or replaced, but renamed to `*.damaged`.
 */

import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  lstatSync,
  openSync,
  readdirSync,
  rmSync,
} from 'node:fs';
import { mkdir, open, readdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import { readHeader } from './records.js';

export interface NumberedFile {
  readonly number: number;
  readonly path: string;
}

export const REVOCATIONS_FILE = 'revocations.json';
export const UNWRITABLE_ADVICE =
  'set --data to a directory that this user may write to, or to false to keep everything in memory';

const RENAME_TRIES_MAX = 20;
const RENAME_RETRY_MS = 50;
const NAME = /^history-(\d{6,15})\.log$/;
/** The files that `writeAtomically` writes in a data directory. */
const SMALL_FILES = [
  'generation',
  'identity.key',
  'last-held',
  'members',
  'members-leaving',
  'retention.json',
  REVOCATIONS_FILE,
];

/** Whether this is a history file or one of the small files. Their names end in `.new` until they are whole. */
export function isOwnFile(name: string): boolean {
  return NAME.test(name.replace(/\.new$/, '')) || SMALL_FILES.includes(name.replace(/\.\d+\.new$/, ''));
}

/** The history files, oldest first. @throws Error if the directory cannot be read */
export function journalFilesIn(directory: string): NumberedFile[] {
  const found: NumberedFile[] = [];
  for (const name of readdirSync(directory)) {
    const match = NAME.exec(name);
    if (match) found.push({ number: Number(match[1]), path: join(directory, name) });
  }
  return found.sort((a, b) => a.number - b.number);
}

export function journalFile(directory: string, number: number): NumberedFile {
  return { number, path: join(directory, `history-${String(number).padStart(6, '0')}.log`) };
}

/**
 * Must be called before anything in the directory is changed, even its lock.
 * @throws NewerFormatError if a later release wrote the directory, or an Error if its history cannot be read
 */
export function checkFormat(directory: string): void {
  if (!existsSync(directory)) return;
  for (const { path } of journalFilesIn(directory)) readHeader(path);
}

/** Null if there is no such file. @throws Error if it cannot be read */
export async function readIfThere(path: string): Promise<Buffer | null> {
  try {
    return await readFile(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    // a dangling link may point to a volume that is not mounted yet, and a new file would replace the link
    if (isNameTaken(path)) throw new Error(`${path} is a link to a file that does not exist`);
    return null;
  }
}

/** As `readIfThere`, for text that an operator may have edited. */
export async function readTextIfThere(path: string): Promise<string | null> {
  const bytes = await readIfThere(path);
  return bytes && legacyHookDecode(bytes);
}

/** Renames a file to `….damaged`, or to `….damaged.2` and so on if that exists. Returns the new path. */
export async function setAside(path: string): Promise<string> {
  let aside = `${path}.damaged`;
  for (let number = 2; isNameTaken(aside); number++) aside = `${path}.damaged.${number}`;
  await rename(path, aside);
  return aside;
}

/** Deletes a file, and frees its room at once. Otherwise a running fsync would keep the room until it closes its descriptor. */
export function removeAndFree(path: string): void {
  let fd: number;
  try {
    fd = openSync(path, 'r+');
  } catch {
    // the file is missing or read-only
    return rmSync(path, { force: true });
  }
  try {
    rmSync(path);
    // a hard link, for example in a backup, must keep its content
    if (fstatSync(fd).nlink === 0) ftruncateSync(fd);
  } finally {
    closeSync(fd);
  }
}

/** Whether an error proves that a path leads to no file. Others, such as a lack of permission, leave that open. */
export function isMissingFile(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOENT' || code === 'ENOTDIR';
}

function isNameTaken(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** Calls fsync on a file or a directory. A new file only survives a power failure once both have been synced. */
export async function syncToDisk(path: string): Promise<void> {
  // Windows only syncs a file that is open for writing
  const handle = await open(path, process.platform === 'win32' ? 'r+' : 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Windows cannot sync a directory. */
export async function syncDirectory(directory: string): Promise<void> {
  if (process.platform !== 'win32') await syncToDisk(directory);
}

export function syncDirectoryNow(directory: string): void {
  if (process.platform === 'win32') return;
  const fd = openSync(directory, 'r');
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

/** Windows refuses to replace a file that is open, as it briefly is in a virus scanner or a file watcher. */
export async function replaceFile(from: string, to: string): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      return await rename(from, to);
    } catch (error) {
      const mayBeOpen = ['EPERM', 'EACCES', 'EBUSY'].includes((error as NodeJS.ErrnoException).code ?? '');
      if (process.platform !== 'win32' || !mayBeOpen || tries === RENAME_TRIES_MAX) throw error;
      await pause(RENAME_RETRY_MS);
    }
  }
}

/** After a crash the file has either the old or the new content, and the new one once this has resolved. */
export async function writeAtomically(file: string, content: string | Uint8Array, mode: number): Promise<void> {
  await mkdir(dirname(file), { recursive: true });
  const temporaryFile = `${file}.${process.pid}.new`;
  const handle = await open(temporaryFile, 'w', mode);
  try {
    await handle.writeFile(content);
    await handle.sync();
  } catch (error) {
    await rm(temporaryFile, { force: true });
    throw error;
  } finally {
    await handle.close();
  }
  await replaceFile(temporaryFile, file);
  await syncDirectory(dirname(file));
}

/** Deletes the unfinished files of processes that ended during a write. The directory must be locked. */
export async function removeUnfinished(directory: string): Promise<void> {
  for (const name of await readdir(directory))
    if (name.endsWith('.new') && isOwnFile(name)) await rm(join(directory, name), { force: true });
}
