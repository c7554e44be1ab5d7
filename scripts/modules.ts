/** Finds the modules that the entries of the package need. */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { build } from 'esbuild';

const EXPORTED_MODULE = /"\.\/dist\/lib\/(?!bundled\/)([^"]+\.js)"/g;

/** The absolute paths of the `entries`, and of all modules of halod that they import. */
export async function modulesOf(entries: string[]): Promise<string[]> {
  const { metafile } = await build({
    entryPoints: entries,
    bundle: true,
    splitting: true,
    packages: 'external',
    external: ['#ws'],
    platform: 'node',
    format: 'esm',
    outdir: 'unused',
    metafile: true,
    write: false,
  });
  return Object.keys(metafile.inputs).map((path) => resolve(path));
}

/** The modules that the package ships one by one: those of all entries outside `bundled/`. */
export async function separateModules(lib: string): Promise<Set<string>> {
  const entries = (await readFile('package.json', 'utf8')).matchAll(EXPORTED_MODULE);
  return new Set(await modulesOf([...new Set(Array.from(entries, ([, path]) => resolve(lib, path!)))]));
}
