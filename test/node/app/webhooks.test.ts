/** Webhooks: the presence events that a node sends to the URL of an app in another language. */
import { createHmac, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { Webhook } from 'standardwebhooks';
import { createNode, type Snapshot } from '../../../lib/index.js';
import { startNode, TestSocket, until } from '../running.js';

interface Received {
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/**
 * Starts an app that answers its first requests with these statuses, and later ones with 204 if it trusts them. Requests
 * without events go to `snapshots` instead, because they come a few seconds after the start, wherever a test is by then.
 */
async function startApp(
  t: ExecutionContext,
  statuses: number[] = [],
  trusts = (_: Received) => true,
): Promise<{ url: string; requests: Received[]; snapshots: Received[] }> {
  const snapshots: Received[] = [];
  const requests: Received[] = [];
  const server = createServer(async (request, response) => {
    const received = { headers: request.headers, body: await text(request) };
    if (!trusts(received)) return void response.writeHead(401).end();
    if (typesOf(received).length === 0) {
      snapshots.push(received);
      return void response.writeHead(204).end();
    }
    requests.push(received);
    response.writeHead(statuses.shift() ?? 204).end();
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/events`, requests, snapshots };
}

function typesOf({ body }: Received): string[] {
  return (JSON.parse(body) as { events: { type: string }[] }).events.map(({ type }) => type);
}

test('the app receives events, signed as in Standard Webhooks', async (t) => {
  const app = await startApp(t);
  const key = Buffer.from('a secret of the standard form');
  const node = await startNode(t, { eventsUrl: app.url, eventsSecret: `whsec_${key.toString('base64')}` });
  await new TestSocket(t, `${node.url}/v1/ws?user=alice&channel=room`).opened();
  await until(() => app.requests.flatMap(typesOf).length === 3);
  t.deepEqual(app.requests.flatMap(typesOf).toSorted(), ['connect', 'join', 'occupied']);
  for (const { headers, body } of app.requests) {
    const signed = `${headers['webhook-id']}.${headers['webhook-timestamp']}.${body}`;
    t.is(headers['webhook-signature'], `v1,${createHmac('sha256', key).update(signed).digest('base64')}`);
    t.true(Math.abs(Number(headers['webhook-timestamp']) - Date.now() / 1_000) < 60);
  }
});

// serial, because its load would delay other tests until after the first snapshots
test.serial('events of users who connect one after the other share requests', async (t) => {
  const app = await startApp(t);
  const node = await startNode(t, { eventsUrl: app.url, eventsSecret: 'a secret that only this test uses' });
  const startedAt = performance.now();
  for (let i = 0; i < 90; i++) await new TestSocket(t, `${node.url}/v1/ws?user=u${i}`).opened();
  await until(() => app.requests.flatMap(typesOf).length === 90);
  // a slow machine only raises this limit; a timer may fire a millisecond early
  const requestsMax = 1 + (performance.now() - startedAt) / 19;
  t.true(app.requests.length <= requestsMax);
});

for (const [made, secret] of [
  ['openssl rand -hex 32', randomBytes(32).toString('hex')],
  ['openssl rand -base64 32', randomBytes(32).toString('base64')],
  ['whsec_ and base64', `whsec_${randomBytes(32).toString('base64')}`],
] as const) {
  test(`the library standardwebhooks verifies events if the secret is made with ${made}`, async (t) => {
    const app = await startApp(t);
    const node = await startNode(t, { eventsUrl: app.url, eventsSecret: ['an older secret', secret] });
    await new TestSocket(t, `${node.url}/v1/ws?user=zoë`).opened();
    await until(() => app.requests.length > 0);
    const [{ body, headers }] = app.requests as [Received];
    t.like(new Webhook(secret).verify(body, headers as Record<string, string>), {
      events: [{ type: 'connect', user: 'zoë', slot: node.core.locate('@zoë').slot }],
    });
  });
}

test('an app that takes the text of the secret as the key, and compares the whole header, gets its events', async (t) => {
  const secret = randomBytes(32).toString('hex');
  const app = await startApp(t, [], ({ headers, body }) => {
    const signed = `${headers['webhook-id']}.${headers['webhook-timestamp']}.${body}`;
    return headers['webhook-signature'] === `v1,${createHmac('sha256', secret).update(signed).digest('base64')}`;
  });
  const node = await startNode(t, { eventsUrl: app.url, eventsSecret: secret });
  await new TestSocket(t, `${node.url}/v1/ws?user=alice`).opened();
  await until(() => app.requests.length > 0);
  t.deepEqual(typesOf(app.requests[0]!), ['connect']);
});

test('soon after its start a node sends snapshots of all slots, to the URL and to listeners', async (t) => {
  const app = await startApp(t);
  const node = await startNode(t, { eventsUrl: app.url, eventsSecret: 'a long secret', slots: 16 });
  const [slots, emitted]: [number[], Snapshot[]] = [[], []];
  node.on('connect', (_, slot) => slots.push(slot));
  node.on('snapshot', (snapshot) => emitted.push(snapshot));
  await new TestSocket(t, `${node.url}/v1/ws?user=alice`).opened();
  await until(() => emitted.length === 16 && app.snapshots.length > 0);
  t.deepEqual(JSON.parse(app.snapshots[0]!.body), {
    events: [],
    snapshots: emitted,
  });
  t.deepEqual(
    emitted.filter(({ connected }) => connected.length > 0),
    [{ slot: slots[0], connected: ['alice'], occupied: [], joined: [] }],
  );
});

test('a request that fails is repeated with the same id, before later events are sent', async (t) => {
  const app = await startApp(t, [500]);
  const node = await startNode(t, { eventsUrl: app.url, eventsSecret: 'a long secret' });
  const warnings: string[] = [];
  node.on('warning', (warning) => warnings.push(warning));
  await new TestSocket(t, `${node.url}/v1/ws?channel=one`).opened();
  await until(() => app.requests.length === 1);
  await new TestSocket(t, `${node.url}/v1/ws?channel=two`).opened();
  await until(() => app.requests.length === 3);
  const [first, again, later] = app.requests;
  t.is(again!.headers['webhook-id'], first!.headers['webhook-id']);
  t.is(again!.body, first!.body);
  t.not(later!.headers['webhook-id'], first!.headers['webhook-id']);
  t.true(later!.body.includes('"two"'));
  t.is(warnings.length, 1);
});

test('an event that the app refuses does not block the others, and is offered again later', async (t) => {
  // it refuses the request with all three events, and then the one with only the first event
  const app = await startApp(t, [413, 413]);
  const node = await startNode(t, { eventsUrl: app.url, eventsSecret: 'a long secret' });
  await new TestSocket(t, `${node.url}/v1/ws?user=alice&channel=room`).opened();
  await until(() => app.requests.flatMap(typesOf).length === 7);
  const [all, ...single] = app.requests.map(typesOf);
  t.is(all!.length, 3);
  t.deepEqual(single.flat(), [...all!, all![0]]);
});

test('a node with an events URL does not start if the secret is missing or the URL is invalid', async (t) => {
  await t.throwsAsync(createNode({ port: 0, eventsUrl: 'http://127.0.0.1:1/' }), {
    message: /--events-secret must be set/,
  });
  await t.throwsAsync(createNode({ port: 0, eventsUrl: 'app', eventsSecret: 'a long secret' }), {
    message: /not an http/,
  });
});
