/** What the entries load, and how they behave if an app has several copies of them. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { build } from 'esbuild';
import { HalodError } from '../../lib/base/errors.js';
import { OptionError } from '../../lib/config/option-error.js';
import { satisfies } from '../../lib/libraries/versions.js';
import { ROOT } from '../architecture/sources.js';

/** The files that an import of the entry loads at once. */
async function loadedBy(entry: string): Promise<string[]> {
  const { metafile } = await build({
    stdin: { contents: `export * from '${entry}'`, resolveDir: ROOT },
    absWorkingDir: ROOT,
    bundle: true,
    platform: 'node',
    metafile: true,
    write: false,
    plugins: [
      {
        name: 'static-imports',
        setup: ({ onResolve }) =>
          onResolve({ filter: /./ }, ({ kind }) => (kind === 'dynamic-import' ? { external: true } : undefined)),
      },
    ],
  });
  return Object.keys(metafile.inputs);
}

test('the main entry loads few files, and nothing for metrics, tokens, key files, sources or pages', async (t) => {
  const files = await loadedBy('halod');
  t.true(files.length < 35, `${files.length} files`);
  t.notRegex(files.join(), /metrics|jose|libp2p|protons|msgpackr-extract|sources|page-files/);
});

test('halod/token loads no node', async (t) => {
  t.notRegex((await loadedBy('halod/token')).join(), /bundled|core|config\/options|node_modules/);
});

test('the packages in the bundle come with their licences', async (t) => {
  const text = await readFile(join(ROOT, 'dist/lib/bundled/LICENSES.txt'), 'utf8');
  for (const name of ['ws', 'debug', 'prom-client']) t.true(text.includes(`=== ${name} `), name);
});

test('an app can update each dependency within its major version', async (t) => {
  const { dependencies } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8'));
  for (const [name, range] of Object.entries<string>(dependencies)) t.regex(range, /^\^[1-9]/, name);
});

for (const [type, path] of [
  [HalodError, 'base/errors'],
  [OptionError, 'config/option-error'],
] as [new (code: 'gap', message: string) => Error, string][]) {
  test(`instanceof ${type.name} holds across copies, but neither for lookalikes nor for subclasses`, async (t) => {
    const Copy: typeof type = (await import(`../../lib/${path}.js?copy`))[type.name];
    class Subclass extends type {}
    const error = new Copy('gap', '');
    t.not(Copy, type);
    t.true(error instanceof type);
    t.false(error instanceof Subclass);
    for (const each of [Subclass, type, Copy]) t.true(new Subclass('gap', '') instanceof each);
    for (const other of [null, 'text', { ...error }, Object.assign(new Error(), { name: type.name })])
      t.false(other instanceof type);
  });
}

test('versions of libraries are compared by their numbers', (t) => {
  const versions = ['7.99.0', '8.9.9', '8.11.0', '8.100.0-beta.1', '10.0.0'];
  const within = (range: string): string[] => versions.filter((version) => satisfies(version, range));
  t.deepEqual(within('^8.11.0'), ['8.11.0', '8.100.0-beta.1']);
  t.deepEqual(within('>=8.11'), ['8.11.0', '8.100.0-beta.1', '10.0.0']);
});
