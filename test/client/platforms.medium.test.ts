/** The entries of the client for other platforms, as far as Node can run them. test/surroundings runs the real platforms. */
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { transform } from 'esbuild';
import { WebSocket } from 'ws';
import { checkUrls } from '../../lib/client/options.js';
import { createNode } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';
import { API_KEY, APP, APP_RESULT, startNode } from '../surroundings/app.js';

type Halod = typeof import('../../lib/client/browser.js');

const app = new Function(`return (${APP})`)() as (halod: Halod, url: string, options?: object) => Promise<string>;
const minified = (await import(pathToFileURL(join(ROOT, 'dist/lib/client/minified/browser.js')).href)) as Halod;
const script = await readFile(join(ROOT, 'dist/lib/client/browser.cjs'), 'utf8');
Object.assign(globalThis, { WebSocket });

/** Loads the script where there are only timers and these globals. */
function loadScript(text: string, globals: object): Halod {
  const basics = { setTimeout, clearTimeout, queueMicrotask, performance, atob, btoa, AbortController };
  return runInNewContext(`${text}; halod`, { ...basics, ...globals });
}

for (const transport of ['websocket', 'sse', 'poll']) {
  test(`the minified client works over ${transport}`, async (t) => {
    t.is(await app(minified, await startNode(t), { transports: [transport] }), APP_RESULT);
  });
}

test('where a WebSocket cannot send the API key, client and publisher use HTTP', async (t) => {
  t.is(await app(minified, await startNode(t, [API_KEY]), { apiKey: API_KEY }), APP_RESULT);
});

test('where no transport can work, the first call says why', async (t) => {
  const url = await startNode(t);
  const client = minified.connect(url, { apiKey: API_KEY, transports: ['websocket'] });
  await t.throwsAsync(client.ready(), { message: /package ws can send an API key/ });
  const bare = loadScript(script, {});
  const reasonOf = (call: Promise<unknown>) => call.then(String, ({ message }: Error) => message);
  t.regex(await reasonOf(bare.connect(url).ready()), /no WebSocket.*no fetch/);
  t.regex(await reasonOf(bare.publisher(url).publish('room', 1)), /no fetch/);
});

test("a node inside an app's server serves the client as a script, which needs no more than a WebSocket", async (t) => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const node = await createNode({ server, authenticate: () => ({ user: 'alice' }), authorize: () => true });
  t.teardown(() => node.close({ drain: false }).then(() => void server.close()));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/halod`;
  const response = await fetch(`${url}/v1/client.js`);
  t.is(response.headers.get('content-encoding'), 'gzip');
  t.is(await app(loadScript(await response.text(), { WebSocket }), url), APP_RESULT);
  const module = await (await fetch(`${url}/v1/client.mjs`)).text();
  t.deepEqual(Object.keys(await import(`data:text/javascript,${encodeURIComponent(module)}`)), Object.keys(minified));
});

test('the client has no syntax that the oldest supported browsers lack', async (t) => {
  const oldest = await transform(script, { target: ['chrome91', 'firefox90', 'safari15'] });
  t.true(oldest.code === (await transform(script)).code);
});

test('an address means what it means to a browser', (t) => {
  const addresses = [
    'http://a:80/',
    'HTTPS://App.Example:443/Halod//',
    'https://u:p@a:8443/x?y#z',
    'http://[::1]:7400',
  ];
  for (const address of addresses) {
    const { origin, pathname } = new URL(address);
    t.deepEqual(checkUrls(address), [origin + pathname.replace(/\/+$/, '')]);
  }
  t.deepEqual(checkUrls(['a:7400', 'ws://a:7400/', ' wss://a\n']), ['http://a:7400', 'https://a']);
  for (const address of ['', '/halod', 'ftp://a', 'http://', 'a b', 'a:99999', 'a:b', 'http://::1']) {
    t.throws(() => checkUrls(address), { code: 'bad-request' }, address);
  }
});
