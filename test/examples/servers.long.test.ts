/** The examples for web frameworks, each run unchanged. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { until } from '../../bench/torture/harness/cluster.js';
import { emptyFolder } from '../compat/stored.js';
import { TestSocket, within } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';

/** Starts an example, and resolves with its URL, the first line that it prints. */
async function run(t: ExecutionContext, name: string, signal?: AbortSignal, variables = {}): Promise<string> {
  const file = fileURLToPath(new URL(`../../examples/servers/${name}.js`, import.meta.url));
  const env = { PORT: '0', ...variables };
  const child = spawn(process.execPath, [file], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  t.teardown(() => child.kill('SIGKILL'));
  signal?.addEventListener('abort', () => child.kill('SIGTERM'));
  const [line] = await within(once(child.stdout, 'data'), 'the URL', PATIENCE_MS);
  return String(line).trim().replace('localhost', '127.0.0.1').replace('[::1]', '127.0.0.1');
}

const post = (url: string, body: unknown): Promise<Response> =>
  fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });

/** Resolves with the headers of her requests. Only the Express app has a login. */
async function logInAlice(url: string): Promise<{ cookie: string }> {
  const cookies = (await post(`${url}/login`, { user: 'alice' })).headers.getSetCookie();
  return { cookie: cookies.map((each) => each.split(';')[0]).join('; ') };
}

for (const name of ['express', 'fastify', 'hono']) {
  test(`clients read what an app with ${name} publishes, on the app's own port`, async (t) => {
    const url = await run(t, name);
    const socket = new TestSocket(t, `${url}/halod/v1/ws?channel=news`, [], { headers: await logInAlice(url) });
    await socket.waitFor('subscribed');
    const { copies } = (await (await post(`${url}/news`, { text: 'hi' })).json()) as { copies: number };
    t.is(copies, 1);
    t.like(await socket.waitFor('message'), { channel: 'news', data: { text: 'hi' } });
    t.is((await fetch(`${url}/elsewhere`)).status, 404);
  });

  test(`an app with ${name} answers a request that arrives while its node starts`, async (t) => {
    const port = await freePort();
    // the node looks for other nodes at first, and so starts slowly
    const variables = { PORT: String(port), HALOD_SEED: `127.0.0.1:${port}`, HALOD_DATA: await emptyFolder(t) };
    const send = () => post(`http://127.0.0.1:${port}/news`, { text: 'early' }).catch(() => undefined);
    const [first] = await Promise.all([until('an answer', PATIENCE_MS, send), run(t, name, undefined, variables)]);
    t.like(await first.json(), { channel: 'news' });
  });
}

test('closing the Fastify app disconnects its clients cleanly', async (t) => {
  const stop = new AbortController();
  const socket = new TestSocket(t, `${await run(t, 'fastify', stop.signal)}/halod/v1/ws?channel=news`);
  await socket.waitFor('subscribed');
  stop.abort();
  const [code] = await within(once(socket.ws, 'close'), 'the close frame');
  t.not(code, 1006);
});

test('the session cookie of the Express app tells the node which user has logged in', async (t) => {
  const url = await run(t, 'express');
  const socket = new TestSocket(t, `${url}/halod/v1/ws?channel=news`, [], { headers: await logInAlice(url) });
  await socket.waitFor('subscribed');
  socket.ws.send(JSON.stringify({ type: 'publish', ref: 1, messages: [{ channel: 'news', data: 1 }] }));
  t.like(await socket.waitFor('message'), { channel: 'news', user: 'alice' });
});
