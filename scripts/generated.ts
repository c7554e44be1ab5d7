/** Writes the modules that hold the contents of files. A node inside an app's bundle could not read the files themselves. */
import { readdir, readFile } from 'node:fs/promises';
import { join, relative, sep } from 'node:path';
import { build } from 'esbuild';
import { modulesOf } from './modules.js';
import { write } from './output.js';

export async function writeVersion(lib: string): Promise<void> {
  const { version } = JSON.parse(await readFile('package.json', 'utf8')) as { version: string };
  await writeModule(join(lib, 'base/version.js'), { VERSION: version });
}

export async function writePageFiles(lib: string): Promise<void> {
  await writeModule(join(lib, 'node/entrances/routes/page-files.js'), {
    CLIENT_SCRIPT: await readFile(join(lib, 'client/browser.cjs'), 'utf8'),
    CLIENT_MODULES: await clientModules(lib),
    CONSOLE_FILES: await consoleFiles(join(lib, 'console/assets')),
  });
}

/** The texts are escaped, because some bundlers replace expressions such as `typeof window` even inside strings. */
function writeModule(path: string, constants: object): Promise<void> {
  const lines = Object.entries(constants).map(([name, value]) => `export const ${name} = ${JSON.stringify(value)};\n`);
  return write(
    path,
    lines
      .join('')
      .replace(/(?<=typeof) /g, '\\x20')
      .replace(/(?<=import|process)\./g, '\\x2e'),
  );
}

async function clientModules(lib: string): Promise<Record<string, string>> {
  const entryPoints = await modulesOf([join(lib, 'client/index.js')]);
  const { outputFiles } = await build({ entryPoints, outdir: lib, minify: true, format: 'esm', write: false });
  return Object.fromEntries(outputFiles.map(({ path, text }) => [relative(lib, path).replaceAll(sep, '/'), text]));
}

async function consoleFiles(folder: string): Promise<Record<string, string>> {
  const files: Record<string, string> = {};
  for (const name of await readdir(folder)) files[`assets/${name}`] = await readFile(join(folder, name), 'utf8');
  return files;
}
