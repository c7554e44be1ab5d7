/**
 * What the package offers besides its modules: the client minified for pages, the same in one file for script tags and for tools
 * that only load CommonJS, types for projects that compile to CommonJS, and the script of the console.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { copyFile, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { internalNames, shortNames } from './internal-names.js';

/** Takes the compiled modules in `out`, and writes beside them. */
export async function writeBundles(out: string): Promise<void> {
  const lib = join(out, 'lib');
  const entry = resolve(lib, 'client/browser.js');
  const client = {
    entryPoints: [entry],
    bundle: true,
    mangleProps: internalNames(),
    mangleCache: shortNames(),
  };
  const outdir = join(lib, 'client/minified');
  // the names of chunks change with their content
  await rm(outdir, { recursive: true, force: true });
  // white space stays, because with it would go the comments that let an app's bundler drop unused code
  const split = {
    ...client,
    plugins: [await forPages(lib, entry, true)],
    outdir,
    format: 'esm' as const,
    splitting: true,
    minifyIdentifiers: true,
    minifySyntax: true,
  };
  // one hash in the names of all chunks compresses better than one for each
  const hash = createHash('sha256');
  for (const { contents } of (await build({ ...split, write: false })).outputFiles) hash.update(contents);
  await build({ ...split, chunkNames: `[name]-${hash.digest('hex').slice(0, 6)}` });
  await build({
    ...client,
    plugins: [await forPages(lib, entry, false)],
    outfile: join(lib, 'client/browser.cjs'),
    minify: true,
    format: 'iife',
    globalName: 'halod',
    footer: { js: "if (typeof module === 'object') module.exports = halod;" },
  });
  // the hooks are compiled separately, so a partial build may lack them
  if (!existsSync(join(lib, 'react/index.js'))) return;
  await build({
    entryPoints: [join(lib, 'react/index.js')],
    outfile: join(lib, 'react/index.cjs'),
    bundle: true,
    format: 'cjs',
    external: ['react', 'halod'],
  });
}

/** The console's script includes its chart library, so the page needs no internet, and the package no dependency. */
export async function writeConsole(out: string): Promise<void> {
  const entry = join(out, 'lib/console/main.js');
  if (!existsSync(entry)) return;
  const licence = await readFile('node_modules/uplot/LICENSE', 'utf8');
  await copyFile('node_modules/uplot/dist/uPlot.min.css', join(out, 'lib/console/assets/uplot.css'));
  await build({
    entryPoints: [entry],
    outfile: join(out, 'lib/console/assets/console.js'),
    bundle: true,
    minify: true,
    format: 'esm',
    nodePaths: [resolve('node_modules')],
    banner: { js: `/*! Includes uPlot, https://github.com/leeoniya/uPlot\n${licence}*/` },
  });
}

/** Tables of numbers, and their modules. A minifier keeps the whole of such a table, and a look-up wherever it is used. */
const TABLES = {
  CLIENT_LIMITS: 'client/core/limits.js',
  CLOSE: 'base/errors.js',
  PUBLIC_LIMITS: 'base/public-limits.js',
  TIMEOUTS: 'base/timeouts.js',
};
const LOOK_UP = new RegExp(`\\b(${Object.keys(TABLES).join('|')})\\.(\\w+)`, 'g');
/** Words that the client only compares with each other, and that neither applications nor nodes see. */
const STATES = 'ready opening greeting waiting sent queued done later elsewhere stop new hole duplicate'.split(' ');
const STATE = new RegExp(`'(${STATES.join('|')})'`, 'g');
/** The bundle begins with these. gzip only looks back 32 kB, so keeping the core's modules together at the end saves 0.1 kB. */
const FIRST_MODULES = [
  'socket',
  '../wire/position/position',
  'options',
  'transports/transport-selector',
  'core/saved-message',
  'runtime',
  'shared-channel',
];
const OWN_IMPORT = /\bimport\('\.[^']+'\)/g;

/**
 * Saves a page 0.6 kB after gzip. It writes the numbers of `TABLES` where they are used, and numbers for `STATES`. And each module that is loaded on use
 * imports the entry, so that all else stays in one file: bundlers put shared code into files of its own, which compress worse.
 * `isSplit`: such modules are downloaded, so a failed import is followed by `importAgain`.
 */
async function forPages(lib: string, entry: string, isSplit: boolean): Promise<Plugin> {
  const modules = await Promise.all(Object.values(TABLES).map((file) => import(pathToFileURL(join(lib, file)).href)));
  const tables = Object.assign({}, ...modules) as Record<string, Record<string, number>>;
  const importAgain = resolve(lib, 'client/import-again.js');
  const loadedOnUse = new Set<string>();
  return {
    name: 'for-pages',
    setup(bundler) {
      bundler.onResolve({ filter: /^\./ }, ({ kind, resolveDir, path }) => {
        if (kind === 'dynamic-import') loadedOnUse.add(resolve(resolveDir, path));
        return undefined;
      });
      bundler.onLoad({ filter: /\.js$/ }, async ({ path }) => {
        let code = compact(await readFile(path, 'utf8')).replace(
          LOOK_UP,
          (_, table, name) => `(${tables[table]![name]})`,
        );
        if (path.startsWith(resolve(lib, 'client')))
          code = code.replace(STATE, (_, word) => `(${STATES.indexOf(word) + 1})`);
        if (path === entry) code = FIRST_MODULES.map((name) => `import './${name}.js';\n`).join('') + code;
        const retried = isSplit ? code.replace(OWN_IMPORT, '$&.catch(importAgain)') : code;
        if (retried !== code) code = `import { importAgain } from ${JSON.stringify(importAgain)};\n${retried}`;
        return { contents: loadedOnUse.has(path) ? `import ${JSON.stringify(entry)};\n${code}` : code };
      });
    },
  };
}

const NUMBER_CONSTANT = /^const ([A-Z][A-Z_]+) = ([\d_]+);$/gm;
/** Both as tsc writes them. */
const CLASS = /^(?:export )?class .*\{$[\s\S]*?^\}/gm;
const FIELD_WITHOUT_VALUE = /^ {4}\w+;$/gm;

/** Saves another 0.2 kB with what a minifier leaves: numbers behind names, and fields that are only declared. */
function compact(code: string): string {
  const numbers = new Map([...code.matchAll(NUMBER_CONSTANT)].map(([, name, digits]) => [name!, `(${digits})`]));
  return code
    .replace(NUMBER_CONSTANT, '')
    .replace(/(?<![.\w])[A-Z][A-Z_]+\b/g, (name) => numbers.get(name) ?? name)
    .replace(CLASS, (body) => body.replace(FIELD_WITHOUT_VALUE, ''))
    .replaceAll('Number.POSITIVE_INFINITY', 'Infinity')
    .replaceAll('Number.parseInt', 'parseInt');
}

/** Writes an `index.d.cts` for each entry. It only refers to the declarations of the module, so both have the same types. */
export async function writeCommonJsTypes(out: string): Promise<void> {
  const { exports } = JSON.parse(await readFile('package.json', 'utf8')) as {
    exports: Record<string, { types?: string }>;
  };
  for (const { types } of Object.values(exports)) {
    const file = types?.replace('./dist', out).replace(/\.d\.ts$/, '.js');
    if (file === undefined || !existsSync(file)) continue;
    const { metafile, outputFiles } = await build({
      entryPoints: [file],
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'esm',
      metafile: true,
      write: false,
    });
    const from = `from './${basename(file)}' with { 'resolution-mode': 'import' };`;
    const values = Object.values(metafile.outputs)[0]!.exports.map((name) => {
      const value = `export declare const ${name}: typeof esm.${name};`;
      // the constant hides the type of the same name, which a class has
      return new RegExp(`\\b${name} = class\\b`).test(outputFiles[0]!.text)
        ? `${value}\nexport type ${name} = esm.${name};`
        : value;
    });
    const lines = [`import type * as esm ${from}`, `export type * ${from}`, ...values];
    await writeFile(file.replace(/\.js$/, '.d.cts'), `${lines.join('\n')}\n`);
  }
}
