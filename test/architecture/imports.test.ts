/** Imports go one way: for example, core imports wire, but never the reverse. The tests read the sources. */
import { readFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import test from 'ava';
import { ROOT, sourcesBelow } from './sources.js';

/** What each part of lib may import, besides itself. A part that is not named here may import nothing. */
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  base: [],
  wire: ['base'],
  reader: ['base', 'wire'],
  writer: ['base'],
  config: ['base', 'wire'],
  core: ['base', 'wire'],
  client: ['base', 'wire', 'reader', 'writer'],
  views: ['client', 'wire'],
  react: ['client', 'wire', 'views'],
  vue: ['client', 'wire', 'views'],
  svelte: ['client', 'wire', 'views'],
  connectors: ['base', 'wire', 'config', 'libraries'],
  node: ['base', 'wire', 'reader', 'writer', 'core', 'config', 'connectors'],
  // from the client only the type `Register`
  index: ['base', 'wire', 'reader', 'core', 'config', 'node', 'client'],
  token: ['node'],
  // If an adapter needs something that the public API lacks, add it to that API. From writer, they take only the batching.
  adapters: ['index', 'client', 'libraries', 'writer'],
  // From core and node, the console imports only types. Its page loads most of the client's code from the node.
  console: ['base', 'client', 'core', 'wire', 'node'],
  cli: ['base', 'wire', 'reader', 'config', 'client', 'core', 'index', 'node'],
};

/** The folders of two parts, from the bottom. Each may import those before it, and the files beside them may import all. */
const LAYERS = {
  core: ['runtime', 'cluster', 'log', 'host', 'delivery', 'features', 'clients'],
  node: ['process', 'disk', 'peers', 'access', 'services', 'entrances', 'app', 'lifecycle'],
};

/** Packages that only the named parts may use: they are slow to load, or have no place in a browser or in the core. */
const PACKAGES: Readonly<Record<string, readonly string[]>> = {
  ws: ['node'],
  '#ws': ['client'],
  '@libp2p/crypto': ['node'],
  'protons-runtime': ['node'],
  pg: ['connectors'],
  redis: ['connectors'],
  '@platformatic/kafka': ['connectors'],
  jose: ['node', 'cli'],
  'prom-client': ['node'],
  commander: ['cli'],
  // bundled into the console's script
  uplot: ['console'],
  debug: ['node'],
  '@exodus/bytes': ['config', 'node'],
  // only in base/nearest.ts, which pages do not load
  leven: ['base'],
  react: ['react'],
  vue: ['vue'],
  svelte: ['svelte'],
  // by its own name, so that the bundler chooses the client's entry for the platform
  halod: ['views'],
  '@hocuspocus/server': ['adapters'],
  '@opentelemetry/api': ['adapters'],
  ai: ['adapters'],
  crossws: ['adapters'],
  'graphql-subscriptions': ['adapters'],
  'socket.io-adapter': ['adapters'],
  'y-protocols': ['adapters'],
  yjs: ['adapters'],
  msgpackr: ['wire', 'client', 'node', 'core', 'adapters'],
};

const IMPORT =
  /(?:^|\n)\s*(?:import|export)\s[^;'"]*?from\s*['"]([^'"]+)['"]|\bimport\(\s*['"]([^'"]+)['"]\s*\)|(?:^|\n)import\s+['"]([^'"]+)['"]/g;

interface Import {
  readonly file: string;
  readonly target: string;
  readonly isDynamic: boolean;
}

async function importsOf(file: string): Promise<Import[]> {
  const text = await readFile(join(ROOT, file), 'utf8');
  return [...text.matchAll(IMPORT)].map((match) => ({
    file,
    target: (match[1] ?? match[2] ?? match[3])!,
    isDynamic: match[2] !== undefined,
  }));
}

const pathOf = ({ file, target }: Pick<Import, 'file' | 'target'>): string =>
  posix.join(posix.dirname(file), target).replace(/\.js$/, '.ts');

async function filesImportedBy(file: string): Promise<string[]> {
  return (await importsOf(file)).filter(({ target }) => target.startsWith('.')).map(pathOf);
}

/** Whether the file is directly in its part, like lib/core/core.ts. */
const isLoose = (file: string): boolean => file.split('/').length === 3;

/** `core` for lib/core/core.ts, and `index` for lib/index.ts. */
const partOf = (file: string): string => /^lib\/(?:([^/]+)\/|(index)\.ts$)/.exec(file)?.slice(1).find(Boolean) ?? '';

test('parts of lib import only the parts allowed to them', async (t) => {
  const wrong: string[] = [];
  for (const file of await sourcesBelow('lib')) {
    const part = partOf(file);
    for (const { target } of await importsOf(file)) {
      if (!target.startsWith('.')) continue;
      const path = pathOf({ file, target });
      const other = partOf(path);
      if (other !== part && !MAY_IMPORT[part]?.includes(other)) wrong.push(`${file} imports ${path}`);
    }
  }
  t.deepEqual(wrong, []);
});

test('connectors are loaded only on demand, through their entry', async (t) => {
  const found: object[] = [];
  for (const file of (await sourcesBelow('lib')).filter((file) => partOf(file) !== 'connectors')) {
    for (const each of await importsOf(file))
      if (partOf(pathOf(each)) === 'connectors') found.push({ path: pathOf(each), isDynamic: each.isDynamic });
  }
  t.deepEqual(found, [{ path: 'lib/connectors/load.ts', isDynamic: true }]);
});

for (const [part, layers] of Object.entries(LAYERS)) {
  test(`a layer of the ${part} imports no layer above it`, async (t) => {
    const levelOf = (file: string): number => (isLoose(file) ? layers.length : layers.indexOf(file.split('/')[2]!));
    const wrong: string[] = [];
    for (const file of await sourcesBelow(`lib/${part}`)) {
      if (levelOf(file) < 0) wrong.push(`${file} is not in a layer`);
      for (const path of await filesImportedBy(file))
        if (partOf(path) === part && levelOf(path) > levelOf(file)) wrong.push(`${file} imports ${path}`);
    }
    t.deepEqual(wrong, []);
  });
}

test('at most six files of the node are outside its layers', async (t) => {
  const loose = (await sourcesBelow('lib/node')).filter(isLoose);
  t.true(loose.length <= 6, loose.join(', '));
});

test('the folders and files in a layer of the node do not import each other in a circle', async (t) => {
  // lib/node/access/auth for every file below that folder
  const placeOf = (file: string): string => file.split('/').slice(0, 4).join('/');
  const imported = new Map<string, string[]>();
  for (const file of await sourcesBelow('lib/node')) {
    const place = placeOf(file);
    const others = (await filesImportedBy(file)).map(placeOf).filter((other) => other !== place);
    imported.set(place, [...(imported.get(place) ?? []), ...others]);
  }
  t.deepEqual(circlesIn(imported), []);
});

test('parts of lib import only the packages allowed to them, and those that run anywhere import no modules of Node.js', async (t) => {
  const wrong: string[] = [];
  for (const file of await sourcesBelow('lib')) {
    const part = partOf(file);
    for (const { target } of await importsOf(file)) {
      if (target.startsWith('.')) continue;
      if (target.startsWith('node:')) {
        if (['base', 'wire', 'reader', 'writer', 'core'].includes(part)) wrong.push(`${file} imports ${target}`);
        continue;
      }
      const name = /^(?:@[^/]+\/)?[^/]+/.exec(target)![0];
      if (!PACKAGES[name]?.includes(part)) wrong.push(`${file} imports ${target}`);
    }
  }
  t.deepEqual(wrong, []);
});

test('no files of lib, the simulator or the benchmarks import each other in a circle, not even their types', async (t) => {
  const imported = new Map<string, string[]>();
  for (const file of [
    ...(await sourcesBelow('lib')),
    ...(await sourcesBelow('test/sim')),
    ...(await sourcesBelow('bench')),
  ]) {
    imported.set(file, await filesImportedBy(file));
  }
  t.deepEqual(circlesIn(imported), []);
});

/** The largest groups of files in which each leads to all others. */
function circlesIn(imported: ReadonlyMap<string, readonly string[]>): string[][] {
  const reached = new Map<string, Set<string>>();
  for (const [file, targets] of imported) {
    const found = new Set(targets);
    // the loop also visits the files that it adds
    for (const each of found) for (const next of imported.get(each) ?? []) found.add(next);
    reached.set(file, found);
  }
  const circles: string[][] = [];
  for (const [file, found] of reached) {
    if (!found.has(file) || circles.some((circle) => circle.includes(file))) continue;
    circles.push([...found].filter((other) => reached.get(other)?.has(file)));
  }
  return circles;
}

test('nothing in lib imports tests, benchmarks or examples', async (t) => {
  const wrong: string[] = [];
  for (const file of await sourcesBelow('lib')) {
    for (const { target } of await importsOf(file))
      if (/(?:^|\/)(?:test|bench|examples)\//.test(target)) wrong.push(`${file} imports ${target}`);
  }
  t.deepEqual(wrong, []);
});

test('the core and the core of the client get time and random numbers only through ports, and use no promises', async (t) => {
  const forbidden =
    /\b(?:Date\.now|new Date|Math\.random|performance\.now|setTimeout|setInterval|setImmediate|queueMicrotask|process\.|crypto\.)|\basync\b|\bawait (?=[\w(])|\bnew Promise\b|\bPromise[.<]/;
  const wrong: string[] = [];
  for (const file of [...(await sourcesBelow('lib/core')), ...(await sourcesBelow('lib/client/core'))]) {
    const text = withoutComments(await readFile(join(ROOT, file), 'utf8'));
    const match = forbidden.exec(text);
    if (match) wrong.push(`${file}: ${match[0]}`);
  }
  t.deepEqual(wrong, []);
});

function withoutComments(text: string): string {
  return text.replace(/\/\*[\s\S]*?\*\//g, '').replace(/\/\/[^\n]*/g, '');
}
