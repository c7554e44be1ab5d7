/** The Markdown files of the repository. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ROOT } from '../architecture/sources.js';

/** The text of each page in the root and in `docs`, by its path from the root. */
export async function readPages(): Promise<Map<string, string>> {
  const manual = await readdir(join(ROOT, 'docs'), { recursive: true });
  const paths = [...(await readdir(ROOT)), ...manual.map((name) => `docs/${name.replaceAll('\\', '/')}`)];
  const pages = new Map<string, string>();
  for (const path of paths.filter((path) => path.endsWith('.md')))
    pages.set(path, await readFile(join(ROOT, path), 'utf8'));
  return pages;
}
