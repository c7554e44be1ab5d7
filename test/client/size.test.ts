/** How many bytes of the client a web page loads, after a bundler has minified it and a server has compressed it. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { build } from 'esbuild';
import { internalNames } from '../../scripts/internal-names.js';
import { ROOT } from '../architecture/sources.js';

interface Sizes {
  /** Loaded with the page. */
  readonly first: number;
  /** Loaded on demand. */
  readonly later: number;
}

/** Without `splitting`, the bundle is a single file, so nothing is loaded later. `hasSockets`: with the code behind `openSocket`. */
async function sizesOf(code: string, splitting = true, hasSockets = false): Promise<Sizes> {
  const { outputFiles, metafile } = await build({
    stdin: { contents: code, resolveDir: join(ROOT, 'dist/lib') },
    bundle: true,
    splitting,
    minify: true,
    format: 'esm',
    target: 'es2022',
    platform: 'browser',
    external: hasSockets ? ['react'] : ['react', './socket-session-*'],
    outdir: 'out',
    metafile: true,
    write: false,
  });
  const first = new Set<string>();
  const addWithImports = (name: string): void => {
    first.add(name);
    for (const { path, kind, external } of metafile.outputs[name]!.imports) {
      if (kind === 'import-statement' && !external && !first.has(path)) addWithImports(path);
    }
  };
  addWithImports('out/stdin.js');
  const sizes = { first: 0, later: 0 };
  for (const name of Object.keys(metafile.outputs)) {
    const { contents } = outputFiles.find(({ path }) => path.endsWith(name))!;
    sizes[first.has(name) ? 'first' : 'later'] += gzipSync(contents).length;
  }
  return sizes;
}

const CLIENT = "export { connect } from 'halod/client';";

test('a page loads less than 20 kB for the client, and less than 6 kB more if WebSockets do not work', async (t) => {
  const { first, later } = await sizesOf(CLIENT);
  t.log(`${first} bytes, and ${later} more without WebSockets`);
  t.true(first < 20_000);
  t.true(later < 6_000);
});

test('the client with all its transports, bundled into one file, is smaller than 24 kB', async (t) => {
  const { first } = await sizesOf(CLIENT, false);
  t.log(`${first} bytes`);
  t.true(first < 24_000);
});

test('the code behind openSocket is loaded on use, and adds less than 4 kB, also to a bundle in one file', async (t) => {
  const [without, withSockets] = [await sizesOf(CLIENT), await sizesOf(CLIENT, true, true)];
  const inOneFile = (await sizesOf(CLIENT, false, true)).first - (await sizesOf(CLIENT, false)).first;
  const onUse = withSockets.later - without.later;
  t.log(`${onUse} bytes on use, ${inOneFile} in one file`);
  t.true(withSockets.first < 20_000);
  t.true(onUse > 0 && onUse < 4_000);
  t.true(inOneFile < 4_000);
});

test('the React hooks add less than 2 kB', async (t) => {
  const client = await sizesOf(CLIENT);
  const withHooks = await sizesOf(`${CLIENT} export * from 'halod/react';`);
  t.log(`${withHooks.first - client.first} bytes`);
  t.true(withHooks.first - client.first < 2_000);
});

test('no public name is shortened', async (t) => {
  const lines = (await readFile(join(ROOT, 'test/compat/public.txt'), 'utf8')).split('\n');
  const names = new Set(
    lines.filter((line) => !/^export halod(?: |\/(?!client))/.test(line)).flatMap((line) => line.match(/\w+/g) ?? []),
  );
  const internal = internalNames();
  t.regex('resumeAfter', internal);
  t.deepEqual(
    [...names].filter((name) => internal.test(name)),
    [],
  );
});
