/**
 * Where in `--data` each node keeps its files. A single node uses the directory itself, and workers use `worker-1` and so on.
 * When `--workers` is added or removed, the first node keeps the directory that has the data, so no file has to be moved.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { OptionError } from '../../config/options.js';
import { journalFilesIn, REVOCATIONS_FILE } from './directory.js';

/** The directory of each node; none with `--no-data`. */
export function nodeDirectories(data: string, workers: number): string[] {
  if (data === '') return [];
  const [ofFirstWorker, ...others] = Array.from({ length: workers }, (_, i) => join(data, `worker-${i + 1}`));
  const choices = workers === 1 ? [data, ofFirstWorker!] : [ofFirstWorker!, data];
  return [choices.find(hasData) ?? choices[0]!, ...others];
}

/** `data` and those of its workers, as far as they have history or revocations. */
export function directoriesWithData(data: string): string[] {
  return [data, ...workerDirectoriesIn(data)].filter(hasData);
}

/** `used`: the directories of the nodes that are about to start. @throws OptionError if `data` has other ones with data */
export function checkAllRead(data: string, used: readonly string[]): void {
  const unread = data === '' ? [] : directoriesWithData(data).filter((path) => !used.includes(path));
  if (unread.length === 0) return;
  throw new OptionError(
    '--data',
    `--data: no node would read ${unread.join(', ')}, where another number of workers has stored data. ` +
      'Run halod start with the earlier number. To change it, run halod backup then, and restore into an empty directory. ' +
      'If other machines hold the same data, delete these files instead',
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
