/** SSE and long-poll behind proxies that refuse, fail or buffer, and with many channels. */
import { once } from 'node:events';
import { createServer, request as forward, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { type Client, connect, type HalodError } from '../../../lib/client/index.js';
import { type CreateNodeOptions, createNode } from '../../../lib/index.js';
import { until } from '../../node/running.js';

/** Returns true if it has dealt with the request. */
type Intercept = (request: IncomingMessage, response: ServerResponse) => boolean;

async function behindProxy(t: ExecutionContext, transport: 'sse' | 'poll', options: CreateNodeOptions = {}) {
  const node = await createNode({ port: 0, relay: true, ...options });
  const proxy = { intercept: (() => false) as Intercept, open: 0 };
  const server = createServer({ maxHeaderSize: 8 * 1_024 }, (request, response) => {
    if (proxy.intercept(request, response)) return;
    proxy.open++;
    const { method, headers } = request;
    const upstream = forward(node.url + request.url, { method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
    );
    request.pipe(upstream.on('error', () => response.destroy()));
    response.on('close', () => {
      proxy.open--;
      if (!response.writableFinished) upstream.destroy();
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const client = connect(url, { user: 'ann', transports: [transport] });
  t.teardown(async () => {
    await client.close();
    server.close().closeAllConnections();
    await node.close({ drain: false });
  });
  return { node, proxy, client };
}

function read(client: Client, channel: string, options: Parameters<Client['subscribe']>[1] = { after: 'start' }) {
  const got: unknown[] = [];
  const subscription = client.subscribe(channel, options);
  subscription.on('message', ({ data }) => got.push(data));
  subscription.on('error', (error) => got.push((error as HalodError).code));
  const isAnswered = new Promise((resolve) => subscription.on('subscribed', resolve).on('error', resolve));
  return { got, subscription, isAnswered };
}

function refuse(response: ServerResponse, status: number, body = '<html>no</html>'): true {
  response.writeHead(status).end(body);
  return true;
}

/** As a proxy that lets only publishes use POST. */
const REFUSES_POST: Intercept = ({ method, url }, response) =>
  method === 'POST' && !url!.startsWith('/v1/publish') && refuse(response, 405);

for (const transport of ['sse', 'poll'] as const) {
  test(`over ${transport}, no status of a proxy ends the client, a subscription or a publish`, async (t) => {
    await Promise.all(
      [400, 403, 404, 502, 503].map(async (status) => {
        const { proxy, client } = await behindProxy(t, transport);
        // the first request of each kind fails
        const seen = new Set<string>();
        proxy.intercept = ({ url }, response) => {
          const kind = url!.replace(/\?(?:.*(hello=\w+))?.*/, '$1');
          return !seen.has(kind) && seen.add(kind) && refuse(response, status);
        };
        const { got, subscription } = read(client, 'room');
        await client.publish('room', status);
        await until(() => got.length > 0);
        t.deepEqual(got, [status]);
        t.is((await subscription.history()).messages.length, 1);
      }),
    );
  });

  for (const refusesPost of [false, true]) {
    const where = refusesPost ? 'through a proxy that refuses POST' : 'with one request';
    test(`over ${transport}, a client reads 128 channels with long names and different starts ${where}`, async (t) => {
      const authorize = (_who: unknown, _action: unknown, channel: string): boolean => !channel.startsWith('77');
      const { node, proxy, client } = await behindProxy(t, transport, { authorize });
      if (refusesPost) proxy.intercept = REFUSES_POST;
      const names = Array.from({ length: 127 }, (_, i) => `${i}${'ü'.repeat(120)}`);
      const starts = [{ after: 'start' }, { last: 1 }, {}];
      for (const name of names.slice(0, 3)) for (const data of ['a', 'b']) await node.publish(name, data);
      const own: unknown[] = [];
      client.on('message', ({ data }) => own.push(data));
      const readers = names.map((name, i) => read(client, name, starts[i] ?? {}));
      await Promise.all(readers.map(({ isAnswered }) => isAnswered));
      await Promise.all([...names, '@ann'].map((name) => node.publish(name, 'c')));
      const expected = names.map((_, i) => ['abc', 'bc'][i] ?? (i === 77 ? 'forbidden' : 'c')).join();
      const all = (): string => readers.map(({ got }) => got.join('')).join();
      await until(() => all().length >= expected.length && own.length > 0);
      t.deepEqual([all(), own], [expected, ['c']]);
      if (!refusesPost) await until(() => proxy.open === 1, 'a single open request');
    });
  }
}

test('if a proxy holds back streams, the client polls instead', async (t) => {
  const { node, proxy, client } = await behindProxy(t, 'sse');
  proxy.intercept = ({ headers }) => headers.accept === 'text/event-stream';
  const { got } = read(client, 'room');
  await node.publish('room', 'hi');
  await until(() => got.length > 0);
  t.deepEqual(got, ['hi']);
});

test('a client that polls goes on as an anonymous reader once its login has ended', async (t) => {
  let user: string | null = 'ann';
  const { node, client } = await behindProxy(t, 'poll', {
    anonymous: true,
    usersMay: ['read:*', 'publish:*'],
    authenticate: () => (user === null ? null : { user }),
  });
  const news = read(client, 'news');
  await client.ready();
  user = null;
  // the next request names its channels, among them that of the former user
  const sport = read(client, 'sport', { last: 1 });
  await sport.isAnswered;
  for (const channel of ['news', 'sport']) await node.publish(channel, 1);
  await until(() => news.got.length > 0 && sport.got.length > 0);
  t.deepEqual([news.got, sport.got], [[1], [1]]);
});

for (const [cause, polls] of [
  ['a proxy holds it back', true],
  ['the app is slow', false],
] as const) {
  test(`if a stream is late because ${cause}, the client ${polls ? 'polls' : 'waits for it'}`, async (t) => {
    // the app answers one query at a time
    let queries = Promise.resolve();
    const authenticate = async () => {
      queries = queries.then(() => pause(200));
      await queries;
      return { user: 'ann' };
    };
    const { node, proxy, client } = await behindProxy(t, 'sse', { usersMay: ['read:*', 'publish:*'], authenticate });
    let [streams, hasPolled] = [0, false];
    proxy.intercept = ({ url }) => {
      hasPolled ||= url!.startsWith('/v1/poll');
      if (!url!.includes('moves=1')) return false;
      if (!polls && streams++ === 0) queries = pause(6_000);
      return polls;
    };
    const { got, isAnswered } = read(client, 'room');
    await isAnswered;
    await node.publish('room', 'hi');
    await until(() => got.length > 0);
    t.is(hasPolled, polls);
  });
}
