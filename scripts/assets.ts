/**
 * The last step of `npm run build`: removes modules whose source is gone, copies pages, styles and pictures next to the compiled
 * modules, writes the bundles, and makes the command executable. Run it from the root of the repository.
 */

import { existsSync } from 'node:fs';
import { chmod, cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { extname, join, resolve } from 'node:path';
import { writeBundles, writeCommonJsTypes, writeConsole } from './bundles.js';
import { writePageFiles, writeVersion } from './generated.js';
import { separateModules } from './modules.js';
import { writeNodeBundle } from './node-bundle.js';
import { writePythonFile } from './python-file.js';
import { ignoreUnusedFiles } from './unused-files.js';

const PAGES = ['lib/console/assets', 'examples/demo/page'];
/** Extensions of the files to copy. Directories have none, so '' includes them. */
const COPIED_EXTENSIONS = new Set(['', '.html', '.css', '.svg', '.ico', '.png', '.webmanifest']);

const out = process.argv[2] ?? 'dist';
// tsc leaves them behind, so they would be run as tests, and packed
for (const file of await readdir(out, { recursive: true })) {
  const name = /^(.*)\.js\.map$/.exec(file)?.[1];
  if (name === undefined || existsSync(`${name}.ts`) || existsSync(`${name}.tsx`)) continue;
  await Promise.all(['.js', '.js.map', '.d.ts'].map((extension) => rm(join(out, name + extension), { force: true })));
}
for (const page of PAGES) {
  const target = join(out, page);
  await mkdir(target, { recursive: true });
  await cp(page, target, { recursive: true, filter: (source) => COPIED_EXTENSIONS.has(extname(source)) });
}
const lib = resolve(out, 'lib');
await writeVersion(lib);
await Promise.all([writeBundles(out), writeConsole(out)]);
await writePageFiles(lib);
// as a separate module, it keeps its escapes
const separate = (await separateModules(lib)).add(join(lib, 'node/entrances/routes/page-files.js'));
await writeNodeBundle(lib, separate);
await Promise.all([writeCommonJsTypes(out), ignoreUnusedFiles(lib, separate)]);
await writePythonFile();
// the package has no source maps, and Vite warns of each one that a module names
for (const file of separate) {
  const code = await readFile(file, 'utf8');
  const end = code.search(/\/\/# sourceMappingURL=\S+\s*$/);
  if (end >= 0) await writeFile(file, code.slice(0, end));
}
await chmod(join(out, 'lib/cli/main.js'), 0o755);
