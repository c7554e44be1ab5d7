/**
 * The Markdown files of the repository. With `MANUAL=released` they are those of the last release, after its upgrade steps,
 * so the tests that run the manual's programs then run that release's.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ROOT } from '../architecture/sources.js';
import { readReleased, releasedPaths } from '../compat/released-manual.js';

const IS_RELEASED = process.env['MANUAL'] === 'released';
/** Leaves out `docs/site`, which has the site's tools and their packages. */
const IS_PAGE = /^(?:[^/]+|docs\/(?!site\/).+|bench\/README)\.md$/;

/** `path` is from the root. */
export function readPage(path: string): Promise<string> {
  return IS_RELEASED ? readReleased(path) : readFile(join(ROOT, path), 'utf8');
}

/** The text of each page in the root, `docs` and `bench`, by its path from the root. */
export async function readPages(): Promise<Map<string, string>> {
  const paths = IS_RELEASED
    ? await releasedPaths()
    : [...(await readdir(ROOT)), ...(await filesBelow('docs')), 'bench/README.md'];
  const pages = new Map<string, string>();
  for (const path of paths.filter((path) => IS_PAGE.test(path))) pages.set(path, await readPage(path));
  return pages;
}

async function filesBelow(folder: string): Promise<string[]> {
  const files: string[] = [];
  for (const entry of await readdir(join(ROOT, folder), { withFileTypes: true })) {
    const path = `${folder}/${entry.name}`;
    if (path !== 'docs/site') files.push(...(entry.isDirectory() ? await filesBelow(path) : [path]));
  }
  return files;
}
