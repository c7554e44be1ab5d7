/** Finds the sources of the repository, also when tests run compiled. */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The repository: the nearest folder above this file with a tsconfig.json. Compiled tests are one level deeper, in `dist`. */
export const ROOT = process.env['HALOD_TEST_ROOT'] ?? rootAbove(dirname(fileURLToPath(import.meta.url)));

/** The paths, from the root, of all TypeScript files below a folder. */
export async function sourcesBelow(folder: string): Promise<string[]> {
  const entries = await readdir(join(ROOT, folder), { recursive: true, withFileTypes: true });
  return entries
    .filter((entry) => !entry.parentPath.includes('node_modules'))
    .filter((entry) => entry.isFile() && entry.name.endsWith('.ts') && !entry.name.endsWith('.d.ts'))
    .map((entry) => join(entry.parentPath.slice(ROOT.length + 1), entry.name).replaceAll(sep, '/'))
    .sort();
}

function rootAbove(folder: string): string {
  for (let here = folder; ; here = dirname(here)) {
    if (existsSync(join(here, 'tsconfig.json'))) return here;
    if (dirname(here) === here) throw new Error(`no tsconfig.json above ${folder}`);
  }
}
