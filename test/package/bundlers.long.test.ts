/** Every entry of the packed package in an app's bundle, which then runs without halod's files and dependencies. */
import { mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT } from '../architecture/sources.js';
import { API_KEY, APP, APP_RESULT, run } from '../surroundings/app.js';
import { pack } from './packed.js';
import { TOOLS, testWithTools } from './tools.js';

const manifest = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8')) as {
  version: string;
  exports: Record<string, { types?: string }>;
  dependencies: object;
  peerDependencies: object;
};

/** The app has these, and keeps them out of its bundle. It lacks the libraries for sources. */
const PEERS = Object.keys(manifest.peerDependencies).filter((name) => !/^(?:pg|redis|.*kafka)$/.test(name));
const IS_PEER = new RegExp(`^(${PEERS.join('|')})(/|$)`);

/** Code that imports each entry whose declarations match, in a way that lets a bundler drop nothing. */
function importEntries(pattern: RegExp): string {
  return Object.entries(manifest.exports)
    .filter(([, { types }]) => types !== undefined && pattern.test(types))
    .map(([path], i) => `import * as entry${i} from 'halod${path.slice(1)}'; globalThis.entry${i} = entry${i};`)
    .join('\n');
}

const PAGE = importEntries(/lib\/(?!adapters|index)/);
const SERVER = `${importEntries(/./)}
import assert from 'node:assert';
import { createNode, OptionError } from 'halod';
import * as halod from 'halod/client';
import { createToken } from 'halod/token';
${APP}
async function main() {
  const [apiKey, secret] = ['${API_KEY}', 'a secret of this app that is long enough'];
  const node = await createNode({ port: 0, apiKey, tokenSecret: secret, keyFile: 'node.key', centrifugo: true });
  const texts = {
    '/console': '<html', '/console/assets/console.js': 'uPlot', '/console/client/client.js': 'Client',
    '/v1/client.js': 'halod', '/metrics': 'process_cpu_seconds_total', '/v1/cluster': '${manifest.version}',
  };
  for (const [path, text] of Object.entries(texts)) {
    const response = await fetch(node.url + path, { headers: { authorization: 'Bearer ' + apiKey } });
    assert(response.ok && (await response.text()).includes(text), path);
  }
  const client = halod.connect(node.url, { token: await createToken({ user: 'bob', secret, channels: { sub: ['*'], pub: ['*'] } }), transports: ['websocket'] });
  await client.publish('room', 'ws would give a long text to its native helper'.repeat(9));
  await client.close();
  console.log(await app(halod, node.url, { apiKey }));
  await node.close({ drain: false });
  const sources = [{ name: 'events', url: 'redis://127.0.0.1:1', stream: 'events', channel: 'room' }];
  await assert.rejects(createNode({ port: 0, sources }), (error) => error instanceof OptionError && /npm install/.test(error));
}
main();`;

const tool = (path: string): string => JSON.stringify(pathToFileURL(path));

/** Next.js replaces the optional helpers of ws with empty modules, and `alias` does the same here. */
const WEBPACK = `import webpack from ${tool(join(TOOLS, 'webpack/lib/index.js'))};
  const both = { mode: 'none', externals: ${IS_PEER}, externalsType: 'commonjs' };
  const alias = { bufferutil: false, 'utf-8-validate': false };
  webpack([
    { ...both, entry: './server.js', target: 'node', resolve: { alias }, output: { filename: '[name].cjs' } },
    { ...both, entry: './page.js' },
  ], (error, stats) => console.log(error ?? stats.toString({ all: false, errors: true, warnings: true })));`;

const VITE = `import { build } from ${tool(join(TOOLS, 'vite/dist/node/index.js'))};
  const rolldownOptions = { external: [${IS_PEER}] };
  await build({ logLevel: 'warn', build: { rolldownOptions: { ...rolldownOptions, input: 'page.js' } } });
  await build({ logLevel: 'warn', ssr: { noExternal: true }, build: { rolldownOptions, ssr: 'server.js' } });`;

const ESBUILD = `import { build } from ${tool(join(ROOT, 'node_modules/esbuild/lib/main.js'))};
  const all = { bundle: true, external: ${JSON.stringify(PEERS)} };
  await build({ ...all, entryPoints: ['page.js'], outdir: 'dist' });
  await build({ ...all, entryPoints: ['server.js'], platform: 'node', format: 'esm', outfile: 'dist/server.js' });
  await build({ ...all, entryPoints: ['server.js'], platform: 'node', format: 'esm', conditions: [], outfile: 'dist/conditions.js' });
  await build({ ...all, entryPoints: ['server.js'], platform: 'node', minify: true, outfile: 'dist/server.cjs' });`;

for (const [bundler, script, ...servers] of [
  ['webpack', WEBPACK, 'dist/main.cjs'],
  ['Vite', VITE, 'dist/server.js'],
  ['esbuild', ESBUILD, 'dist/server.js', 'dist/conditions.js', 'dist/server.cjs'],
] as const) {
  testWithTools(`${bundler} builds every entry, and the bundled node serves clients and its console`, async (t) => {
    t.timeout(480_000);
    const { folder, packed } = await pack(t);
    const modules = join(folder, 'node_modules');
    await mkdir(join(modules, 'halod'), { recursive: true });
    t.is(await run(folder, 'tar', '-xf', packed.filename, '--strip-components=1', '-C', 'node_modules/halod'), '');
    const dependencies = Object.keys(manifest.dependencies);
    for (const name of [...dependencies, ...PEERS]) {
      await mkdir(dirname(join(modules, name)), { recursive: true });
      await symlink(join(ROOT, 'node_modules', name), join(modules, name));
    }
    const files = { 'package.json': '{"type":"module"}', 'page.js': PAGE, 'server.js': SERVER, 'build.js': script };
    for (const [name, text] of Object.entries(files)) await writeFile(join(folder, name), text);

    t.is(await run(folder, process.execPath, 'build.js'), '');

    for (const name of ['halod', ...dependencies]) await rm(join(modules, name), { recursive: true });
    for (const server of servers) t.is(await run(folder, process.execPath, server), APP_RESULT, server);
  });
}
