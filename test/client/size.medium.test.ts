/**
 * How many bytes of the client a web page loads, after esbuild has minified it and a server has compressed it. The limits catch
 * accidents, such as an import of server code. If the client outgrows one for a good reason, raise it, and update docs/client.md.
 */

import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { build } from 'esbuild';
import { ROOT } from '../architecture/sources.js';

interface Sizes {
  /** Loaded with the page. */
  readonly first: number;
  /** Loaded on demand. */
  readonly later: number;
  readonly laterFiles: number;
}

/** The files that are loaded on use, by their names in the minified client. */
const PARTS = {
  http: './http-transport-*',
  state: './channel-state-*',
  sockets: './socket-session-*',
  outbox: './outbox-driver-*',
  patterns: './patterns-*',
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
    external: ['react', 'vue', 'svelte', ...Object.values(PARTS).filter((part) => !parts.includes(part))],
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
  const sizes = { first: 0, later: 0, laterFiles: Object.keys(metafile.outputs).length - first.size };
  for (const name of Object.keys(metafile.outputs)) {
    const { contents } = outputFiles.find(({ path }) => path.endsWith(name))!;
    sizes[first.has(name) ? 'first' : 'later'] += gzipSync(contents).length;
  }
  return sizes;
}

const CLIENT = "export { connect } from 'halod/client';";

test('a page loads less than 33.4 kB for the client', async (t) => {
  const { first } = await sizesOf(CLIENT);
  t.log(`${first} bytes`);
  t.true(first < 33_400);
});

for (const [what, part, bytesMax] of [
  ['the transports over HTTP', PARTS.http, 6_400],
  ['the state of a channel', PARTS.state, 1_500],
  ['openSocket', PARTS.sockets, 4_000],
  ['an outbox', PARTS.outbox, 3_600],
  ['patterns', PARTS.patterns, 3_500],
] as const) {
  test(`the code for ${what} is loaded on use, and is smaller than ${bytesMax} bytes`, async (t) => {
    const { later } = await sizesOf(CLIENT, [part]);
    t.log(`${later} bytes`);
    t.true(later > 0 && later < bytesMax);
  });
}

test('bundled into one file, the client is smaller than 35.2 kB with its transports, and than 44.8 kB with everything', async (t) => {
  const [withHttp, whole] = [await sizesOf(CLIENT, [PARTS.http], false), await sizesOf(CLIENT, undefined, false)];
  t.log(`${withHttp.first} and ${whole.first} bytes`);
  t.true(withHttp.first < 35_200);
  t.true(whole.first < 44_800);
});

for (const [library, provider, someMax, allMax] of [
  ['react', 'HalodProvider', 3_900, 7_250],
  ['vue', 'HalodProvider', 4_700, 8_250],
  ['svelte', 'provideHalod', 4_300, 7_750],
] as const) {
  test(`halod/${library} adds less than ${someMax} bytes, and less than ${allMax} with all hooks`, async (t) => {
    const { first } = await sizesOf(CLIENT);
    const added = async (names: string) =>
      (await sizesOf(`${CLIENT} export ${names} from 'halod/${library}';`)).first - first;
    const [some, all] = [await added(`{ ${provider}, useChannel, useMessages, usePresence }`), await added('*')];
    t.log(`${some} and ${all} bytes`);
    t.true(some < someMax);
    t.true(all < allMax);
  });
}

test('each part that is loaded on use is one file, because the download of a file that it imports could not be retried', async (t) => {
  t.is((await sizesOf(CLIENT)).laterFiles, Object.keys(PARTS).length);
});
