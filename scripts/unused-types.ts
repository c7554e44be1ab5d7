/** Keeps the declarations out of the package that none of its entries refers to. npm obeys an `.npmignore` below a folder of `files`. */
import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';

const EXPORTED_MODULE = /"\.\/dist\/lib\/([^"]+)\.js"/g;
const RELATIVE_IMPORT = /["'](\.[^"']*)\.js["']/g;

export async function ignoreUnusedTypes(out: string): Promise<void> {
  const lib = join(out, 'lib');
  const entries = (await readFile('package.json', 'utf8')).matchAll(EXPORTED_MODULE);
  const used = new Set(Array.from(entries, ([, module]) => join(lib, `${module}.d.ts`)).filter(existsSync));
  // the loop also visits the files that it adds
  for (const file of used) {
    for (const [, module] of (await readFile(file, 'utf8')).matchAll(RELATIVE_IMPORT))
      used.add(join(dirname(file), `${module}.d.ts`));
  }
  const files = await readdir(lib, { recursive: true });
  const unused = files.filter((file) => file.endsWith('.d.ts') && !used.has(join(lib, file)));
  await writeFile(join(lib, '.npmignore'), unused.map((file) => `/${file.replaceAll(sep, '/')}\n`).join(''));
}
