/** Files that a node serves to browsers: the console, and those of `--assets`. */
import { mkdir, mkdtemp, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Node } from '../../../../lib/node/node.js';
import { call, startNode } from '../../running.js';

/** Returns a directory of assets, among them files and links that must not be served. */
async function makeAssets(t: ExecutionContext): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(directory, { recursive: true }));
  await mkdir(join(directory, 'site/sub'), { recursive: true });
  await writeFile(join(directory, 'secret.txt'), 'secret');
  await writeFile(join(directory, 'site/index.html'), '<!doctype html>home');
  await writeFile(join(directory, 'site/sub/page.js'), 'export {};');
  await writeFile(join(directory, 'site/.env'), 'secret');
  await writeFile(join(directory, 'site/tool.exe'), 'secret');
  await symlink(join(directory, 'secret.txt'), join(directory, 'site/.hidden.txt'));
  await symlink(join(directory, 'secret.txt'), join(directory, 'site/link.txt'));
  await symlink(join(directory, 'nowhere.txt'), join(directory, 'site/broken.txt'));
  await symlink(join(directory, 'site/sub/page.js'), join(directory, 'site/same.js'));
  return join(directory, 'site');
}

/** Sends the path unchanged, because a client library would normalize it. */
function rawGet(node: Node, path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(node.url);
    const socket = connect(Number(port), hostname, () =>
      socket.write(`GET ${path} HTTP/1.1\r\nHost: ${hostname}\r\nConnection: close\r\n\r\n`),
    );
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk;
    });
    socket.on('error', reject);
    socket.on('close', () => resolve(text));
  });
}

test('the console is served with the client that it imports, under a strict content security policy', async (t) => {
  const node = await startNode(t);
  const client = await call(node, '/console/client/index.js');
  t.is(client.status, 200);
  t.regex(client.headers.get('content-type')!, /javascript/);
  t.is((await call(node, '/console/wire/position/position.js')).status, 200);
  t.regex(client.headers.get('content-security-policy')!, /default-src 'self'.*frame-ancestors 'none'/);
  t.is(client.headers.get('x-content-type-options'), 'nosniff');
  const again = await call(node, '/console/client/index.js', {
    headers: { 'if-none-match': client.headers.get('etag')! },
  });
  t.is(again.status, 304);
});

test('every module that the client imports is served', async (t) => {
  const node = await startNode(t);
  const seen = new Set<string>();
  const wanted = ['/console/client/index.js'];
  for (let path = wanted.pop(); path !== undefined; path = wanted.pop()) {
    if (seen.has(path)) continue;
    seen.add(path);
    const { status, body } = await call(node, path);
    t.is(status, 200, path);
    // doc comments have examples with imports
    const code = (body as string).replace(/^\s*\/\*\*.*?\*\//gms, '');
    for (const [, target] of code.matchAll(/(?:from|import)\s*['"]([^'"]+)['"]/g)) {
      t.true(target!.startsWith('.'), `${path} imports ${target}, which no browser can resolve`);
      wanted.push(new URL(target!, `http://x${path}`).pathname);
    }
  }
  t.true(seen.size > 5, 'the imports were followed');
});

test('a node with `console: false` serves no console', async (t) => {
  const node = await startNode(t, { console: false });
  for (const path of ['/console', '/console/client/index.js', '/']) t.is((await call(node, path)).status, 404);
  t.regex((await call(node, '/console')).body.error.message, /the console is off; give createNode console: true/);
});

test('a directory of assets is served, and no other files', async (t) => {
  const node = await startNode(t, { assets: await makeAssets(t) });
  t.is((await call(node, '/')).body, '<!doctype html>home');
  t.is((await call(node, '/sub/page.js')).body, 'export {};');
  t.is((await call(node, '/same.js')).body, 'export {};');
  for (const path of [
    '/.env',
    '/tool.exe',
    '/.hidden.txt',
    '/link.txt',
    '/broken.txt',
    '/sub',
    '/sub/',
    '/index.html/',
  ]) {
    const { status, body } = await call(node, path);
    t.true(status === 404 || !JSON.stringify(body).includes('secret'), path);
  }
});

test('assets are found under the names that people give them, and a directory gets its slash', async (t) => {
  const assets = await makeAssets(t);
  const types = {
    'my photo.JPG': 'image/jpeg',
    'Grüße.PNG': 'image/png',
    '100%.mjs': 'text/javascript; charset=utf-8',
  };
  for (const name of Object.keys(types)) await writeFile(join(assets, name.normalize('NFD')), name);
  await writeFile(join(assets, 'sub/index.html'), 'sub');
  await mkdir(join(assets, 'chart.js'));
  const node = await startNode(t, { assets });
  for (const [name, type] of Object.entries(types)) {
    const { body, headers } = await call(node, `/${encodeURIComponent(name)}`);
    t.deepEqual([body, headers.get('content-type')], [name, type]);
  }
  t.like(await fetch(`${node.url}/sub?a=1`), { status: 200, url: `${node.url}/sub/?a=1` });
  t.is((await call(node, '/%E4.png')).status, 404);
});

test('the tag of an asset depends on its content alone, and also matches in a list or if a proxy has made it weak', async (t) => {
  const [first, second] = [await makeAssets(t), await makeAssets(t)];
  await utimes(join(second, 'index.html'), 1, 1);
  await writeFile(join(second, 'sub/page.js'), 'export { }');
  for (const assets of [first, second]) await utimes(join(assets, 'sub/page.js'), 1, 1);
  const [a, b] = [await startNode(t, { assets: first }), await startNode(t, { assets: second })];
  const statusAtB = async (path: string): Promise<number> => {
    const etag = (await call(a, path)).headers.get('etag');
    return (await call(b, path, { headers: { 'if-none-match': `"other", W/${etag}` } })).status;
  };
  t.is(await statusAtB('/'), 304);
  t.is(await statusAtB('/sub/page.js'), 200);
});

for (const path of [
  '/../secret.txt',
  '/..%2fsecret.txt',
  '/%2e%2e/secret.txt',
  '/%2e%2e%2fsecret.txt',
  '/..%5csecret.txt',
  '/..\\secret.txt',
  '/....//secret.txt',
  '/sub/../../secret.txt',
  '/sub/%2e%2e/%2e%2e/secret.txt',
  '/console/../../../package.json',
  '/console/client/../../../../package.json',
  '/console/assets/%2e%2e/%2e%2e/index.js',
  '//etc/passwd',
  '/etc/passwd',
  '/%00',
  '/index.html%00.txt',
  '/C:/Windows/win.ini',
  '/file:///etc/passwd',
  'http://127.0.0.1/../secret.txt',
]) {
  test(`the path ${path} serves no file`, async (t) => {
    const node = await startNode(t, { assets: await makeAssets(t) });
    const answer = await rawGet(node, path);
    t.regex(answer, /^HTTP\/1\.1 (400|404) /);
    // the file contains only `secret`; an error may quote its name, `secret.txt`
    t.false(answer.includes('secret\n') || answer.endsWith('secret'));
  });
}

test('a node does not start if its assets are not a directory', async (t) => {
  await t.throwsAsync(startNode(t, { assets: '/no/such/directory' }), { message: /no such/i });
});
