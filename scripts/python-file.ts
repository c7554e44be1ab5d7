/**
 * Joins the modules of the Python client into `halod.py`, for projects that copy one file instead of installing a package.
 * The modules must therefore import names from each other, and no two may define the same name.
 */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';

const PACKAGE = 'examples/python/halod';
const OWN_IMPORT = /^from \.(\w+) import (?:\([^)]*\)|.*)\n/gm;

export async function writePythonFile(): Promise<void> {
  // the image is built without the examples
  if (!existsSync(PACKAGE)) return;
  const modules = new Map<string, string>();
  async function add(name: string): Promise<void> {
    if (modules.has(name)) return;
    const source = (await readFile(`${PACKAGE}/${name}.py`, 'utf8')).replaceAll('\r\n', '\n');
    for (const [, imported] of source.matchAll(OWN_IMPORT)) await add(imported!);
    modules.set(name, source.replace(OWN_IMPORT, ''));
  }
  await add('__init__');
  const title = '"""The Python client of halod in one file, generated from its package."""\n';
  await writeFile(`${PACKAGE}.py`, [title, ...modules.values()].join('\n'));
}
