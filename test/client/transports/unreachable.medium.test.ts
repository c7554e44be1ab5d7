/** A client or an app server that cannot reach a node reports why, and where it has tried. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { connect, publisher } from '../../../lib/client/index.js';
import { startNode } from '../../node/running.js';

test('a publisher and a worker whose URL lacks the path of the node name that URL', async (t) => {
  const server = createServer((_, response) => response.writeHead(404).end('<!doctype html>')).listen(0, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const app = publisher(url, { publishDeadlineMs: 5_000 });
  t.teardown(() => app.close());
  const workerError = new Promise((onError) => app.consume('jobs', { match: 'job:*' }, () => {}, { onError }));
  await t.throwsAsync(app.publish('room', 1), { code: 'timeout', message: new RegExp(url) });
  t.regex(String(await workerError), /HTTP status 404, not from a node/);
});

for (const forwarded of [[], ['node'], ['node', 'user']]) {
  test(`a proxy's 404 after ${forwarded.length} greetings names the URL without the token`, async (t) => {
    const node = await startNode(t);
    const proxy = createServer(async (request, response) => {
      const target = new URL(node.url + request.url);
      if (!forwarded.includes(target.searchParams.get('hello')!)) return void response.writeHead(404).end();
      response.end(await fetch(target).then((answer) => answer.text(), String));
    }).listen(0, '127.0.0.1');
    t.teardown(() => void proxy.close());
    await once(proxy, 'listening');
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const client = connect(url, { token: 'secret', transports: ['sse'] });
    t.teardown(() => client.close());
    client.subscribe('room');
    const reason = await new Promise<string>((resolve) => {
      client.on('state', (state) => state.reason.includes('404') && resolve(state.reason));
    });
    t.regex(reason, new RegExp(`404, not from a node, at ${url}`));
    t.notRegex(reason, /secret/);
  });
}

test.serial('the log names a `getToken` that throws, and a listener receives the error itself', async (t) => {
  const { url } = await startNode(t);
  const { warn } = console;
  t.teardown(() => void Object.assign(console, { warn }));
  const error = new Error('Failed to fetch');
  const getToken = () => Promise.reject(error);
  for (const create of [connect, publisher]) {
    const logged = new Promise((resolve) => (console.warn = (_, text) => resolve(text)));
    const sender = create(url, { getToken });
    sender.publish('room', 1).catch(() => {});
    t.is(await logged, 'getToken failed: Failed to fetch');
    await sender.close();
  }
  const client = connect(url, { getToken });
  t.teardown(() => client.close());
  t.is(await new Promise((resolve) => client.on('error', resolve)), error);
});
