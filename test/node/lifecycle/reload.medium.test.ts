import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import { reload } from '../../../lib/cli/start/reload.js';
import { completeOptions } from '../../../lib/config/complete.js';
import type { GivenOptions } from '../../../lib/config/options.js';
import { Core } from '../../../lib/core/core.js';
import { createToken } from '../../../lib/node/access/auth/create-token.js';
import { deriveKey } from '../../../lib/node/access/auth/limited-key.js';
import { coreOptions } from '../../../lib/node/lifecycle/core-options.js';
import type { Reloadable } from '../../../lib/node/lifecycle/starter.js';
import { Node } from '../../../lib/node/node.js';
import { call, post, TestSocket, until } from '../running.js';

const [OLD, NEW] = ['the old secret of a test', 'the new secret of a test'];

const bearer = (key: string): Record<string, string> => ({ authorization: `Bearer ${key}` });

async function startReloadable(t: ExecutionContext, given: GivenOptions) {
  let parts!: Reloadable;
  const node = new Node(
    completeOptions({ port: 0, ...given }),
    (options, identity, url, ports) => new Core(coreOptions(options, identity, url), ports),
    {},
    {
      takeReloadable(taken) {
        parts = taken;
      },
    },
  );
  t.teardown(() => node.close({ drain: false }));
  await node.start();
  return {
    node,
    parts,
    replace: (changes: GivenOptions) => parts.replaceSecrets(completeOptions({ ...given, ...changes })),
  };
}

test('connections of a removed API key end, those of a removed token secret must renew, and the others stay', async (t) => {
  const { node, replace } = await startReloadable(t, { apiKey: [NEW, OLD], tokenSecret: [NEW, OLD] });
  const connectWith = async (secret: string) => {
    const credentials = [secret, deriveKey(secret, ['read:*']), await createToken({ user: 'alice', secret })];
    const sockets = credentials.map((key) => new TestSocket(t, `${node.url}/v1/ws`, [], { headers: bearer(key) }));
    for (const socket of sockets) await socket.waitFor('connected');
    return sockets as [TestSocket, TestSocket, TestSocket];
  };
  const staying = await connectWith(NEW);
  const [app, limited, client] = await connectWith(OLD);

  replace({ apiKey: NEW, tokenSecret: NEW });
  for (const socket of [app, limited]) t.regex((await socket.waitForClose()).reason, /unauthorized/);
  t.is((await client.waitFor('error')).error.code, 'unauthorized');
  for (const socket of staying) t.deepEqual([socket.closed, socket.of('error')], [undefined, []]);
});

test('requests that wait with a removed API key get no further message', async (t) => {
  const { node, replace } = await startReloadable(t, { apiKey: [NEW, OLD] });
  const headers = bearer(OLD);
  await fetch(`${node.url}/v1/groups/jobs`, { method: 'PUT', headers, body: '{"match":"room:*"}' });
  const requests = node.stats.httpRequests;
  const waiting = [
    fetch(`${node.url}/v1/poll?channel=room:1`, { headers }),
    fetch(`${node.url}/v1/poll?match=room:*`, { headers }),
    fetch(`${node.url}/v1/subscribe?match=room:*`, { headers: { ...headers, accept: 'text/event-stream' } }),
    fetch(`${node.url}/v1/groups/jobs/next`, { method: 'POST', headers, body: '{"wait":20}' }),
  ].map((answer) => answer.then((response) => response.text()).catch(() => ''));
  await until(() => node.stats.httpRequests === requests + waiting.length && node.stats.streams === 1, 'the requests');
  replace({ apiKey: NEW });
  await node.publish('room:1', 'private');
  for (const text of await Promise.all(waiting)) t.false(text.includes('private'), text);
});

test('the node calls the app with the new API key, and signs events with the new secret', async (t) => {
  const requests: { url: string; headers: IncomingHttpHeaders; body: string }[] = [];
  const app = createServer(async (request, response) => {
    requests.push({ url: request.url!, headers: request.headers, body: await text(request) });
    response.end(request.url === '/auth' ? '{"user":"alice"}' : '');
  }).listen(0, '127.0.0.1');
  await once(app, 'listening');
  t.teardown(() => app.close().closeAllConnections());
  const url = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
  const urls = { authUrl: `${url}/auth`, publishUrl: `${url}/publish`, eventsUrl: `${url}/events` };
  const { node, replace } = await startReloadable(t, { apiKey: OLD, eventsSecret: OLD, ...urls });
  await new TestSocket(t, `${node.url}/v1/ws?channel=before`).waitFor('subscribed');
  await until(() => requests.some((request) => request.url === '/events' && request.body.includes('"before"')));

  replace({ apiKey: NEW, eventsSecret: NEW });
  await post(node, '/v1/publish', { channel: 'after', data: 1 });
  await new TestSocket(t, `${node.url}/v1/ws?channel=after`).waitFor('subscribed');
  const about = (path: string) => requests.find((each) => each.url === path && each.body.includes('"after"'));
  await until(() => about('/events') !== undefined);
  for (const path of ['/auth', '/publish']) t.is(about(path)!.headers.authorization, `Bearer ${NEW}`);
  const { headers, body } = about('/events')!;
  const signed = `${headers['webhook-id']}.${headers['webhook-timestamp']}.${body}`;
  t.is(headers['webhook-signature'], `v1,${createHmac('sha256', NEW).update(signed).digest('base64')}`);
});

test('other nodes learn of a reload, and see when the secrets agree again', async (t) => {
  const first = await startReloadable(t, { apiKey: OLD, tokenSecret: OLD });
  const second = await startReloadable(t, { apiKey: OLD, tokenSecret: OLD, seeds: [first.node.url] });
  const untilDiffering = async (count: number): Promise<boolean> => {
    for (let i = 0; i < 200; i++) {
      const { body } = await call(second.node, '/metrics', { headers: bearer(OLD) });
      if (body.includes(`halod_settings_differ{setting="token-secret"} ${count}`)) return true;
      await setTimeout(100);
    }
    return false;
  };
  first.replace({ tokenSecret: NEW });
  t.true(await untilDiffering(1));
  second.replace({ tokenSecret: NEW });
  t.true(await untilDiffering(0));
});

test('a reload reads the file of the key set at once, and keeps the keys if it is broken', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'halod-reload-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const tokenJwks = join(folder, 'keys.json');
  const issue = async (kid: string): Promise<string> => {
    const { publicKey, privateKey } = await generateKeyPair('ES256');
    await writeFile(tokenJwks, JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), kid }] }));
    const claims = new SignJWT({ sub: 'alice', iss: 'issuer', aud: 'app' }).setExpirationTime('1h');
    return claims.setProtectedHeader({ alg: 'ES256', kid }).sign(privateKey);
  };
  const first = await issue('first');
  const { node, parts } = await startReloadable(t, { tokenJwks, tokenIssuer: 'issuer', tokenAudience: ['app'] });
  const accepts = async (token: string) => (await call(node, '/v1/user', { headers: bearer(token) })).status === 200;
  t.false(await parts.reloadKeySet());

  await writeFile(tokenJwks, '{');
  await t.throwsAsync(parts.reloadKeySet(), { message: /does not give a JSON Web Key Set/ });
  t.true(await accepts(first));
  const second = await issue('second');
  t.true(await parts.reloadKeySet());
  t.deepEqual([await accepts(first), await accepts(second)], [false, true]);
});

test('a reload asks for a restart if the channel rules change, but not for their order or spelling', async (t) => {
  const { node, parts } = await startReloadable(t, { channels: { 'a:*': { historyAge: '1h' }, '*': { history: 5 } } });
  const warnings: string[] = [];
  const reloadWith = (given: GivenOptions) =>
    reload(parts, node.options, {
      readOptions: async () => completeOptions({ port: 0, ...given }),
      warn: (text) => warnings.push(text),
    });
  await reloadWith({ channels: { '*': { history: 5 }, 'a:*': { historyAge: '60m' } } });
  t.is(warnings.length, 0);
  await reloadWith({ channels: { '*': { history: 6 }, 'a:*': { historyAge: '1h' } } });
  t.regex(warnings.join(), /does not change --channels/);
});
