/** The Markdown files of the repository. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ROOT } from '../architecture/sources.js';

/** The text of each page in the root, `docs` and `bench`, by its path from the root. */
export async function readPages(): Promise<Map<string, string>> {
  const paths = [...(await readdir(ROOT)), ...(await filesBelow('docs')), 'bench/README.md'];
  const pages = new Map<string, string>();
  for (const path of paths.filter((path) => path.endsWith('.md')))
    pages.set(path, await readFile(join(ROOT, path), 'utf8'));
  return pages;
}

/** Leaves out `docs/site`, which has the site's tools and their packages. */
async function filesBelow(folder: string): Promise<string[]> {
  const files: string[] = [];
  for (const entry of await readdir(join(ROOT, folder), { withFileTypes: true })) {
    const path = `${folder}/${entry.name}`;
    if (path !== 'docs/site') files.push(...(entry.isDirectory() ? await filesBelow(path) : [path]));
  }
  return files;
}
