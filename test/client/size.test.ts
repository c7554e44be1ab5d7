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

/** The files that are loaded on use, by their names in the minified client. */
const PARTS = {
  http: './http-transport-*',
  state: './channel-state-*',
  sockets: './socket-session-*',
  catchUp: './catch-up-*',
  outbox: './outbox-driver-*',
  patterns: './patterns-*',
  warnings: './misspelling-*',
} as const;

/** Bundles the code with these parts. Without `splitting`, the bundle is a single file, so nothing is loaded later. */
async function sizesOf(
  code: string,
  parts: readonly string[] = Object.values(PARTS),
  splitting = true,
): Promise<Sizes> {
  const { outputFiles, metafile } = await build({
    stdin: { contents: code, resolveDir: join(ROOT, 'dist/lib') },
    bundle: true,
    splitting,
    minify: true,
    format: 'esm',
    target: 'es2022',
    platform: 'browser',
    external: ['react', ...Object.values(PARTS).filter((part) => !parts.includes(part))],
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

test('a page loads less than 20 kB for the client', async (t) => {
  const { first } = await sizesOf(CLIENT);
  t.log(`${first} bytes`);
  t.true(first < 20_000);
});

for (const [what, part, bytesMax] of [
  ['the transports over HTTP', PARTS.http, 5_000],
  ['the state of a channel', PARTS.state, 1_500],
  ['openSocket', PARTS.sockets, 4_000],
  ['catching up', PARTS.catchUp, 1_500],
  ['an outbox', PARTS.outbox, 3_000],
  ['patterns', PARTS.patterns, 3_500],
  ['misspelled options', PARTS.warnings, 1_000],
] as const) {
  test(`the code for ${what} is loaded on use, and is smaller than ${bytesMax} bytes`, async (t) => {
    const { later } = await sizesOf(CLIENT, [part]);
    t.log(`${later} bytes`);
    t.true(later > 0 && later < bytesMax);
  });
}

test('bundled into one file, the client is smaller than 25 kB with its transports, and than 34 kB with everything', async (t) => {
  const [withHttp, whole] = [await sizesOf(CLIENT, [PARTS.http], false), await sizesOf(CLIENT, undefined, false)];
  t.log(`${withHttp.first} and ${whole.first} bytes`);
  t.true(withHttp.first < 25_000);
  t.true(whole.first < 34_000);
});

test('the React hooks add less than 2.75 kB, and less than 3.25 kB with `useChannelState`', async (t) => {
  const { first } = await sizesOf(CLIENT);
  const added = async (names: string) => (await sizesOf(`${CLIENT} export ${names} from 'halod/react';`)).first - first;
  const [some, all] = [await added('{ HalodProvider, useChannel, useMessages, usePresence }'), await added('*')];
  t.log(`${some} and ${all} bytes`);
  t.true(some < 2_750);
  t.true(all < 3_250);
});

test('no public name is shortened', async (t) => {
  const lines = (await readFile(join(ROOT, 'test/compat/public.txt'), 'utf8')).split('\n');
  const names = new Set(
    lines
      .filter((line) => /^(?:export halod\/(?:client|react)|frame|stream) /.test(line))
      // workers run only on servers, whose entry is not minified
      .filter((line) => !/consume/i.test(line))
      .flatMap((line) => line.replace(': exists at run time', '').match(/\w+/g) ?? []),
  );
  const internal = internalNames();
  t.regex('resumeAfter', internal);
  t.deepEqual(
    [...names].filter((name) => internal.test(name)),
    [],
  );
});
