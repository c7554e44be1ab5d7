/** Looks after `.halod/PORT`, where `halod start` stores unless it is told otherwise. */
import { existsSync, realpathSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { defaultDirectory } from '../../config/data.js';
import type { Launcher } from '../../config/openness.js';
import { type NodeOptions, OptionError } from '../../config/options.js';
import { directoriesWithData } from '../../node/disk/data-layout.js';
import { UNWRITABLE_ADVICE } from '../../node/disk/directory.js';
import { isLocked } from '../../node/disk/lock.js';

/** Creates the directory if the node uses it, and otherwise makes sure that it holds nothing. @throws OptionError */
export async function prepareDefaultDirectory({ data, port }: NodeOptions, launcher: Launcher): Promise<void> {
  const directory = defaultDirectory(launcher, port);
  if (directory === '') return;
  if (data !== '' && realPath(data) === realPath(directory)) return create(directory);
  for (const path of directoriesWithData(directory)) {
    // a running node may have the same port on another address
    if ((data !== '' && realPath(data) === realPath(path)) || (await isLocked(path))) continue;
    throw new OptionError(
      '--data',
      `--data: an earlier start on this port stored data in ${resolve(directory)}, which this node would not read; ` +
        `start with --data ${directory}, move that directory to where --data points, or delete it`,
    );
  }
}

function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : resolve(path);
}

async function create(directory: string): Promise<void> {
  const ignoreFile = join(directory, '.gitignore');
  if (existsSync(ignoreFile)) return;
  try {
    await mkdir(directory, { recursive: true });
    await writeFile(ignoreFile, '*\n');
  } catch (error) {
    const problem = `cannot write to ${resolve(directory)} (${(error as NodeJS.ErrnoException).code})`;
    throw new OptionError('--data', `--data: ${problem}; ${UNWRITABLE_ADVICE}`);
  }
}
