/** Time decides nothing final, and the client does not wait for its timers if the platform knows more. */
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { CLOSE } from '../../../lib/base/errors.js';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { Client } from '../../../lib/client/client.js';
import { CLIENT_LIMITS } from '../../../lib/client/core/limits.js';
import { connect } from '../../../lib/client/index.js';
import { NODE } from '../../../lib/client/node-platform.js';
import { TokenSource } from '../../../lib/client/token-source.js';
import type { OpenTransport, TransportContext, TransportEvents } from '../../../lib/client/transports/transport.js';
import { TransportSelector } from '../../../lib/client/transports/transport-selector.js';
import { createNode } from '../../../lib/index.js';
import { until } from '../cluster.js';
import { L1, message, ScriptedClient } from './script.js';

/** Lets time pass until the client opens a connection, and gives it a token whenever it asks. */
function advanceToAttempt(s: ScriptedClient): void {
  const count = s.connections.length;
  for (let answered = s.tokensRequested, ms = 0; s.connections.length === count && ms < 100_000; ms += 50) {
    s.advance(50);
    if (answered < s.tokensRequested) s.core.setToken(`t${++answered}`, s.now);
  }
}

for (const handshakeMs of [5_500, 12_000, 50_000]) {
  test(`a socket that takes ${handshakeMs} ms opens in the end, and the next one gets as much time`, (t) => {
    const s = new ScriptedClient({ backoffCapMs: 50 }).start();
    const survives = (): boolean => {
      const attempt = s.newestConnection;
      for (let ms = 0; ms < handshakeMs && attempt.closedWith === undefined; ms += 50) s.advance(50);
      if (s.newestConnection.closedWith !== undefined) advanceToAttempt(s);
      return attempt.closedWith === undefined;
    };
    t.true(Array.from({ length: 8 }).some(survives));
    s.lose(s.accept());
    advanceToAttempt(s);
    t.true(survives());
  });
}

/** Refuses each connection with 4503 until `accepts` its token, and returns whether that happened within 200 attempts. */
function refuseUntil(s: ScriptedClient, accepts: (token: string) => boolean): boolean {
  s.core.setToken('t1', s.now);
  for (let i = 0; i < 200; i++) {
    s.core.onOpen(s.newestConnection.id, s.now);
    if (accepts(s.takeSent(s.newestConnection, 'connect')[0]!.token!)) return true;
    s.lose(s.newestConnection, CLOSE.draining);
    advanceToAttempt(s);
  }
  return false;
}

for (const aheadMs of [7_000, 60_000, 200_000]) {
  test(`a client gets in although each token only becomes valid after ${aheadMs} ms`, (t) => {
    const s = new ScriptedClient({ token: 'callback' }).start();
    const firstSeenAt = new Map<string, number>();
    t.true(
      refuseUntil(s, (token) => s.now - firstSeenAt.set(token, firstSeenAt.get(token) ?? s.now).get(token)! >= aheadMs),
    );
  });
}

test('if the key of its token was replaced, the client brings a new token the next time', (t) => {
  const s = new ScriptedClient({ token: 'callback' }).start();
  refuseUntil(s, (token) => token !== 't1');
  t.is(s.connections.length, 2);
});

test('a node that refuses each new token does not make the client ask for one after another', (t) => {
  const s = new ScriptedClient({ token: 'callback' }).start();
  s.core.setToken('t1', s.now);
  const connection = s.accept();
  const refusal = { type: 'error', error: { code: 'unauthorized', message: 'expired', retry: false } } as const;
  s.receive(connection, refusal);
  s.core.setToken('t2', s.now);
  s.receive(connection, refusal);
  t.is(s.tokensRequested, 2);
  t.is(s.problems.length, 1);
});

test('a publish that is being tried again when its connection breaks is sent on the next one', (t) => {
  const s = new ScriptedClient().start();
  const first = s.accept();
  s.publish('room', '1');
  s.flush();
  const { ref } = s.takeSent(first, 'publish')[0]!;
  s.receive(first, { type: 'error', ref, error: { code: 'unavailable', message: '', retry: true } });
  s.advance(CLIENT_LIMITS.retryBaseMs);
  t.is(s.takeSent(first, 'publish').length, 1);
  s.lose(first);
  advanceToAttempt(s);
  t.is(s.takeSent(s.accept(), 'publish').length, 1);
});

/** A connected client that has read message `a` of `room`, a moment later. */
function reading(): ScriptedClient {
  const s = new ScriptedClient().start();
  s.core.subscribe('room');
  s.accept();
  s.confirmSubscriptions();
  s.receive(s.newestConnection, message('room', 'a', `${L1}.1`));
  s.advance(1_000);
  return s;
}

for (const [hint, waitMs] of [
  ['the network has changed', 0],
  ['the page is back', CLIENT_LIMITS.probeMs],
] as const) {
  test(`if ${hint}, a silent connection is replaced after ${waitMs} ms`, (t) => {
    const s = reading();
    s.core.manager.check(waitMs === 0, s.now);
    s.advance(waitMs);
    t.is(s.accept().id, 2);
    t.like(s.newestConnection.sent.at(-1), { type: 'subscribe', after: `1~${L1}.1` });
    s.confirmSubscriptions();
    t.is(s.connections[0]!.closedWith, CLOSE.normal);
    t.is(s.core.state.state, 'connected');
  });
}

test('a suspected connection that answers is kept', (t) => {
  const s = reading();
  s.core.manager.check(false, s.now);
  s.advance(100);
  s.receive(s.newestConnection, { type: 'pong' });
  s.advanceWithHeartbeats(s.newestConnection, 20_000);
  t.is(s.connections.length, 1);
});

test('a client that has gone offline says so, and connects at once when it is online again', (t) => {
  const s = reading();
  s.core.manager.check(false, s.now);
  s.advance(CLIENT_LIMITS.probeMs);
  s.lose(s.newestConnection);
  t.is(s.core.state.state, 'connecting');
  for (const isAttemptOpen of [false, true]) {
    advanceToAttempt(s);
    if (!isAttemptOpen) s.lose(s.newestConnection);
    const count = s.connections.length;
    s.core.manager.check(true, s.now);
    s.advance(0);
    t.is(s.connections.length, count + 1);
  }
});

/** Replaces `setTimeout` for the rest of the test, and returns a function that fires the timers that are set. */
function holdTimers(t: ExecutionContext): () => void {
  const real = { setTimeout, clearTimeout };
  const timers = new Set<() => void>();
  Object.assign(globalThis, {
    setTimeout: (task: (value: unknown) => void, _ms: number, value: unknown) =>
      [...timers.add(() => task(value))].at(-1),
    clearTimeout: (timer: () => void) => timers.delete(timer),
  });
  t.teardown(() => Object.assign(globalThis, real));
  return () => {
    for (const timer of [...timers]) if (timers.delete(timer)) timer();
  };
}

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test.serial(
  'a request for a token that never settles fails, and a late token counts unless a newer one has come',
  async (t) => {
    const fireTimers = holdTimers(t);
    const answers: ((token: string) => void)[] = [];
    const source = new TokenSource(() => new Promise((resolve) => answers.push(resolve)));
    const seen: string[] = [];
    for (let i = 0; i < 3; i++) {
      void source.request(
        (token) => seen.push(token),
        ({ message }) => seen.push(message),
      );
      fireTimers();
    }
    answers[1]!('second');
    answers[0]!('first');
    await nextTurn();
    t.deepEqual(seen, [...Array(3).fill('getToken did not answer in time'), 'second']);
  },
);

test.serial('a slow transport is used if it opens before the next one, which is tried beside it', async (t) => {
  const fireTimers = holdTimers(t);
  const attempts: TransportEvents[] = [];
  const log: string[] = [];
  const loader = (name: string) => async (): Promise<OpenTransport> => (_url, events) => {
    attempts.push(events);
    return { send: () => log.push(`${name} sends`), close: () => log.push(`${name} is closed`) };
  };
  const selector = new TransportSelector([loader('websocket'), loader('sse')], {} as TransportContext);
  const ignore = (): void => {};
  const events = {
    onOpen: () => connection.send({ type: 'ping' }),
    onWorking: ignore,
    onMessage: ignore,
    onClose: ignore,
  };
  const connection = selector.open('http://a', events);
  await nextTurn();
  fireTimers();
  await nextTurn();
  attempts[0]!.onOpen();
  t.deepEqual(log, ['sse is closed', 'websocket sends']);
});

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}, messages arrive again once the platform reports that the network has changed`, async (t) => {
    const node = await createNode({ port: 0, relay: true });
    const sockets: Socket[] = [];
    const network = createServer((near) => {
      const far = createConnection(Number(new URL(node.url).port), '127.0.0.1');
      for (const socket of [near, far]) sockets.push(socket.on('error', () => {}));
      near.pipe(far).pipe(near);
    }).listen(0, '127.0.0.1');
    await once(network, 'listening');
    let check: ((hasNetworkChanged: boolean) => void) | undefined;
    const watch = (listener: typeof check) => {
      check = listener;
      return () => (check = undefined);
    };
    const url = `127.0.0.1:${(network.address() as AddressInfo).port}`;
    const client = new Client({ ...NODE, watch }, url, { transports: [transport] });
    t.teardown(async () => {
      for (const socket of sockets) socket.destroy();
      network.close();
      await node.close({ drain: false });
    });
    const seen: unknown[] = [];
    client.subscribe('room').on('message', ({ data }) => seen.push(data));
    await client.ready();
    // the old sockets fall silent; one that is used for a new request breaks, because a browser would not use it
    for (const socket of sockets)
      socket
        .unpipe()
        .on('data', (bytes) => /^GET /.test(String(bytes)) && socket.destroy())
        .resume();
    await node.publish('room', 'meanwhile');
    check!(true);
    await until('the message', () => seen.length > 0, 10_000);
    await client.close();
    t.deepEqual(seen, ['meanwhile']);
    t.is(check, undefined);
  });
}

test('with `timeoutMs`, ready() rejects with the reason, and the client keeps trying', async (t) => {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close({ drain: false }));
  let giveToken = (_token: string): void => {};
  const client = connect(node.url, { getToken: () => new Promise((resolve) => (giveToken = resolve)) });
  t.teardown(() => client.close());
  await t.throwsAsync(client.ready({ timeoutMs: 10 }), { code: 'timeout', message: /starting/ });
  giveToken('any');
  await t.notThrowsAsync(client.ready({ timeoutMs: Number.POSITIVE_INFINITY }));
});

test("after a login, a new client with the old one's state misses nothing, and reads the new user's channel", async (t) => {
  let user = 'guest';
  const node = await createNode({ port: 0, anonymous: true, authenticate: () => ({ user }) });
  t.teardown(() => node.close({ drain: false }));
  const guest = connect(node.url);
  guest.subscribe('room');
  await guest.ready();
  const state = guest.exportState();
  await guest.close();
  user = 'alice';
  await node.publish('room', 'during the login');
  const alice = connect(node.url, { state });
  t.teardown(() => alice.close());
  const seen: unknown[] = [];
  alice.on('message', ({ data }) => seen.push(data));
  alice.subscribe('room').on('message', ({ data }) => seen.push(data));
  await until('the missed message', () => seen.length === 1);
  await alice.ready();
  await node.publish('@guest', 'for the guest');
  await node.publish('@alice', 'for alice');
  await until('her own message', () => seen.length === 2);
  t.deepEqual(seen, ['during the login', 'for alice']);
});

test('if a new connection belongs to another user, the client reads the channel of that one', (t) => {
  const s = new ScriptedClient().start();
  const first = s.accept({ user: 'alice' });
  s.receive(first, { type: 'subscribed', channel: '@alice', position: `1~${L1}.5`, recovered: true });
  s.lose(first);
  advanceToAttempt(s);
  t.deepEqual(s.takeSent(s.accept({ user: 'bob' }), 'subscribe'), [
    { type: 'subscribe', channel: '@bob', after: 'now' },
  ]);
});

/** Lets time pass until the client gives up its newest connection, and returns how long that took. */
function advanceToLoss(s: ScriptedClient): number {
  const [connection, startedAt] = [s.newestConnection, s.now];
  while (connection.closedWith === undefined && s.now < startedAt + 200_000) s.advance(50);
  return s.now - startedAt;
}

const LEAVES_NODE_MS = TIMEOUTS.silenceMs + TIMEOUTS.suspectGraceMs;

for (const frameMs of [9_000, 20_000, 55_000]) {
  test(`a page of history whose frame takes ${frameMs} ms arrives, and the node hears of the client meanwhile`, (t) => {
    const s = new ScriptedClient().start();
    const answers: unknown[] = [];
    s.core.query({ type: 'history', channel: 'room' }, (answer) => answers.push(answer), s.now);
    const survives = (): boolean => {
      const connection = s.accept();
      for (let ms = 0; ms < frameMs && connection.closedWith === undefined; ms += 50) s.advance(50);
      if (connection.closedWith !== undefined && connection === s.newestConnection) advanceToAttempt(s);
      return connection.closedWith === undefined;
    };
    t.true(Array.from({ length: 3 }).some(survives));
    const connection = s.newestConnection;
    t.true(s.takeSent(connection, 'ping').length > frameMs / TIMEOUTS.clientPongMs);
    const { ref } = s.takeSent(connection, 'history')[0]!;
    s.receive(connection, { type: 'history', ref, messages: [], position: '1~', gap: false });
    t.like(answers, [{ messages: [] }]);
  });
}

test('a client stays patient while its link is slow, and afterwards leaves a silent node as soon as at first', (t) => {
  const s = new ScriptedClient().start();
  s.accept();
  t.is(advanceToLoss(s), LEAVES_NODE_MS);
  advanceToAttempt(s);
  const connection = s.accept();
  for (let frames = 0; frames < 10; frames++) {
    s.advance(2 * LEAVES_NODE_MS);
    s.receive(connection, { type: 'pong' });
  }
  t.is(connection.closedWith, undefined);
  s.advanceWithHeartbeats(connection, TIMEOUTS.slowLinkMs + TIMEOUTS.heartbeatMs);
  t.is(advanceToLoss(s), LEAVES_NODE_MS);
});

test('a reconnect does not prolong the patience that follows a stall', (t) => {
  const s = new ScriptedClient().start();
  s.accept();
  advanceToLoss(s);
  advanceToAttempt(s);
  const second = s.accept();
  s.advanceWithHeartbeats(second, TIMEOUTS.slowLinkMs / 2);
  s.lose(second);
  advanceToAttempt(s);
  s.advanceWithHeartbeats(s.accept(), TIMEOUTS.slowLinkMs / 2 + TIMEOUTS.heartbeatMs);
  t.is(advanceToLoss(s), LEAVES_NODE_MS);
});

test('a client becomes patient also if its link turns slow long after it has connected', (t) => {
  const s = new ScriptedClient().start();
  s.advanceWithHeartbeats(s.accept(), 2 * TIMEOUTS.slowLinkMs);
  advanceToLoss(s);
  advanceToAttempt(s);
  s.accept();
  t.true(advanceToLoss(s) > 2 * LEAVES_NODE_MS);
});

test('a query that a connected node never answers fails in the end', (t) => {
  const s = new ScriptedClient().start();
  const answers: unknown[] = [];
  s.core.query({ type: 'history', channel: 'room' }, (answer) => answers.push(answer), s.now);
  s.advanceWithHeartbeats(s.accept(), TIMEOUTS.queryMs + TIMEOUTS.slowAnswerMs);
  t.like(answers, [{ error: { code: 'timeout' } }]);
});
