/** Tests the package as npm publishes it, installed outside the repository. */
import { execFile, spawn } from 'node:child_process';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';
import { post, within } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { environment, install, pack } from './packed.js';

const UNPACKED_BYTES_MAX = 7 * 1024 * 1024;

const APP = `
import { createNode, createToken } from 'halod';
import { connect } from 'halod/client';

const node = await createNode({ authenticate: ({ session, user }) => ({ user: session?.name ?? user.id }) });
const client = connect(node.url, { token: await createToken({ user: 'alice', secret: 'a long secret of this app' }) });
client.subscribe<{ text: string }>('room').on('message', ({ data }) => console.log(data.text.length));
`;

/** Watches the packages that it finds in node_modules, and prints what halod has done with them. */
const WATCHING_APP = `
import createDebug from 'debug';
import { createNode } from 'halod';
import { connect } from 'halod/client';
import { WebSocket, WebSocketServer } from 'ws';

const seen = new Set();
for (const [{ prototype }, name] of [[WebSocketServer, 'handleUpgrade'], [WebSocket, 'send']]) {
  const original = prototype[name];
  prototype[name] = function (...args) {
    seen.add(name);
    return original.apply(this, args);
  };
}
createDebug.log = (line) => seen.add(/\\w+:\\w+(?= )/.exec(line.replace(/^\\S+Z /, ''))[0]);
const node = await createNode({ port: 0 });
const other = await createNode({ port: 0, seeds: [node.url] });
const client = connect(node.url, { transports: ['websocket'] });
await client.publish('room', 'hi');
createDebug('app:own')('still on');
await Promise.all([client.close(), node.close({ drain: false }), other.close({ drain: false })]);
console.log(JSON.stringify({ seen: [...seen].sort(), DEBUG: process.env.DEBUG }));
`;

test('the unpacked package has at most 7 MiB, and contains neither the simulator nor sources', async (t) => {
  const { packed } = await pack(t);
  const unwanted = packed.files
    .map(({ path }) => path)
    .filter((path) => /^dist.*\/sim\/|\.map$|^dist.*(?<!\.d)\.ts$/.test(path));
  t.deepEqual(unwanted, []);
  t.true(packed.unpackedSize <= UNPACKED_BYTES_MAX, `it has ${packed.unpackedSize} bytes`);
});

test('no page of the package links to a file that the package lacks', async (t) => {
  const paths = (await pack(t)).packed.files.map(({ path }) => path);
  const dead: string[] = [];
  for (const page of paths.filter((path) => path.endsWith('.md'))) {
    for (const [, link] of (await readFile(join(ROOT, page), 'utf8')).matchAll(/\]\((?!https?:|#)([^)#\s]+)/g)) {
      const target = posix.join(posix.dirname(page), link!).replace(/\/$/, '');
      if (!paths.some((path) => path === target || path.startsWith(`${target}/`))) dead.push(`${page}: ${link}`);
    }
  }
  t.deepEqual(dead, []);
});

test('an app that uses the package compiles with `--strict` and without `--skipLibCheck`', async (t) => {
  const { folder, packed } = await pack(t);
  await writeFile(join(folder, 'package.json'), '{"type":"module"}');
  await install(folder, packed);
  await writeFile(join(folder, 'app.ts'), APP);
  const tsc = join(ROOT, 'node_modules/typescript/bin/tsc');
  const options = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2023', '--types', 'node'];
  // tsc prints compile errors to stdout
  const { stdout } = await promisify(execFile)(process.execPath, [tsc, ...options, 'app.ts'], { cwd: folder }).catch(
    (error: Error & { stdout: string }) => ({ stdout: error.message + error.stdout }),
  );
  t.is(stdout, '');
});

test('Node runs the installed ws and debug, and HALOD_LOG leaves the debug settings of the app alone', async (t) => {
  const { folder, packed } = await pack(t);
  await writeFile(join(folder, 'package.json'), '{"type":"module"}');
  await install(folder, packed);
  await writeFile(join(folder, 'app.js'), WATCHING_APP);
  const env = { ...environment, DEBUG: 'app:*', DEBUG_COLORS: 'no', HALOD_LOG: 'none, memb*' };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['app.js'], { cwd: folder, env });
  t.deepEqual(JSON.parse(stdout), { seen: ['app:own', 'halod:member', 'handleUpgrade', 'send'], DEBUG: 'app:*' });
  t.notRegex(stderr, /version of ws/, 'halod must know the newest ws that its range allows');
});

test('installed into an empty folder, `npx halod` starts a node that accepts messages and serves its console', async (t) => {
  const { folder, packed } = await pack(t);
  await writeFile(join(folder, 'package.json'), '{}');
  await install(folder, packed);
  t.true((await readdir(join(folder, 'node_modules'))).includes('halod'));
  const node = spawn('npx', ['halod', '--port', '0', '--json'], {
    cwd: folder,
    env: environment,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => node.kill('SIGKILL'));
  const ended = new Promise<number | null>((resolve) => node.once('close', resolve));
  const ready = await within(
    new Promise<string>((resolve) => createInterface({ input: node.stdout }).once('line', resolve)),
    'the line with the URL of the node',
    PATIENCE_MS,
  );
  const { url } = JSON.parse(ready) as { url: string };
  t.is((await post({ url }, '/v1/publish', { channel: 'room:1', data: 'hi' })).status, 200);
  t.is((await fetch(`${url}/console`)).status, 200);
  await post({ url }, '/v1/drain', {});
  t.is(await within(ended, 'the end of the process'), 0);
});
