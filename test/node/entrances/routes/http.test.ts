/** The HTTP calls of a single node, with valid and invalid input. */
import { connect } from 'node:net';
import test from 'ava';
import { ERRORS } from '../../../../lib/base/errors.js';
import { LIMITS } from '../../../../lib/base/limits.js';
import { METRIC_NAMES } from '../../../../lib/node/entrances/routes/metrics.js';
import { call, post, type Reply, startNode, TestSocket, until } from '../../running.js';

function isError(reply: Reply, code: keyof typeof ERRORS): boolean {
  const { error } = reply.body as { error?: { code?: string; message?: string; retry?: boolean } };
  return (
    reply.status === ERRORS[code].status &&
    error?.code === code &&
    typeof error.message === 'string' &&
    error.retry === ERRORS[code].retry
  );
}

test('a publish is answered with the position of the message, and history returns its data unchanged', async (t) => {
  const node = await startNode(t);
  const data = '{"text":"héllo","big":12345678901234567890,"list":[1, 2.50]}';
  const published = await post(node, '/v1/publish', `{"channel":"room:1","data":${data}}`);
  t.is(published.status, 200);
  t.deepEqual(Object.keys(published.body), ['id', 'channel', 'position', 'copies']);
  t.is(published.body.copies, 1);
  const text = await (await fetch(`${node.url}/v1/history/room:1`)).text();
  t.true(text.includes(`"data":${data},`), 'not one character of the data has changed');
  const history = JSON.parse(text);
  t.deepEqual(Object.keys(history), ['messages', 'position', 'gap']);
  t.is(history.messages[0].id, published.body.id);
  t.is(history.messages[0].position, published.body.position);
  t.is(typeof history.messages[0].time, 'number');
  t.false(history.gap);
});

test('publishing a message again with the same id stores it only once, and gets the same answer', async (t) => {
  const node = await startNode(t);
  const first = await post(node, '/v1/publish', { channel: 'c', data: 1, id: 'order-7' });
  const again = await post(node, '/v1/publish', { channel: 'c', data: 1, id: 'order-7' });
  t.deepEqual(again.body, first.body);
  t.is((await call(node, '/v1/history/c')).body.messages.length, 1);
});

/** Two bytes over the limit, because it is sent as JSON, with quotes. */
const TOO_LARGE = 'x'.repeat(LIMITS.dataBytesMax);

test('each message of a batch has its own outcome, in order', async (t) => {
  const node = await startNode(t);
  const { status, body } = await post(node, '/v1/publish', {
    messages: [
      { channel: 'c', data: 1 },
      { channel: '', data: 2 },
      { data: 3 },
      { channel: 'c', data: TOO_LARGE },
      { channel: 'c' },
      7,
      { channel: 'c', data: 8 },
    ],
  });
  t.is(status, 200);
  t.deepEqual(
    body.results.map((result: { error?: { code: string } }) => result.error?.code ?? 'stored'),
    ['stored', 'bad-channel', 'bad-channel', 'too-large', 'bad-request', 'bad-request', 'stored'],
  );
  const { messages } = (await call(node, '/v1/history/c')).body;
  t.deepEqual(
    messages.map((message: { data: unknown }) => message.data),
    [1, 8],
  );
  t.deepEqual((await post(node, '/v1/publish', { messages: [] })).body, { results: [] });
});

test('bytes are published and delivered as base64', async (t) => {
  const node = await startNode(t);
  await post(node, '/v1/publish', { channel: 'c', data: 'AAECAw==', encoding: 'base64' });
  const [message] = (await call(node, '/v1/history/c')).body.messages;
  t.is(message.data, 'AAECAw==');
  t.is(message.encoding, 'base64');
  t.true(isError(await post(node, '/v1/publish', { channel: 'c', data: '*', encoding: 'base64' }), 'bad-request'));
});

const TOO_DEEP = `${'['.repeat(LIMITS.jsonDepthMax + 1)}${']'.repeat(LIMITS.jsonDepthMax + 1)}`;
const TOO_LONG_CHANNEL = 'x'.repeat(LIMITS.channelBytesMax + 1);

for (const [what, body, code] of [
  ['incomplete JSON', '{"channel":', 'bad-json'],
  ['an empty body', '', 'bad-json'],
  ['a list instead of an object', '[]', 'bad-request'],
  ['no channel', '{"data":1}', 'bad-channel'],
  ['an empty channel', '{"channel":"","data":1}', 'bad-channel'],
  ['a channel over its limit', JSON.stringify({ channel: TOO_LONG_CHANNEL, data: 1 }), 'bad-channel'],
  ['a channel with a control character', '{"channel":"a\\u0000","data":1}', 'bad-channel'],
  ['a channel with half a surrogate pair', '{"channel":"\\ud800","data":1}', 'bad-channel'],
  ['a channel that is a number', '{"channel":5,"data":1}', 'bad-channel'],
  ['no data', '{"channel":"c"}', 'bad-request'],
  ['data over its limit', JSON.stringify({ channel: 'c', data: TOO_LARGE }), 'too-large'],
  ['data nested too deep', `{"channel":"c","data":${TOO_DEEP}}`, 'bad-request'],
  ['an empty id', '{"channel":"c","data":1,"id":""}', 'bad-id'],
  [
    'an id over its limit',
    JSON.stringify({ channel: 'c', data: 1, id: 'x'.repeat(LIMITS.messageIdBytesMax + 1) }),
    'bad-id',
  ],
  ['a publisher without seq', '{"channel":"c","data":1,"publisher":"abcdefgh"}', 'bad-request'],
  [
    'too many messages',
    JSON.stringify({ messages: new Array(LIMITS.batchMessagesMax + 1).fill({ channel: 'c', data: 1 }) }),
    'too-large',
  ],
  [
    'a body over its limit',
    JSON.stringify({ channel: 'c', data: 'x'.repeat(LIMITS.clientFrameBytesMax) }),
    'too-large',
  ],
] as const) {
  test(`a publish with ${what} is refused with ${code}, and the next one succeeds`, async (t) => {
    const node = await startNode(t);
    const reply = await post(node, '/v1/publish', body);
    t.true(isError(reply, code), JSON.stringify(reply.body));
    t.is((await post(node, '/v1/publish', { channel: 'c', data: 1 })).status, 200);
  });
}

test('a channel may have the name of a property of Object.prototype', async (t) => {
  const node = await startNode(t);
  for (const channel of ['__proto__', 'constructor', 'toString']) {
    t.is((await post(node, '/v1/publish', `{"channel":"${channel}","data":{"__proto__":1}}`)).body.channel, channel);
    t.is((await call(node, `/v1/history/${channel}`)).body.messages.length, 1);
    t.is((await call(node, `/v1/presence/${channel}`)).body.count, 0);
  }
});

for (const [method, path, init, code] of [
  ['GET', '/nothing', {}, 'not-found'],
  ['GET', '/v1', {}, 'not-found'],
  ['GET', '/v1/history', {}, 'bad-channel'],
  ['GET', '/v1/publish', {}, 'method-not-allowed'],
  ['DELETE', '/v1/subscribe?channel=a', {}, 'method-not-allowed'],
  ['POST', '/v1/history/a', {}, 'method-not-allowed'],
  ['GET', '/v1/drain', {}, 'method-not-allowed'],
  ['GET', '/v1/ws', {}, 'bad-request'],
  ['GET', '/v1/peer', {}, 'bad-request'],
  ['GET', '/v1/history/', {}, 'bad-channel'],
  ['GET', '/v1/history/%ff', {}, 'bad-channel'],
  ['GET', `/v1/history/${TOO_LONG_CHANNEL}`, {}, 'bad-channel'],
  ['GET', '/v1/history/a?after=nonsense', {}, 'bad-position'],
  ['GET', '/v1/history/a?limit=-1', {}, 'bad-request'],
  ['GET', '/v1/history/a?limit=0', {}, 'bad-request'],
  ['GET', '/v1/locate/', {}, 'bad-channel'],
  ['GET', '/v1/presence/%00', {}, 'bad-channel'],
  ['GET', '/v1/subscribe', {}, 'bad-channel'],
  ['GET', '/v1/subscribe?channel=', {}, 'bad-channel'],
  ['GET', '/v1/subscribe?channel=a&after=~~~', {}, 'bad-position'],
  ['GET', '/v1/subscribe?channel=a', { headers: { accept: 'text/csv' } }, 'not-acceptable'],
  ['GET', '/v1/subscribe?channel=a', { headers: { accept: 'image/png' } }, 'not-acceptable'],
  [
    'GET',
    `/v1/subscribe?${Array.from({ length: LIMITS.channelsPerStream + 1 }, (_, i) => `channel=${i}`).join('&')}`,
    {},
    'bad-request',
  ],
  ['GET', `/v1/subscribe?channel=a&x=${'y'.repeat(LIMITS.queryBytesMax)}`, {}, 'too-large'],
  ['GET', '/v1/subscribe?user=a%0ab', {}, 'bad-request'],
  ['GET', '/v1/poll', {}, 'bad-channel'],
  ['GET', '/v1/poll?channel=a&wait=soon', {}, 'bad-request'],
  ['POST', '/v1/publish', { body: '<a/>', headers: { 'content-type': 'application/xml' } }, 'unsupported-media-type'],
] as const) {
  const shown = path.length > 60 ? `${path.slice(0, 60)}…` : path;
  test(`${method} ${shown} ${'headers' in init ? JSON.stringify(init.headers) : ''} is answered with ${code}`, async (t) => {
    const node = await startNode(t);
    const reply = await call(node, path, { method, ...init });
    t.true(isError(reply, code), `${reply.status} ${JSON.stringify(reply.body)}`);
    if (code === 'method-not-allowed') t.regex(reply.headers.get('allow') ?? '', /^(GET|POST)(, (DELETE|POST))?$/);
  });
}

test('a query may be as long as its limit, and the refusal of a longer one names the limit', async (t) => {
  const node = await startNode(t);
  const withQuery = (bytes: number) => call(node, `/v1/cluster?${'x'.repeat(bytes)}`);
  t.is((await withQuery(LIMITS.queryBytesMax)).status, 200);
  t.is((await withQuery(LIMITS.queryBytesMax + 1)).body.error.message, 'the query is longer than 8192 bytes');
  t.is((await withQuery(20_000)).body.error.message, 'the URL and the headers are longer than 16384 bytes');
});

test('a user is present after an answered long-poll, but not after an aborted one', async (t) => {
  const node = await startNode(t);
  const users = async () => (await call(node, '/v1/presence/room')).body.users.join();
  await post(node, '/v1/publish', { channel: 'room', data: 1 });
  await call(node, '/v1/poll?user=ann&channel=room&after=start');
  t.is(await users(), 'ann');
  const abort = new AbortController();
  const waiting = fetch(`${node.url}/v1/poll?user=bob&channel=room`, { signal: abort.signal }).catch(() => undefined);
  const hasPolls = (count: number) => node.stats.polls === count;
  await until(() => hasPolls(1));
  t.regex(await users(), /bob/);
  abort.abort();
  await waiting;
  await until(() => hasPolls(0));
  t.notRegex(await users(), /bob/);
});

test('history is read in pages, each from where the previous one ended', async (t) => {
  const node = await startNode(t);
  await post(node, '/v1/publish', { messages: [1, 2, 3, 4, 5].map((data) => ({ channel: 'c', data })) });
  const dataOf = (reply: Reply) => reply.body.messages.map((message: { data: unknown }) => message.data);
  t.deepEqual(dataOf(await call(node, '/v1/history/c?limit=2')), [4, 5], 'the newest by default');
  t.deepEqual(dataOf(await call(node, '/v1/history/c?limit=1000000000')), [1, 2, 3, 4, 5]);
  const first = await call(node, '/v1/history/c?after=start&limit=2');
  t.deepEqual(dataOf(first), [1, 2]);
  const second = await call(node, `/v1/history/c?limit=2&after=${encodeURIComponent(first.body.position)}`);
  t.deepEqual(dataOf(second), [3, 4]);
  const after4 = second.body.messages[1].position;
  t.deepEqual(dataOf(await call(node, `/v1/history/c?after=${encodeURIComponent(after4)}`)), [5]);
});

test('history reports a gap if messages after the given position were removed', async (t) => {
  const node = await startNode(t, { history: 3 });
  const [first] = (await post(node, '/v1/publish', { messages: [{ channel: 'c', data: 0 }] })).body.results;
  await post(node, '/v1/publish', { messages: [1, 2, 3, 4, 5].map((data) => ({ channel: 'c', data })) });
  const { body } = await call(node, `/v1/history/c?after=${encodeURIComponent(first.position)}`);
  t.true(body.gap);
  t.is(body.messages.at(-1).data, 5);
});

test('presence names the users who read a channel, once each', async (t) => {
  const node = await startNode(t);
  for (const user of ['alice', 'bob', 'alice']) {
    const reader = await new TestSocket(t, `${node.url}/v1/ws?user=${user}&channel=room`).opened();
    // to the user's own channel, and to `room`
    await reader.waitFor('subscribed', 2);
  }
  const anonymous = await new TestSocket(t, `${node.url}/v1/ws?channel=room`).opened();
  await anonymous.waitFor('subscribed');
  t.deepEqual((await call(node, '/v1/presence/room')).body, {
    users: ['alice', 'bob'],
    count: 2,
    members: [
      { user: 'alice', states: [] },
      { user: 'bob', states: [] },
    ],
    anonymous: 1,
  });
});

test('/v1/locate and /v1/cluster agree on the owner of a channel', async (t) => {
  const node = await startNode(t, { cluster: 'blue', slots: 64 });
  const { body } = await call(node, '/v1/cluster');
  t.is(body.cluster, 'blue');
  t.is(body.slots, 64);
  t.is(body.owners.length, 64);
  t.is(body.self, node.id);
  const [self] = body.nodes;
  t.deepEqual(
    { id: self.id, url: self.url, state: self.state, weight: self.weight, zone: self.zone, slots: self.slots },
    { id: node.id, url: node.url, state: 'alive', weight: 1, zone: '', slots: 64 },
  );
  const located = (await call(node, '/v1/locate/room%3A1%2Fa')).body;
  t.is(located.channel, 'room:1/a');
  t.is(located.iteration, body.iteration);
  t.deepEqual(located.owner, { id: node.id, url: node.url });
  t.is(body.nodes[body.owners[located.slot]].id, node.id);
  t.deepEqual(located.copies, []);
});

test('health, readiness and metrics are served', async (t) => {
  const node = await startNode(t);
  t.is((await call(node, '/livez')).status, 200);
  t.is((await call(node, '/readyz')).status, 200);
  t.is((await fetch(`${node.url}/livez`, { method: 'HEAD' })).status, 200);
  await post(node, '/v1/publish', { channel: 'c', data: 1 });
  const { headers, body } = await call(node, '/metrics');
  t.true(headers.get('content-type')!.startsWith('text/plain'));
  t.regex(body, /^halod_published_total\{by="http"\} 1$/m);
  t.regex(body, /^halod_slots \d+$/m);
  t.regex(body, /^halod_committed_total 1$/m);
  t.regex(body, /^halod_history_bytes [1-9]\d+$/m);
  t.regex(body, /^halod_under_replicated 0$/m);
  const names = new Set(Array.from(body.matchAll(/^# TYPE (halod_\w+) /gm), (match) => (match as string[])[1]!));
  t.deepEqual([...names].sort(), [...METRIC_NAMES].sort());
  t.is((await call(node, '/metrics')).body.match(/^halod_committed_total (\d+)$/m)?.[1], '1', 'same when read again');
});

test('an internal error is answered with `internal`, and reported as an alarm', async (t) => {
  const node = await startNode(t);
  node.core.locate = () => {
    throw new Error('planted');
  };
  const warnings: [text: string, isAlarm: boolean][] = [];
  node.on('warning', (...warning) => warnings.push(warning));
  t.true(isError(await call(node, '/v1/locate/x'), 'internal'));
  await until(() => warnings.length > 0);
  t.regex(warnings[0]![0], /^internal error: Error: planted/);
  t.true(warnings[0]![1]);
});

test('a drain over HTTP is answered before the node leaves', async (t) => {
  const node = await startNode(t);
  const closed = new Promise((resolve) => node.once('closed', () => resolve(true)));
  const reply = await post(node, '/v1/drain', {});
  t.is(reply.status, 202);
  t.true(await closed);
});

test('bytes that are not HTTP get an error answer, and the node continues', async (t) => {
  const node = await startNode(t);
  const { port } = new URL(node.url);
  const noises = [
    '\u0016\u0003\u0001 this is TLS',
    'GARBAGE\r\n\r\n',
    '\u0000'.repeat(100),
    `GET /${'x'.repeat(20_000)}\r\n`,
  ];
  for (const noise of noises) {
    const answer = await new Promise<string>((resolve, reject) => {
      const socket = connect(Number(port), '127.0.0.1', () => socket.write(noise));
      let text = '';
      socket.on('data', (chunk) => {
        text += chunk;
      });
      socket.on('error', reject);
      socket.on('close', () => resolve(text));
    });
    t.regex(answer, /^HTTP\/1\.1 (400|413) /);
    t.regex(answer, /"error":\{"code":"(bad-request|too-large)"/);
  }
  t.is((await call(node, '/livez')).status, 200);
});

test('a body that is not valid UTF-8 is refused instead of being stored with other characters', async (t) => {
  const node = await startNode(t);
  const body = Buffer.concat([Buffer.from('{"channel":"room","data":"'), Buffer.of(0xff), Buffer.from('"}')]);
  const headers = { 'content-type': 'application/json' };
  const reply = await call(node, '/v1/publish', { method: 'POST', headers, body });
  t.is(reply.status, 400);
  t.like(reply.body.error, { code: 'bad-json' });
});

test('a number in place of a string is refused with an error that asks for a string', async (t) => {
  const node = await startNode(t);
  const fields = ['channel', 'id', 'as', 'key', 'replaces', 'publisher'];
  const requests: (readonly [string, object])[] = [
    ...fields.map((field) => ['publish', { channel: 'a', data: 1, [field]: 17 }] as const),
    ...['disconnect', 'refresh', 'revoke'].map((path) => [path, { user: 17 }] as const),
    ['revoke', { id: 17 }],
    ['kick', { user: 17, channel: 'a' }],
    ['kick', { user: 'ann', channel: 17 }],
    ['subscribe', { channels: [{ channel: 17 }] }],
    ['subscribe', { channels: [{ channel: 'a', after: 17 }] }],
  ];
  for (const [path, request] of requests) {
    const { body } = await post(node, `/v1/${path}`, request);
    t.regex(body.error.message, /must be a string/, `${path} ${JSON.stringify(request)}`);
  }
});
