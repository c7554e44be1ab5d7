/** The last release's tests also import internal modules of the library, which may have moved since. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Paths below lib/, in the release and today, such as `'node/store/': 'node/disk/'`. A new release empties this list. */
const MOVED: Readonly<Record<string, string>> = {};

/** Rewrites the imports of the compiled files below `folder`. */
export async function followMovedModules(folder: string): Promise<void> {
  const files = (await readdir(folder, { recursive: true })).filter((file) => file.endsWith('.js'));
  for (const file of files) {
    let code = await readFile(join(folder, file), 'utf8');
    for (const [from, to] of Object.entries(MOVED)) code = code.replaceAll(`../lib/${from}`, `../lib/${to}`);
    await writeFile(join(folder, file), code);
  }
}
