/** What a node does with new clients while it is behind. It runs in a worker of its own, because it blocks the event loop. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { createNode, createToken } from '../../../../lib/index.js';
import { WINDOW } from '../../../../lib/node/access/auth/hook-calls.js';
import type { Node } from '../../../../lib/node/node.js';
import { testWithOpenssl } from '../../../needs.js';
import { Authority } from '../../process/tls/certificates.js';
import { startNode, TestSocket, until } from '../../running.js';

const SECRET = 'a secret that is long enough for tokens';

/** While this process is blocked, another one begins 100 WebSockets and exits. They stay in the kernel's backlog. */
function abandonAttempts(url: string): void {
  const program = `
    import { WebSocket } from 'ws';
    const sent = Array.from({ length: 100 }, () => new Promise((resolve) => {
      const finishRequest = (request) => request.end().on('socket', (socket) => socket.on('connect', resolve));
      new WebSocket(process.argv[1], { finishRequest });
    }));
    await Promise.all(sent);
    setTimeout(process.exit, 200);`;
  execFileSync(process.execPath, ['--input-type=module', '-e', program, `${url.replace('http', 'ws')}/v1/ws?user=a`]);
}

async function embed(t: ExecutionContext, options: object = {}, server = createServer()): Promise<Node> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const node = await createNode({
    server,
    anonymous: true,
    usersMay: 'authorize' in options ? [] : ['read:*', 'publish:*'],
    ...options,
  });
  t.teardown(() => node.close().finally(() => server.close()));
  return node;
}

for (const [where, start] of [
  ['on its own port', startNode],
  ["on an app's server", embed],
] as const) {
  test.serial(`a node ${where} does not upgrade connections whose clients have left`, async (t) => {
    const node = await start(t);
    abandonAttempts(node.url);
    await new TestSocket(t, `${node.url}/v1/ws?user=b`).waitFor('connected');
    t.is(node.stats.clientsAccepted, 1);
  });
}

test.serial("a busy node lets the app's server empty its backlog, also of requests for the app", async (t) => {
  const server = createServer((_request, response) => response.end());
  const node = await embed(t, {}, server);
  const accepted = new Set();
  server.on('connection', (socket) => accepted.add(socket));
  let flushes = 0;
  const flush = node.core.flush.bind(node.core);
  node.core.flush = (now) => {
    if (accepted.size < 100) flushes++;
    flush(now);
  };
  abandonAttempts(new URL(node.url).origin);
  const published: Promise<unknown>[] = [];
  for (let turn = 0; accepted.size < 100 && turn < 1_000; turn++) {
    published.push(node.publish('news', turn));
    await nextTurn();
  }
  await Promise.all(published);
  t.true(accepted.size >= 100);
  t.true(flushes < 20, `${flushes} flushes`);
});

testWithOpenssl('a node does not compute TLS handshakes for clients that have left', async (t) => {
  const authority = await Authority.make(t);
  const node = await startNode(t, await authority.issue('node'));
  let [begun, open] = [0, 0];
  Object.defineProperty(node.stats, 'tlsHandshakes', {
    set: (count: number) => {
      if (count > open) begun++;
      open = count;
    },
  });
  abandonAttempts(node.url);
  // this one is behind them in the backlog, and fails only after the node's part of the handshake
  await t.throwsAsync(new TestSocket(t, `${node.url}/v1/ws`).opened(), { message: /certificate/ });
  // whenever the node interrupts its accepting, the newest connection may not have shown its end yet
  t.true(begun >= 1 && begun < 20, `${begun} handshakes`);
});

for (const hook of ['authenticate', 'subscriptions'] as const) {
  test.serial(`${hook} is not called for clients that leave while they wait for it`, async (t) => {
    Object.assign(WINDOW, { stuckMs: 60_000 });
    let [asked, answer] = [0, (): void => undefined];
    const answered = new Promise<void>((resolve) => (answer = resolve));
    const ask = () => {
      asked++;
      return answered.then(() => (hook === 'authenticate' ? { user: 'ann' } : []));
    };
    const node = await embed(t, { [hook]: ask, ...(hook === 'subscriptions' && { tokenSecret: SECRET }) });
    const connect = async (_: unknown, index: number) => {
      const token = await createToken({ user: `user${index}`, secret: SECRET });
      return new TestSocket(t, `${node.url}/v1/ws?token=${token}`).opened();
    };
    const first = await Promise.all(Array.from({ length: WINDOW.callsMin }, connect));
    await until(() => asked === first.length, 'the app to be busy');
    const leaving = await Promise.all(Array.from({ length: 5 }, connect));
    for (const { ws } of leaving) ws.close();
    await Promise.all(leaving.map((socket) => socket.waitForClose()));
    const last = await connect(null, 0);
    answer();
    await Promise.all([...first, last].map((socket) => socket.waitFor('connected')));
    t.is(asked, first.length + 1);
  });
}

test.serial('a client may connect, publish and close in one go while authenticate takes its time', async (t) => {
  const authenticate = () => new Promise((resolve) => setTimeout(resolve, 50, { user: 'alice' }));
  const node = await embed(t, { authenticate });
  const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  const messages = node.subscribe('room', { after: 'start' });
  socket.send([{ type: 'connect' }, { type: 'publish', ref: 1, messages: [{ channel: 'room', data: 'bye' }] }]);
  socket.ws.close();
  t.like(await messages[Symbol.asyncIterator]().next(), { value: { data: 'bye' } });
});

test.serial('a token that the node is too busy to read in time is not late', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const token = await createToken({ user: 'alice', secret: SECRET });
  const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  await new Promise(setImmediate);
  socket.send({ type: 'connect', token });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LIMITS.handshakeMs + 100);
  await until(() => socket.received.length > 0, 'an answer');
  t.is(socket.received[0]!.type, 'connected');
});
