/**
 * What the package offers besides its modules: the client minified for pages, the same in one file for script tags and for tools
 * that only load CommonJS, types for projects that compile to CommonJS, and the script of the console.
 */
import { existsSync } from 'node:fs';
import { copyFile, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { build } from 'esbuild';

/** Takes the compiled modules in `out`, and writes beside them. */
export async function writeBundles(out: string): Promise<void> {
  const lib = join(out, 'lib');
  const client = { entryPoints: [join(lib, 'client/browser.js')], bundle: true };
  const outdir = join(lib, 'client/minified');
  // the names of chunks change with their content
  await rm(outdir, { recursive: true, force: true });
  // white space stays, because with it would go the comments that let an app's bundler drop unused code
  await build({
    ...client,
    inject: [resolve(lib, 'client/import-again.js')],
    outdir,
    format: 'esm',
    splitting: true,
    minifyIdentifiers: true,
    minifySyntax: true,
  });
  await build({
    ...client,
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
    // like lib/index.ts, so that `declare module 'halod/client'` compiles
    if (types === exports['.']!.types) lines.push("import './client/index.cjs';");
    await writeFile(file.replace(/\.js$/, '.d.cts'), `${lines.join('\n')}\n`);
  }
}
