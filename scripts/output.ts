/** Writes the results of a build. Unchanged files are left alone, because a running program may be about to load them. */
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';

export async function write(path: string, text: string): Promise<void> {
  if ((await readFile(path, 'utf8').catch(() => undefined)) === text) return;
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text);
}

/** Deletes all other files of the folder, because the names of chunks change with their content. */
export async function writeFolder(folder: string, files: readonly { path: string; text: string }[]): Promise<void> {
  await Promise.all(files.map(({ path, text }) => write(path, text)));
  for (const name of await readdir(folder))
    if (!files.some(({ path }) => path === resolve(folder, name))) await rm(resolve(folder, name));
}
