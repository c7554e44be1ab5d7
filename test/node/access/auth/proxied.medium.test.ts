import { get } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { type CreateNodeOptions, createNode } from '../../../../lib/index.js';
import { call, post, TestSocket, until } from '../../running.js';
import { startWithoutWaiting } from '../../starting.js';

const KEY = 'k'.repeat(32);
const MESSAGE = { channel: 'news', data: 1 };
const PROXIED = { 'x-forwarded-for': '192.0.2.1' };

async function embedded(t: ExecutionContext, options: CreateNodeOptions) {
  const node = await createNode({ port: 0, slots: 16, centrifugo: true, ...options });
  t.teardown(() => node.close({ drain: false }));
  return node.on('warning', () => undefined);
}

const SETUPS: Record<string, CreateNodeOptions> = {
  'no secrets': {},
  'an API key': { apiKey: KEY },
  'only authorize': { authorize: ({ user }, action) => user === 'alice' || action === 'subscribe' },
};

for (const [name, options] of Object.entries(SETUPS))
  test(`at an embedded node with its own port and ${name}, a visitor behind a proxy is anonymous`, async (t) => {
    const node = await embedded(t, options);
    for (const headers of [PROXIED, { 'x-forwarded-host': 'example.com' }, { forwarded: 'for=192.0.2.1' }]) {
      const refused = [
        await call(node, '/v1/history?channel=@alice&user=alice', { headers }),
        await call(node, '/v1/channels', { headers }),
        await post(node, '/v1/publish', MESSAGE, headers),
        await post(node, '/v1/publish?user=alice', MESSAGE, headers),
        await post(node, '/api/publish', MESSAGE, headers),
      ];
      t.deepEqual(
        refused.filter(({ status }) => status !== 401 && status !== 403),
        [],
      );
      t.is((await call(node, '/v1/history?channel=news', { headers })).status, 200);
      const socket = new TestSocket(t, `${node.url}/v1/ws?user=alice`, [], { headers });
      t.is((await socket.waitFor('connected')).user, '');
      const foreign = new TestSocket(t, `${node.url}/connection/websocket`, [], { headers, decode: () => [] });
      const commands = '{"id":1,"connect":{}}\n{"id":2,"publish":{"channel":"news","data":1}}';
      foreign.ws.once('open', () => foreign.ws.send(commands));
      const replies = (): string => foreign.frames.map(({ data }) => data).join();
      await until(() => replies().includes('"id":2'));
      t.regex(replies(), /permission denied/);
    }
    t.is((await call(node, '/v1/history?channel=@alice&user=alice')).status, 200);
  });

test('the API key and the option insecure work through a proxy', async (t) => {
  const withKey = { ...PROXIED, authorization: `Bearer ${KEY}` };
  t.is((await post(await embedded(t, { apiKey: KEY }), '/v1/publish', MESSAGE, withKey)).status, 200);
  t.is((await post(await embedded(t, { insecure: true }), '/v1/publish', MESSAGE, PROXIED)).status, 200);
});

test('a standalone node without authentication warns of a proxy', async (t) => {
  const { node, warnings } = startWithoutWaiting(t, {});
  await until(() => node.state === 'serving');
  t.is((await post(node, '/v1/publish', MESSAGE, PROXIED)).status, 200);
  await until(() => warnings.some((text) => text.includes('can act as any user')));
});

/** Not with `fetch`, which replaces `Host`. */
function statusOf(url: string, headers: Record<string, string>): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    get(url, { headers, agent: false }, (response) => resolve(response.resume().statusCode)).on('error', reject);
  });
}

test('a proxy without headers is recognized by the address that the visitor has asked for', async (t) => {
  const node = await embedded(t, { origins: ['https://app.example'], sockets: ['echo=127.0.0.1:1'] });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const { port } = new URL(node.url);
  const statusWith = (headers: Record<string, string>) => statusOf(`${node.url}/v1/channels`, headers);
  const fromPage = (referer: string) => ({ 'sec-fetch-site': 'same-origin', referer });

  for (const host of ['app.example', 'laptop.local:5173', `192.0.2.1:${port}`, `[2001:db8::1]:${port}`])
    t.is(await statusWith({ host }), 401, host);
  t.is(await statusWith(fromPage('https://app.example/chat')), 401);
  t.is(await statusWith(fromPage(`${node.url}/console`)), 200);
  for (const host of [`localhost:${port}`, `[::1]:${port}`]) t.is(await statusWith({ host }), 200, host);
  t.notRegex(warnings.join(), /can act as any user/);

  t.is(await statusWith({ host: 'localhost:5173' }), 200, 'a test may put a proxy between its client and its node');
  for (const risk of [/can act as any user/, /join the cluster/, /open the sockets/, /no limits by address/])
    t.regex(warnings.join(), risk);
});

test('an embedded node with a fixed port warns at its start of what a proxy would expose', async (t) => {
  const warnings: string[] = [];
  const onWarning = ({ message }: Error): void => void warnings.push(message);
  process.on('warning', onWarning);
  t.teardown(() => void process.off('warning', onWarning));
  await embedded(t, { port: await freePort() });
  await until(() => warnings.some((text) => text.includes('trusts every client of its port')));
  t.pass();
});

test('a proxy that replaces the host does not let local pages use the cookies of a public site', async (t) => {
  const url = `${(await embedded(t, { authenticate: () => ({ user: 'alice' }) })).url}/v1/user`;
  const origin = 'http://localhost:8080';
  t.is(await statusOf(url, { origin }), 200);
  t.is(await statusOf(url, { origin, 'x-forwarded-host': 'app.example' }), 403);
});
