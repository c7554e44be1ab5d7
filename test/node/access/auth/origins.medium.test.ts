/** Which web pages may use a node, by the headers that their browser sends. */
import { request } from 'node:http';
import test from 'ava';
import type { Node } from '../../../../lib/node/node.js';
import { post, startCluster, startNode, TestSocket, until } from '../../running.js';

const SECRET = 'a secret of more than thirty-two bytes';
const KEY = 'the api key';

interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

/** Sends the headers of a browser. `fetch` cannot set the host, and treats `null` as no origin. */
function ask(node: Node, path: string, headers: Record<string, string>, method = 'GET'): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const sent = request(node.url + path, { method, headers: { connection: 'close', ...headers } }, (response) => {
      resolve({ status: response.statusCode!, headers: response.headers });
      response.destroy();
    });
    sent.on('error', reject);
    sent.end(method === 'POST' ? '{}' : undefined);
  });
}

async function wsStatus(t: Parameters<typeof startNode>[0], node: Node, headers: Record<string, string>) {
  const socket = new TestSocket(t, `${node.url}/v1/ws?user=eve`, [], { headers });
  await until(() => socket.failure !== undefined || socket.ws.readyState === socket.ws.OPEN);
  return socket.failure ?? 'open';
}

test('a node that has no secrets can be used by pages of this machine, but not of other sites', async (t) => {
  const node = await startNode(t);
  const local = await ask(node, '/livez', { origin: 'http://localhost:3000' });
  t.is(local.status, 200);
  t.is(local.headers['access-control-allow-origin'], 'http://localhost:3000');
  for (const origin of ['https://evil.example', 'http://localhost.evil.example', 'nonsense', 'null']) {
    t.is((await ask(node, '/livez', { origin })).status, 403, origin);
    t.is((await ask(node, '/v1/subscribe?channel=x', { origin })).status, 403, origin);
    t.is((await ask(node, '/v1/drain', { origin }, 'POST')).status, 403, origin);
    t.regex(await wsStatus(t, node, { origin }), /403/, origin);
  }
  const preflight = await ask(node, '/livez', { origin: 'http://127.0.0.1:9' }, 'OPTIONS');
  t.is(preflight.status, 204);
  t.regex(String(preflight.headers['access-control-allow-headers']), /authorization/);
});

test('an origin longer than any host name is refused, even if it matches a pattern', async (t) => {
  // a pattern with two stars would take quadratic time on a long origin
  const node = await startNode(t, { origins: ['https://*.eu.*.example.com'] });
  const originOf = (label: string): string => `https://${label}.eu.${label}.example.com`;
  t.is((await ask(node, '/livez', { origin: originOf('a') })).status, 200);
  t.is((await ask(node, '/livez', { origin: originOf('a'.repeat(7_000)) })).status, 403);
});

test('a page of another site cannot use a node with --insecure', async (t) => {
  const node = await startNode(t, { insecure: true });
  t.is((await ask(node, '/v1/drain', { origin: 'https://evil.example' }, 'POST')).status, 403);
  t.is((await ask(node, '/v1/cluster', { host: 'evil.example' })).status, 403);
  t.is(node.state, 'serving');
});

test('DNS rebinding does not let a site read from a node, with or without an API key', async (t) => {
  for (const options of [{}, { apiKey: KEY }]) {
    const node = await startNode(t, options);
    const host = `evil.example:${new URL(node.url).port}`;
    t.is((await ask(node, '/v1/poll?channel=x&wait=0', { host })).status, 403);
    t.regex(await wsStatus(t, node, { host }), /403/);
    // IP addresses, and names that no one can register
    for (const known of ['localhost:1', '10.1.2.3', '[::1]:7400', 'halod-clients:7400', 'halod.default.svc']) {
      t.is((await ask(node, '/v1/poll?channel=x&wait=0', { host: known })).status, 200, known);
    }
  }
  const node = await startNode(t, { apiKey: KEY });
  const app = { host: 'halod.example.com', authorization: `Bearer ${KEY}` };
  t.is((await ask(node, '/v1/cluster', app)).status, 200, 'a page does not know the key');
});

test('with --origin, only pages of the listed origins and of the node itself may use it', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET, origins: ['https://example.com', 'https://*.app.example'] });
  const status = async (origin: string): Promise<number> => (await ask(node, '/livez', { origin })).status;
  for (const origin of ['https://example.com', 'https://a.app.example', 'https://a.b.app.example', node.url]) {
    t.is(await status(origin), 200, origin);
  }
  for (const origin of ['http://example.com', 'https://app.example', 'https://evil.example/.app.example', 'null']) {
    t.is(await status(origin), 403, origin);
  }
  t.regex(await wsStatus(t, node, { origin: 'https://evil.example' }), /403/);
});

test('a page redirected to another node is accepted there, although its browser hides its origin', async (t) => {
  const [first, second] = (await startCluster(t, 2)) as [Node, Node];
  // a channel whose home is the second node
  let room = '';
  for (let i = 0; room === ''; i++) if (!first.core.homeOf(`room:${i}`).self) room = `room:${i}`;
  await post(second, '/v1/publish', { channel: room, data: 1 });
  const path = `/v1/poll?channel=${encodeURIComponent(room)}&after=start`;
  const redirect = await ask(first, path, { origin: 'http://localhost:3000' });
  t.is(redirect.status, 307);
  const location = new URL(String(redirect.headers['location']));
  t.is(location.origin, second.url);
  const target = location.pathname + location.search;
  const answer = await ask(second, target, { origin: 'null' });
  t.is(answer.status, 200);
  t.is(answer.headers['access-control-allow-origin'], 'null');
  t.is((await ask(second, path, { origin: 'null' })).status, 403);
  // `from` is signed by the node that checked the origin
  const forged = target.replace(/from=[a-z2-7]+/, `from=${first.id.split('').reverse().join('')}`);
  t.is((await ask(second, forged, { origin: 'null' })).status, 403);
});
