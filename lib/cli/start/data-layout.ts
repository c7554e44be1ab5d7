/**
 * Where in `--data` each node keeps its files. A single node uses the directory itself, and workers use `worker-1` and so on.
 * When `--workers` is added or removed, the first node keeps the directory that has the data, so no file has to be moved.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { REVOCATIONS_FILE } from '../../node/access/auth/revocation-file.js';
import { journalFilesIn } from '../../node/disk/directory.js';

/** The directory of each node; none without `--data`. */
export function nodeDirectories(data: string, workers: number): string[] {
  if (data === '') return [];
  const [ofFirstWorker, ...others] = Array.from({ length: workers }, (_, i) => join(data, `worker-${i + 1}`));
  const choices = workers === 1 ? [data, ofFirstWorker!] : [ofFirstWorker!, data];
  return [choices.find(hasData) ?? choices[0]!, ...others];
}

/** A warning if `data` has files that none of the nodes reads. */
export function unreadDataWarning(data: string, workers: number): string | undefined {
  if (data === '') return undefined;
  const used = nodeDirectories(data, workers);
  const unread = [data, ...workerDirectoriesIn(data)].filter((path) => !used.includes(path) && hasData(path));
  if (unread.length === 0) return undefined;
  return (
    `no node reads the files in ${unread.join(', ')}, which were written with another number of --workers. ` +
    'Messages and revocations that are only there are missing. To get them, start with the earlier number, ' +
    'run halod backup, and restore that backup'
  );
}

// Both functions ignore errors, because the node itself reports a directory that it cannot use.

function workerDirectoriesIn(data: string): string[] {
  try {
    return readdirSync(data).flatMap((name) => (/^worker-\d+$/.test(name) ? join(data, name) : []));
  } catch {
    return [];
  }
}

function hasData(directory: string): boolean {
  try {
    return journalFilesIn(directory).length > 0 || existsSync(join(directory, REVOCATIONS_FILE));
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES';
  }
}
