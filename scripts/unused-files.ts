/** Keeps the modules and declarations out of the package that none of its entries refers to. npm obeys an `.npmignore` below a folder of `files`. */
import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { write } from './output.js';

const EXPORTED_MODULE = /"\.\/dist\/lib\/([^"]+)\.(?:js|d\.ts)"/g;
const BUNDLED = /^(?:bundled.|cli.main\.js$)/;
const RELATIVE_IMPORT = /["'](\.[^"']*)\.js["']/g;

export async function ignoreUnusedFiles(lib: string, separate: ReadonlySet<string>): Promise<void> {
  const entries = (await readFile('package.json', 'utf8')).matchAll(EXPORTED_MODULE);
  const used = new Set(Array.from(entries, ([, module]) => join(lib, `${module}.d.ts`)).filter(existsSync));
  // the loop also visits the files that it adds
  for (const file of used) {
    for (const [, module] of (await readFile(file, 'utf8')).matchAll(RELATIVE_IMPORT))
      used.add(join(dirname(file), `${module}.d.ts`));
  }
  const files = await readdir(lib, { recursive: true });
  const unused = files.filter(
    (file) =>
      /\.(?:js|d\.ts)$/.test(file) &&
      !BUNDLED.test(file) &&
      !used.has(join(lib, file)) &&
      !separate.has(join(lib, file)),
  );
  await write(join(lib, '.npmignore'), unused.map((file) => `/${file.replaceAll(sep, '/')}\n`).join(''));
}
