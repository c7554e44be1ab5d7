/** The client in real runtimes, bundlers and test runners, each of which chooses an entry of the package. */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { build } from 'esbuild';
import { jwtVerify } from 'jose';
import { WebSocket } from 'ws';
import { ROOT } from '../architecture/sources.js';
import { testsThatNeed } from '../needs.js';
import { API_KEY, APP, APP_RESULT, project, run, startNode } from './app.js';

const TOOLS = join(ROOT, 'test/surroundings/runtimes/node_modules');
const toolTest = testsThatNeed(existsSync(TOOLS), 'test/surroundings/runtimes/install');

/** The app as a module and as CommonJS. Both print its result. */
function programs(url: string): Record<string, string> {
  const main = `${APP} app(halod, '${url}', { apiKey: '${API_KEY}' }).then(console.log);`;
  return {
    'app.mjs': `import * as halod from 'halod/client'; ${main}`,
    'app.cjs': `const halod = require('halod/client'); ${main}`,
  };
}

const RUNTIMES: Readonly<Record<string, readonly [string, ...string[]]>> = {
  Node: [process.execPath],
  Bun: [join(TOOLS, '@oven/bun-linux-x64/bin/bun')],
  Deno: [
    join(TOOLS, '@deno/linux-x64-glibc/deno'),
    'run',
    '--allow-net=127.0.0.1',
    '--allow-read',
    '--allow-write=.',
    '--allow-env',
  ],
};

for (const [name, command] of Object.entries(RUNTIMES)) {
  const runtimeTest = testsThatNeed(existsSync(command[0]), 'test/surroundings/runtimes/install');
  runtimeTest(`the client works in ${name}, with import and require`, async (t) => {
    const folder = await project(t, programs(await startNode(t, [API_KEY])));
    for (const file of ['app.mjs', 'app.cjs']) t.is(await run(folder, ...command, file), APP_RESULT);
  });

  if (name.includes('Node')) {
    runtimeTest(`a node loads with require in ${name}, and serves a client`, async (t) => {
      const program = `${APP} require('halod').createNode({ port: 0 }).then(async (node) => {
        console.log(await app(require('halod/client'), node.url));
        await node.close({ drain: false });
      });`;
      t.is(await run(ROOT, ...command, '--eval', program), APP_RESULT);
    });
  }

  runtimeTest(`a bundle makes a node's key in ${name}, reads it again, and signs with it`, async (t) => {
    const folder = await project(t, {
      'key.mjs': `import { loadIdentity, verifySignature } from ${JSON.stringify(join(ROOT, 'dist/lib/node/peers/identity.js'))};
        const files = { data: '', keyFile: 'node.key' };
        const [made, read] = [await loadIdentity(files), await loadIdentity(files)];
        console.log(String(verifySignature(made.publicKey, made.publicKey, read.sign(made.publicKey))));`,
    });
    await build({
      absWorkingDir: folder,
      entryPoints: ['key.mjs'],
      outfile: 'out.mjs',
      bundle: true,
      platform: 'node',
      format: 'esm',
    });
    t.is(await run(folder, ...command, 'out.mjs'), 'true');
  });
}

test.serial('a server that is bundled into one file publishes with its API key', async (t) => {
  const folder = await project(t, programs(await startNode(t, [API_KEY])));
  const bundles = {
    'esm.mjs': { format: 'esm' },
    'cjs.cjs': { format: 'cjs' },
    'no-ws.mjs': { format: 'esm', external: ['#ws'] as string[] },
  } as const;
  for (const [outfile, options] of Object.entries(bundles)) {
    await build({
      absWorkingDir: folder,
      entryPoints: ['app.mjs'],
      bundle: true,
      platform: 'node',
      outfile,
      ...options,
    });
  }
  await rm(join(folder, 'node_modules'), { recursive: true });
  for (const file of Object.keys(bundles)) t.is(await run(folder, process.execPath, file), APP_RESULT, file);
});

toolTest('a Cloudflare worker signs a token, and runs the client with and without an API key', async (t) => {
  const [open, keyed] = [await startNode(t), await startNode(t, [API_KEY])];
  const folder = await project(t, {
    'worker.js': `import * as halod from 'halod/client'; ${APP}
      import { createToken } from 'halod/token';
      export default { fetch: async () => new Response(
        await app(halod, '${open}') + await app(halod, '${keyed}', { apiKey: '${API_KEY}' }),
        { headers: { token: await createToken({ user: 'alice', secret: '${API_KEY}', info: 'ü', expires: '1h' }) } },
      ) };`,
    'config.capnp': `using Workerd = import "/workerd/workerd.capnp";
      const config :Workerd.Config = (
        services = [
          (name = "main", worker = (modules = [(name = "out.js", esModule = embed "out.js")], compatibilityDate = "2025-01-01")),
          (name = "internet", network = (allow = ["127.0.0.0/8"])),
        ],
        sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
      );`,
  });
  const conditions = ['workerd', 'worker', 'browser'];
  await build({
    absWorkingDir: folder,
    entryPoints: ['worker.js'],
    outfile: 'out.js',
    bundle: true,
    format: 'esm',
    conditions,
    nodePaths: [join(ROOT, 'node_modules')],
  });
  const args = ['serve', 'config.capnp', '--control-fd=1'];
  const workerd = spawn(join(TOOLS, '@cloudflare/workerd-linux-64/bin/workerd'), args, {
    cwd: folder,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => workerd.kill('SIGKILL'));
  const { value } = await workerd.stdout[Symbol.asyncIterator]().next();
  const { port } = JSON.parse(String(value)) as { port: number };
  const response = await fetch(`http://127.0.0.1:${port}`);
  t.is(await response.text(), APP_RESULT + APP_RESULT);
  t.like((await jwtVerify(response.headers.get('token')!, Buffer.from(API_KEY))).payload, { sub: 'alice', info: 'ü' });
});

for (const environment of ['jsdom', 'node']) {
  toolTest(`the client and the hooks work in Jest with ${environment}`, async (t) => {
    const folder = await project(t, {
      'app.test.js': `const halod = require('halod/client'); ${APP}
        test('app', async () => expect(await app(halod, '${await startNode(t)}')).toBe('${APP_RESULT}'), 60000);
        test('hooks', () => expect(typeof require('halod/react').useChannel).toBe('function'));`,
    });
    const args = [
      '--json',
      '--no-watchman',
      '--cacheDirectory=cache',
      `--env=${join(TOOLS, `jest-environment-${environment}`)}`,
    ];
    t.regex(
      await run(folder, process.execPath, join(TOOLS, 'jest/bin/jest.js'), ...args),
      /^{"numFailedTestSuites":0.*"numPassedTests":2/,
    );
  });
}

toolTest('Metro bundles the client for React Native, and it works with the globals of a phone', async (t) => {
  const url = await startNode(t);
  const folder = await project(t, {
    'index.js': `import * as halod from 'halod/client'; ${APP} app(halod, '${url}').then(done, done);`,
    'node_modules/react-native/index.js': 'exports.AppState = globalThis.appState;',
    'metro.cjs': `const tool = require('node:module').createRequire('${TOOLS}/');
      tool('metro-config').getDefaultConfig(__dirname).then((config) => {
        Object.assign(config, { watchFolders: [__dirname, '${TOOLS}'], reporter: { update() {} }, maxWorkers: 1, cacheStores: [] });
        Object.assign(config.resolver, { unstable_conditionNames: ['react-native'], nodeModulesPaths: ['${TOOLS}'], useWatchman: false });
        config.transformer.babelTransformerPath = tool.resolve('@react-native/metro-babel-transformer');
        return tool('metro').runBuild(config, { entry: 'index.js', platform: 'ios', dev: false, minify: false, out: 'out.js' });
      });`,
  });
  t.is(await run(folder, process.execPath, 'metro.cjs'), '');
  const bundle = await readFile(join(folder, 'out.js'), 'utf8');
  const calls: string[] = [];
  const appState = {
    addEventListener: (event: string) => calls.push(event) && { remove: () => calls.push('removed') },
  };
  const phone = {
    appState,
    WebSocket,
    setTimeout,
    clearTimeout,
    queueMicrotask,
    performance,
    atob,
    btoa,
    AbortController,
  };
  const hideAsyncIterator = 'Symbol = Object.assign(Symbol.bind(), { for: Symbol.for, iterator: Symbol.iterator });';
  t.is(await new Promise((done) => runInNewContext(hideAsyncIterator + bundle, { ...phone, done })), APP_RESULT);
  t.deepEqual(calls, ['change', 'removed']);
});

for (const [module, moduleResolution] of [
  ['commonjs', 'node10'],
  ['node16', 'node16'],
] as const) {
  toolTest(`TypeScript compiles an app to CommonJS with the resolution ${moduleResolution}`, async (t) => {
    const folder = await project(t, {
      'app.ts': `import { createNode, type Node } from 'halod';
        import { type Client, connect, HalodError } from 'halod/client';
        import { usePresence } from 'halod/react';
        interface Cursor { x: number }
        declare const cursor: Cursor, token: string | undefined, after: string | undefined;
        export const client: Client = connect('/halod', { token });
        client.subscribe('room', { presence: cursor, after }).setPresence(cursor);
        export const x = (): number | undefined => usePresence<Cursor>('room', cursor).members[0]?.state?.x;
        export const node: Promise<Node> = createNode({ port: 0 });
        export const error: HalodError = new HalodError('gap', '');
        // @ts-expect-error an address is missing
        connect();`,
    });
    const flags = [
      '--strict',
      '--exactOptionalPropertyTypes',
      '--noEmit',
      '--target',
      'es2022',
      '--types',
      'node',
      '--esModuleInterop',
    ];
    const tsc = join(TOOLS, 'typescript/bin/tsc');
    t.is(
      await run(
        folder,
        process.execPath,
        tsc,
        ...flags,
        '--module',
        module,
        '--moduleResolution',
        moduleResolution,
        'app.ts',
      ),
      '',
    );
  });
}
