/** An answer of the app that cannot be read allows nothing and stores nothing, whatever its status. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { HalodError } from '../../../../lib/base/errors.js';
import { call, post, startNode } from '../../running.js';

type Answer = readonly [type: string, body: string];
const [JSON_TYPE, HTML, TEXT] = ['application/json', 'text/html', 'text/plain'];

const BROKEN: readonly Answer[] = [
  [JSON_TYPE, '<b>Notice</b>: Undefined index in hook.php\n{"data":"cleaned"}'],
  [HTML, 'Deprecated: in hook.php\n{"data":"cleaned"}'],
  [JSON_TYPE, '{"data":"cleaned"}\nWarning'],
  [TEXT, '{"data":"clea'],
  [TEXT, "{'data': 'cleaned'}"],
  [HTML, '<!doctype html><title>Log in</title>'],
  [TEXT, 'Internal Server Error'],
  [JSON_TYPE, 'undefined'],
  [JSON_TYPE, 'false'],
  [JSON_TYPE, '[{"data":"cleaned"}]'],
  [JSON_TYPE, JSON.stringify('{"data":"cleaned"}')],
];
const YES: readonly Answer[] = [
  [JSON_TYPE, ''],
  [TEXT, 'OK'],
  [HTML, 'ok\n'],
  ...['{}', '[]', 'null', 'true', '"ok"', '{"status":"ok","date":1}'].map((body) => [JSON_TYPE, body] as const),
];

/** Starts a node whose app gives the current answer to questions with this action. */
async function start(t: ExecutionContext, option: 'publishUrl' | 'authUrl', action?: string) {
  const server = createServer(async (request, response) => {
    const [type, body] = ((await json(request)) as { action?: string }).action === action ? app.answer : YES[0]!;
    response.writeHead(200, { 'content-type': type }).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const node = await startNode(t, {
    anonymous: true,
    [option]: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  });
  const app = { node, answer: YES[0]!, warnings: [] as string[] };
  node.on('warning', (text) => app.warnings.push(text));
  return app;
}

test('after a broken answer of --publish-url nothing is stored, the node warns, and the client may try again', async (t) => {
  const app = await start(t, 'publishUrl');
  const own = ['{"Data":"cleaned"}', '{"data":"?!","encoding":"base64"}', '{"data":"00","encoding":"hex"}'];
  for (app.answer of [...BROKEN, ...own.map((body) => [JSON_TYPE, body] as const)]) {
    const { body } = await post(app.node, '/v1/publish', { channel: 'room', data: 'unchecked' });
    t.like(body, { error: { code: 'unavailable', retry: true } }, app.answer[1]);
    t.regex(app.warnings.pop()!, /publishUrl.*its answer/);
  }
  t.deepEqual((await app.node.history('room')).messages, []);
  for (app.answer of YES) t.is((await post(app.node, '/v1/publish', { channel: 'room', data: 1 })).status, 200);
});

test('a broken answer of --auth-url allows no channel', async (t) => {
  const app = await start(t, 'authUrl', 'subscribe');
  for (app.answer of [...BROKEN, [JSON_TYPE, '{"allow":false}'] as const]) {
    t.is((await call(app.node, '/v1/history/room')).status, 503, app.answer[1]);
    t.regex(app.warnings.pop()!, /authUrl/);
  }
  for (const [i, answer] of YES.entries()) {
    app.answer = answer;
    t.is((await call(app.node, `/v1/history/room${i}`)).status, 200, answer[1]);
  }
});

test('a broken answer about who a client is neither lets it in nor refuses it for good', async (t) => {
  const app = await start(t, 'authUrl', 'connect');
  for (app.answer of [...BROKEN, [TEXT, 'OK'] as const, [JSON_TYPE, '{"User":"ann"}'] as const])
    t.is((await call(app.node, '/v1/history/room')).status, 503, app.answer[1]);
  app.answer = [JSON_TYPE, '{"user":"ann"}'];
  t.is((await call(app.node, '/v1/history/@ann')).status, 200);
});

test('an error that a hook returns counts as thrown, and a schema that answers in another form refuses', async (t) => {
  const schema = { '~standard': { validate: (data: unknown) => data as never } };
  const hooked = await startNode(t, {
    channels: { checked: { schema } },
    onPublish: (_who: unknown, channel: string) => (channel === 'room' ? new HalodError('refused', 'no') : undefined),
  } as never);
  for (const [channel, data] of [
    ['room', 1],
    ['checked', false],
    ['checked', { success: false }],
  ])
    t.is((await post(hooked, '/v1/publish', { channel, data })).body.error?.code, 'refused');
  const guarded = await startNode(t, { authenticate: () => new HalodError('unauthorized') } as never);
  t.is((await call(guarded, '/v1/history/room')).status, 401);
});
