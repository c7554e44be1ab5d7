/** Clients over WebSocket, in JSON and MessagePack, with valid and invalid messages. */
import { connect } from 'node:net';
import test from 'ava';
import { Packr } from 'msgpackr';
import { CLOSE } from '../../../../lib/base/errors.js';
import { LIMITS } from '../../../../lib/base/limits.js';
import { readServerMsgpack } from '../../../wire/client/client-msgpack.js';
import { call, post, startNode, TestSocket, until, WS_CLOSE } from '../../running.js';

const packr = new Packr({ useRecords: false });

/** 900 kB of messages, nearly the limit of one request. */
const largeMessages = (channel: string): object[] => new Array(15).fill({ channel, data: 'x'.repeat(60_000) });

test('a client that connects as alice is subscribed to @alice', async (t) => {
  const node = await startNode(t);
  const alice = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  alice.send({ type: 'connect', user: 'alice' });
  const connected = await alice.waitFor('connected');
  t.is(connected.user, 'alice');
  t.is(connected.node, node.id);
  t.is(connected.url, node.url);
  t.is((await alice.waitFor('subscribed')).channel, '@alice');
  await post(node, '/v1/publish', { channel: '@alice', data: { hi: 1 } });
  const message = await alice.waitFor('message');
  t.is(message.channel, '@alice');
  t.deepEqual(message.data, { hi: 1 });
});

test('on a node without keys, a turn takes no more frames than it has time for', async (t) => {
  const node = await startNode(t);
  const open = (i: number) => new TestSocket(t, `${node.url}/v1/ws?user=u${i}`).opened();
  const clients = await Promise.all(Array.from({ length: 20 }, (_, i) => open(i)));
  const { publishRouter } = node.core.sessions.parts;
  const store = publishRouter.publish.bind(publishRouter);
  let [inTurn, inTurnMax] = [0, 0];
  publishRouter.publish = (...args) => {
    if (++inTurn === 1) setImmediate(() => (inTurn = 0));
    inTurnMax = Math.max(inTurnMax, inTurn);
    // uses up the time of a turn
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6);
    store(...args);
  };
  for (const client of clients) client.send({ type: 'publish', ref: 1, messages: [{ channel: 'room', data: 1 }] });
  await Promise.all(clients.map((client) => client.waitFor('published')));
  t.true(inTurnMax <= 3, `${inTurnMax} in one turn`);
});

test('the query of the URL can replace the messages `connect` and `subscribe`', async (t) => {
  const node = await startNode(t);
  await post(node, '/v1/publish', { channel: 'room', data: 1 });
  const reader = await new TestSocket(t, `${node.url}/v1/ws?channel=room&after=start`).opened();
  t.is((await reader.waitFor('connected')).user, '');
  t.is((await reader.waitFor('message')).data, 1);
});

test('a reader of several channels resumes from a position in all of them, but not from that of one message', async (t) => {
  const node = await startNode(t);
  const publish = (channel: string, data: number) => post(node, '/v1/publish', { channel, data });
  const query = 'channel=a&channel=b&user=u';
  const { position } = (await call(node, `/v1/poll?${query}&wait=0`)).body;
  const messagePosition = (await publish('a', 1)).body.position;
  await publish('@u', 2);
  const open = (after: string) => new TestSocket(t, `${node.url}/v1/ws?${query}&after=${encodeURIComponent(after)}`);
  const reader = await open(position).opened();
  await reader.waitFor('message', 2);
  await reader.waitFor('subscribed', 3);
  t.deepEqual(
    reader
      .of('message')
      .map((each) => each.data)
      .sort(),
    [1, 2],
  );
  t.deepEqual(reader.of('gap'), []);
  t.true(reader.of('subscribed').every((each) => each.recovered));
  const refused = open(messagePosition);
  t.is((await refused.waitFor('error')).error.code, 'bad-position');
  t.is((await refused.waitForClose()).code, CLOSE.badFrame);
});

test('a WebSocket ping is answered with its own content of up to 125 bytes', async (t) => {
  const node = await startNode(t);
  const reader = await new TestSocket(t, `${node.url}/v1/ws?user=alice`).opened();
  const answers: string[] = [];
  reader.ws.on('pong', (content) => answers.push(content.toString()));
  reader.ws.ping('');
  reader.ws.ping('still there?');
  reader.ws.ping('x'.repeat(125));
  await until(() => answers.length === 3, 'an answer to each ping');
  t.deepEqual(answers, ['', 'still there?', 'x'.repeat(125)]);
});

test('invalid JSON that a faulty node stored unchecked reaches a MessagePack reader as an erased message', async (t) => {
  const node = await startNode(t);
  const stored = new Promise((done) => {
    const request = {
      channel: 'room',
      user: '',
      explicitId: 'a',
      publisher: '',
      seq: 0,
      data: '{"half":',
      firstTriedAt: 0,
      done,
    };
    node.core.publish(request, performance.now());
  });
  await stored;
  const decode = readServerMsgpack;
  const url = `${node.url}/v1/ws?channel=room&after=start`;
  const reader = await new TestSocket(t, url, ['halod.v1.msgpack'], { decode }).opened();
  t.like(await reader.waitFor('message'), { data: null, erased: true });
  reader.ws.send(packr.pack({ type: 'history', ref: 1, channel: 'room' }));
  t.deepEqual((await reader.waitFor('history')).messages, []);
});

test('a frame may contain several messages', async (t) => {
  const node = await startNode(t);
  const client = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  client.send([
    { type: 'connect', user: 'u' },
    { type: 'subscribe', channel: 'room' },
    { type: 'publish', ref: 1, messages: [{ channel: 'room', data: { a: [1, 2] } }] },
    { type: 'ping' },
  ]);
  await client.waitFor('pong');
  const published = await client.waitFor('published');
  t.is(published.ref, 1);
  t.deepEqual((await client.waitFor('message')).data, { a: [1, 2] });
});

test('each answer has the `ref` of its request, and `unsubscribe` ends the messages', async (t) => {
  const node = await startNode(t);
  const client = await new TestSocket(t, `${node.url}/v1/ws?user=u&channel=room`).opened();
  await client.waitFor('subscribed', 2);
  client.send({
    type: 'publish',
    ref: 7,
    messages: [
      { channel: 'room', data: 'a' },
      { channel: '', data: 'b' },
    ],
  });
  const published = await client.waitFor('published');
  t.is(published.ref, 7);
  t.true('copies' in published.results[0]!);
  t.like(published.results[1], { error: { code: 'bad-channel', retry: false } });
  client.send({ type: 'history', ref: 8, channel: 'room', limit: 10 });
  const history = await client.waitFor('history');
  t.is(history.ref, 8);
  t.deepEqual(
    history.messages.map((message) => message.data),
    ['a'],
  );
  client.send({ type: 'presence', ref: 9, channel: 'room' });
  t.like(await client.waitFor('presence'), { ref: 9, count: 0 });
  client.send({ type: 'unsubscribe', channel: 'room' });
  await client.waitFor('unsubscribed');
  await post(node, '/v1/publish', { channel: 'room', data: 'c' });
  client.send({ type: 'ping' });
  await client.waitFor('pong');
  t.is(client.of('message').length, 1);
});

test('a reader resumes from the position of the newest message it has', async (t) => {
  const node = await startNode(t);
  const publish = (data: number) => post(node, '/v1/publish', { channel: 'room', data });
  const first = await new TestSocket(t, `${node.url}/v1/ws?channel=room`).opened();
  await first.waitFor('subscribed');
  await publish(1);
  const { position } = await first.waitFor('message');
  first.ws.close();
  await publish(2);
  await publish(3);
  const second = await new TestSocket(
    t,
    `${node.url}/v1/ws?channel=room&after=${encodeURIComponent(position)}`,
  ).opened();
  t.true((await second.waitFor('subscribed')).recovered);
  await second.waitFor('message', 2);
  await publish(4);
  await second.waitFor('message', 3);
  t.deepEqual(
    second.of('message').map((message) => message.data),
    [2, 3, 4],
  );
});

test('MessagePack carries the same messages as JSON, and bytes without base64', async (t) => {
  const node = await startNode(t);
  const decode = (data: Buffer) => readServerMsgpack(data);
  const client = await new TestSocket(t, `${node.url}/v1/ws`, ['halod.v1.msgpack'], { decode }).opened();
  t.is(client.ws.protocol, 'halod.v1.msgpack');
  client.ws.send(packr.pack({ type: 'connect', user: 'u' }));
  client.ws.send(packr.pack({ type: 'subscribe', channel: 'room' }));
  await client.waitFor('subscribed', 2);
  const bytes = Buffer.from([0, 1, 2, 255]);
  const messages = [
    { channel: 'room', data: bytes },
    { channel: 'room', data: { text: 'hi' } },
  ];
  client.ws.send(packr.pack([{ type: 'publish', ref: 1, messages }]));
  await client.waitFor('message', 2);
  t.deepEqual(Buffer.from(client.of('message')[0]!.data as Uint8Array), bytes);
  t.deepEqual(client.of('message')[1]!.data, { text: 'hi' });
  t.true(client.frames.every((frame) => frame.isBinary));
  const json = (await call(node, '/v1/history/room')).body.messages[0];
  t.is(json.data, bytes.toString('base64'));
  t.is(json.encoding, 'base64');
});

test('the error for an invalid message has its `ref`, and the connection stays open', async (t) => {
  const node = await startNode(t);
  const client = await new TestSocket(t, `${node.url}/v1/ws?user=u`).opened();
  for (const [message, code] of [
    [{ type: 'dance', ref: 1 }, 'bad-request'],
    [{ type: 'publish', ref: 2 }, 'bad-request'],
    [{ type: 'subscribe' }, 'bad-channel'],
    [{ type: 'subscribe', channel: 'x'.repeat(256) }, 'bad-channel'],
    [{ type: 'subscribe', channel: 'c', after: '?' }, 'bad-position'],
    [{ type: 'history', ref: 8, channel: 'c', limit: -1 }, 'bad-request'],
    [7, 'bad-request'],
  ] as const) {
    const errorsBefore = client.of('error').length;
    client.send(message);
    const { error, ref } = await client.waitFor('error', errorsBefore + 1);
    t.is(error.code, code, JSON.stringify(message).slice(0, 80));
    if (typeof message === 'object' && 'ref' in message) t.is(ref, message.ref);
  }
  client.send({ type: 'ping' });
  await client.waitFor('pong');
  t.is(client.closed, undefined);
});

test('the messages of one `publish` are accepted or refused individually, in order', async (t) => {
  const node = await startNode(t);
  // the last one is two bytes too large, because its quotes count
  const bad = [5, {}, { channel: 'c' }, { data: 1 }, { channel: 'c', data: 'x'.repeat(LIMITS.dataBytesMax) }];
  const messages = bad.flatMap((each) => [each, { channel: 'c', data: 1 }]);
  const codes = ['bad-request', 'bad-channel', 'bad-request', 'bad-channel', 'too-large'];
  const expected = codes.flatMap((code) => [{ error: { code } }, { channel: 'c' }]);
  const text = await new TestSocket(t, `${node.url}/v1/ws?user=u`).opened();
  text.send({ type: 'publish', ref: 1, messages });
  t.like((await text.waitFor('published')).results, expected as object[]);
  const decode = (data: Buffer) => readServerMsgpack(data);
  const binary = await new TestSocket(t, `${node.url}/v1/ws?user=u`, ['halod.v1.msgpack'], { decode }).opened();
  binary.ws.send(packr.pack({ type: 'publish', ref: 2, messages }));
  t.like((await binary.waitFor('published')).results, expected as object[]);
  t.deepEqual(text.of('error'), []);
});

for (const [what, send, code] of [
  ['text that is not JSON', (client: TestSocket) => client.ws.send('{"type":'), CLOSE.badFrame],
  ['binary noise', (client: TestSocket) => client.ws.send(Buffer.from([0xc1, 0xff, 0x00])), CLOSE.badFrame],
  [
    'text that is not UTF-8',
    (client: TestSocket) => client.ws.send(Buffer.from([0xff, 0xfe]), { binary: false }),
    WS_CLOSE.invalidText,
  ],
  [
    'a frame over the size limit',
    (client: TestSocket) => client.ws.send('x'.repeat(LIMITS.clientFrameBytesMax + 1)),
    WS_CLOSE.tooBig,
  ],
  [
    'more than a thousand messages in one frame',
    (client: TestSocket) => client.send(new Array(LIMITS.batchMessagesMax + 1).fill({ type: 'ping' })),
    CLOSE.tooLarge,
  ],
] as const) {
  test(`a client that sends ${what} is disconnected with code ${code}, and others are not affected`, async (t) => {
    const node = await startNode(t);
    const other = await new TestSocket(t, `${node.url}/v1/ws?user=other`).opened();
    const client = await new TestSocket(t, `${node.url}/v1/ws?user=u`).opened();
    await client.waitFor('connected');
    send(client);
    t.is((await client.waitForClose()).code, code);
    await post(node, '/v1/publish', { channel: '@other', data: 1 });
    await other.waitFor('message');
    t.is(other.closed, undefined);
    await until(() => node.stats.webSockets === 1);
  });
}

for (const [what, bytes] of [
  ['lists that are longer than the frame', Buffer.alloc(65_536, 0xdd)],
  ['an extension', Buffer.from([0xc7, 1, 0x78, 0])],
  ['the record extension of msgpackr', Buffer.from([0xd4, 0x72, 0x40])],
  ['a hundred nested lists', Buffer.concat([Buffer.alloc(100, 0x91), Buffer.from([1])])],
  ['too many values', packr.pack(new Array(5_000).fill(1))],
  ['bytes after the message', Buffer.from([0x80, 0x80])],
] as const) {
  test(`MessagePack with ${what} is refused before it is decoded`, async (t) => {
    const node = await startNode(t);
    const decode = (data: Buffer) => readServerMsgpack(data);
    const client = await new TestSocket(t, `${node.url}/v1/ws?user=u`, ['halod.v1.msgpack'], { decode }).opened();
    await client.waitFor('connected');
    client.ws.send(bytes);
    const { code } = await client.waitForClose();
    t.true(code === CLOSE.badFrame || code === CLOSE.tooLarge);
    t.is(client.of('error').length, 1);
  });
}

test('an upgrade that cannot be served is answered with an HTTP error', async (t) => {
  const node = await startNode(t);
  const errorOf = async (path: string, protocols: string[] = [], headers: Record<string, string> = {}) => {
    const socket = new TestSocket(t, `${node.url}${path}`, protocols, { headers });
    await until(() => socket.failure !== undefined);
    return socket.failure;
  };
  t.is(await errorOf('/v2/ws'), 'Unexpected server response: 404');
  t.is(await errorOf('/v1/ws', ['mqtt']), 'Unexpected server response: 400');
  t.is(await errorOf('/v1/ws', [], { origin: 'https://evil.example' }), 'Unexpected server response: 403');
  t.is(await errorOf('/v1/ws?channel='), 'Unexpected server response: 400');
  t.is(await errorOf('/v1/peer', ['halod.v1.peer'], { origin: 'http://127.0.0.1' }), 'Unexpected server response: 403');
});

test('an invalid handshake gets an error answer', async (t) => {
  const node = await startNode(t);
  const { port } = new URL(node.url);
  // a declined offer of HTTP/2 is an ordinary request, whose connection would otherwise stay open
  for (const headers of ['Connection: Upgrade\r\nUpgrade: websocket', 'Connection: Upgrade, close\r\nUpgrade: h2c']) {
    const socket = connect(Number(port), '127.0.0.1');
    socket.write(`GET /v1/ws HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}\r\n\r\n`);
    let answer = '';
    for await (const chunk of socket) answer += String(chunk);
    t.regex(answer, /^HTTP\/1.1 400 /);
    t.like(JSON.parse(answer.slice(answer.indexOf('\r\n\r\n'))), { error: { code: 'bad-request', retry: false } });
  }
});

test('a client that does not read is disconnected, and does not slow down others', async (t) => {
  const node = await startNode(t, { history: 100 });
  const slow = await new TestSocket(t, `${node.url}/v1/ws?channel=flood`).opened();
  await slow.waitFor('subscribed');
  (slow.ws as unknown as { _socket: { pause(): void } })._socket.pause();
  const quick = await new TestSocket(t, `${node.url}/v1/ws?channel=flood`).opened();
  await quick.waitFor('subscribed');
  const messages = largeMessages('flood');
  let sent = 0;
  // 2,000 messages are 120 MB, far more than all buffers hold
  while (node.stats.closedSlow === 0 && sent < 2_000) {
    await post(node, '/v1/publish', { messages });
    sent += messages.length;
    await until(() => quick.of('message').length === sent);
  }
  t.is(node.stats.closedSlow, 1);
  t.is(quick.of('message').length, sent);
  await until(() => node.stats.webSockets === 1);
});

test('a node that stops closes its connections with the code for draining', async (t) => {
  const node = await startNode(t);
  const client = await new TestSocket(t, `${node.url}/v1/ws?user=u`).opened();
  await client.waitFor('connected');
  await node.close();
  t.is((await client.waitForClose()).code, CLOSE.draining);
});

test('a reader with a large backlog gets it in parts, by reconnecting', async (t) => {
  const node = await startNode(t, { history: 1_000, historyBytes: 64 * 1024 * 1024 });
  const messages = largeMessages('big');
  const total = 10 * messages.length;
  for (let i = 0; i < 10; i++) await post(node, '/v1/publish', { messages });
  let after = 'start';
  let got = 0;
  for (let visits = 1; got < total; visits++) {
    // each visit gets about 4 of the 9 MB (`clientQueueBytesMax`)
    t.true(visits <= 5, `${got} messages after ${visits} visits`);
    const url = `${node.url}/v1/ws?channel=big&after=${encodeURIComponent(after)}`;
    const reader = await new TestSocket(t, url).opened();
    await until(() => reader.closed !== undefined || got + reader.of('message').length === total);
    if (reader.closed !== undefined) t.is(reader.closed.code, CLOSE.slow);
    got += reader.of('message').length;
    after = reader.of('message').at(-1)!.position;
    reader.ws.terminate();
  }
  t.is(got, total);
});
