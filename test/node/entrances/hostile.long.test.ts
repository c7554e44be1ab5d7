/** Clients that attack a node. An attack must only harm the attacker's own connection. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { SignJWT } from 'jose';
import { CLOSE } from '../../../lib/base/errors.js';
import { createNode } from '../../../lib/index.js';
import type { Node } from '../../../lib/node/node.js';
import { call, startNode, TestSocket, until, within } from '../running.js';

const SECURED = {
  clusterSecret: 'cluster secret of this test',
  apiKey: 'api key of this test',
  tokenSecret: 'token secret of this test',
};

/** A connection whose client does not close its side when the node does. */
async function dial(t: ExecutionContext, node: Node): Promise<Socket> {
  const socket = connect({ port: Number(new URL(node.url).port), host: '127.0.0.1', allowHalfOpen: true });
  t.teardown(() => socket.destroy());
  socket.on('error', () => {});
  socket.resume();
  await within(once(socket, 'connect'), 'the connection');
  return socket;
}

async function isAlive(node: Node): Promise<boolean> {
  return (await call(node, '/livez')).status === 200;
}

test('invalid JSON of three-byte characters closes only the connection that sent it', async (t) => {
  const node = await startNode(t, SECURED);
  const client = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  // the error quotes this text, and is then longer than the 123 bytes that a close frame has room for
  client.send('日'.repeat(20));
  const { code, reason } = await client.waitForClose();
  t.is(code, CLOSE.badFrame);
  t.regex(reason, /^bad-json: /);
  t.true(await isAlive(node));
});

test('a position in one channel is refused for two channels, even if their names do not fit into the close frame', async (t) => {
  const node = await startNode(t);
  const query = new URLSearchParams([
    ['channel', '日本語'.repeat(20)],
    ['channel', '中文'.repeat(20)],
    ['after', '1~AAAAAAAA.1'],
  ]);
  const client = new TestSocket(t, `${node.url}/v1/ws?${query}`);
  t.is((await client.waitFor('error')).error.code, 'bad-position');
  t.is((await client.waitForClose()).code, CLOSE.badFrame);
  t.true(await isAlive(node));
});

test('a message whose type is a deeply nested list is refused like any other unknown type', async (t) => {
  const node = await startNode(t);
  const client = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  client.send(`{"type":${'['.repeat(5_000)}${']'.repeat(5_000)}}`);
  t.is((await client.waitFor('error')).error.message, 'the type of a message must be a string, not object');
  t.true(await isAlive(node));
});

const UPGRADE = 'host: 127.0.0.1\r\nconnection: upgrade\r\nupgrade: websocket\r\n';

const WEBSOCKET = 'sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n';

const REFUSED: Readonly<Record<string, string>> = {
  'an upgrade to a path that does not exist': `GET /nowhere HTTP/1.1\r\n${UPGRADE}\r\n`,
  'a WebSocket handshake without a key': `GET /v1/ws HTTP/1.1\r\n${UPGRADE}\r\n`,
  'bytes that are not HTTP': 'ssh-2.0\r\n\r\n',
  'a header that is too large': `GET / HTTP/1.1\r\nx: ${'x'.repeat(20_000)}\r\n\r\n`,
};

for (const [what, request] of Object.entries(REFUSED)) {
  test(`the node closes the connection after ${what}, even if the client never closes its side`, async (t) => {
    const node = await startNode(t);
    const socket = await dial(t, node);
    socket.write(request);
    await within(once(socket, 'end'), 'the answer');
    await t.notThrowsAsync(until(() => node.stats.sockets === 0, 'the end of the connection at the node'));
  });
}

test('clients that disconnect while their token is being checked leave no stream and no poll behind', async (t) => {
  const node = await startNode(t, SECURED);
  const key = new TextEncoder().encode(SECURED.tokenSecret);
  // with a `kid`, the check takes a trip to the thread pool
  const claims = new SignJWT({ sub: 'eve' }).setProtectedHeader({ alg: 'HS256', kid: 'a' }).setExpirationTime('1h');
  const count = 40;
  for (let i = 0; i < count; i++) {
    // each needs its own token, because the node remembers those that it has checked
    const token = await claims.setJti(String(i)).sign(key);
    const path = i % 2 === 0 ? 'subscribe' : 'poll';
    const socket = await dial(t, node);
    const sent = `GET /v1/${path}?token=${token}&channel=room${i} HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n`;
    socket.write(sent, () => socket.destroy());
  }
  await until(() => node.stats.httpRequests === count && node.stats.sockets === 0);
  await until(() => node.stats.connections === 0, 'the end of every stream and poll');
  t.is(node.stats.internalErrors, 0);
});

for (const path of ['subscribe', 'poll']) {
  test(`a client of ${path} that disconnects during \`authenticate\` leaves nothing behind`, async (t) => {
    const answers: ((answer: { user: string }) => void)[] = [];
    const node = await createNode({ port: 0, authenticate: () => new Promise((resolve) => answers.push(resolve)) });
    t.teardown(() => node.close({ drain: false }));
    const socket = await dial(t, node);
    socket.write(`GET /v1/${path}?channel=room HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n`);
    await until(() => answers.length === 1, 'the call of authenticate');
    socket.destroy();
    await until(() => node.stats.sockets === 0, 'the end of the connection');
    answers[0]!({ user: 'eve' });
    t.true(await isAlive(node));
    t.like(node.stats, { connections: 0, internalErrors: 0 });
  });
}

/** Almost as many as a header may have. A careless regular expression takes quadratic time on them. */
const BLANKS = ' '.repeat(15_000);

test('headers full of spaces do not block other requests', async (t) => {
  const node = await startNode(t, SECURED);
  const requests = Array.from({ length: 300 }, (_, i) =>
    i % 2 === 0
      ? `GET /v1/cluster HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer a${BLANKS}b\r\nconnection: close\r\n\r\n`
      : `GET /v1/ws HTTP/1.1\r\n${UPGRADE}sec-websocket-protocol: a${BLANKS}b\r\n\r\n`,
  );
  const sockets = await Promise.all(requests.map(() => dial(t, node)));
  const answers = sockets.map((socket) => once(socket, 'end'));
  sockets.forEach((socket, i) => {
    socket.write(requests[i]!);
  });
  await within(Promise.all(answers), 'an answer to every request');
  t.true(await isAlive(node));
});

test('a client that ignores the close frame of the node cannot go on sending without limit', async (t) => {
  const node = await startNode(t, { tokenSecret: SECURED.tokenSecret, userByteRate: 1_000 });
  const key = new TextEncoder().encode(SECURED.tokenSecret);
  const token = await new SignJWT({ sub: 'eve' })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime('1h')
    .sign(key);
  const socket = await dial(t, node);
  socket.write(`GET /v1/ws?token=${token} HTTP/1.1\r\n${UPGRADE}${WEBSOCKET}\r\n`);
  await until(() => node.stats.webSockets === 1);
  // both frames are text with a mask of zeros; the node closes the connection because of the first one, which is not JSON
  socket.write(Buffer.from([0x81, 0x81, 0, 0, 0, 0, 'x'.charCodeAt(0)]));
  const frame = Buffer.concat([
    Buffer.from([0x81, 0xfe, 50_000 >> 8, 50_000 & 0xff, 0, 0, 0, 0]),
    Buffer.alloc(50_000, 'x'),
  ]);
  // the user soon exceeds `userByteRate`, so the node stops reading, and the kernel's buffers cannot hold 100 MB
  let sent = 0;
  for (let i = 0; i < 2_000; i++) socket.write(frame, (error) => (sent += error ? 0 : 1));
  await within(new Promise((resolve) => socket.once('close', resolve)), 'the end of the connection');
  t.true(sent < 2_000);
});
