import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { request as httpRequest } from 'node:http';
import { connect, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { SMALL_BODY_BYTES } from '../../../../lib/node/entrances/pipeline/body-budget.js';
import type { Node } from '../../../../lib/node/node.js';
import { call, post, startCluster, startNode, TestSocket, until, within } from '../../running.js';

const KEY = 'k'.repeat(32);
const AS_APP = { authorization: `Bearer ${KEY}` };
const LARGE = 'x'.repeat(60_000);
const BATCH = JSON.stringify({ messages: Array(17).fill({ channel: 'large', data: LARGE }) });
const BATCHES_IN_BUDGET = Math.floor(LIMITS.bodiesBytesMax / BATCH.length);

/** The node behaves as if its cluster did not keep up, until the returned function is called. */
function overload(t: ExecutionContext, { core }: Node): () => void {
  const end = () => void Reflect.deleteProperty(core, 'hasRoomForPublishes');
  core.hasRoomForPublishes = () => false;
  t.teardown(end);
  return end;
}

async function dataIn(node: Node, channel: string): Promise<unknown[]> {
  return (await call(node, `/v1/history/${channel}?limit=1000`, { headers: AS_APP })).body.messages.map(
    ({ data }: { data: unknown }) => data,
  );
}

function collectSockets(t: ExecutionContext, diagnosticsChannel: string, sockets: Set<Socket>): void {
  const add = (event: unknown): void => void sockets.add((event as { socket: Socket }).socket);
  subscribe(diagnosticsChannel, add);
  t.teardown(() => void unsubscribe(diagnosticsChannel, add));
}

/** Sends a batch in one write, on a new connection. */
function writeBatch(t: ExecutionContext, node: Node): Socket {
  const socket = connect(Number(new URL(node.url).port), '127.0.0.1').on('error', () => undefined);
  t.teardown(() => void socket.destroy());
  const headers = `Host: 127.0.0.1\r\nAuthorization: Bearer ${KEY}\r\nContent-Length: ${BATCH.length}`;
  socket.write(`POST /v1/publish HTTP/1.1\r\n${headers}\r\n\r\n${BATCH}`);
  return socket;
}

/** Resolves with how much of a batch the node has read once it has seen the request. */
async function bytesReadOfBatch(t: ExecutionContext, node: Node): Promise<number> {
  const accepted = new Set<Socket>();
  collectSockets(t, 'net.server.socket', accepted);
  const seen = node.stats.httpRequests;
  writeBatch(t, node);
  await until(() => node.stats.httpRequests > seen);
  return [...accepted].at(-1)!.bytesRead;
}

test.serial('in an overload requests are refused, other publishers wait, and readers are served', async (t) => {
  const node = await startNode(t, { centrifugo: true });
  const own = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  const foreign = await new TestSocket(t, `${node.url}/connection/websocket`).opened();
  const publishOnSockets = (channel: string): void => {
    own.send({ type: 'publish', ref: 1, messages: [{ channel, data: 'socket' }] });
    foreign.send({ id: 2, publish: { channel, data: 'centrifugo' } });
  };
  foreign.send({ id: 1, connect: {} });
  await until(() => foreign.frames.length > 0);
  publishOnSockets('before');
  await until(() => node.stats.publishesWs === 2);

  const end = overload(t, node);
  publishOnSockets('room');
  const embedded = node.publish('room', 'embedded');
  const message = { channel: 'room', data: 'refused' };
  const replies = await Promise.all([
    post(node, '/v1/publish', message),
    post(node, '/v1/publish?user=ann', { messages: [message] }),
    post(node, '/api/publish', message),
    post(node, '/api/batch', { commands: [{ publish: message }] }),
  ]);
  for (const { status, headers, body } of replies)
    t.deepEqual([status, headers.get('retry-after'), body.error?.code], [503, '1', 'overloaded']);
  t.is(node.stats.refusedOverload, replies.length);
  const reader = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  reader.send({ type: 'subscribe', channel: 'room', after: 'start' });
  await reader.waitFor('subscribed');
  t.deepEqual(await dataIn(node, 'room'), []);

  end();
  await embedded;
  await reader.waitFor('message', 3);
  t.deepEqual((await dataIn(node, 'room')).sort(), ['centrifugo', 'embedded', 'socket']);
});

test.serial(
  'large bodies beyond the budget stay unread until they are refused, and the budget is free again afterwards',
  async (t) => {
    const node = await startNode(t, { apiKey: KEY });
    const send = async () => (await post(node, '/v1/publish', BATCH, AS_APP)).status;
    const end = overload(t, node);
    let arrived = 0;
    const { intake } = node['context'];
    const pass = intake.pass.bind(intake);
    intake.pass = (bytes) => {
      arrived++;
      return pass(bytes);
    };
    const admitted = Array.from({ length: BATCHES_IN_BUDGET }, send);
    await until(() => arrived === BATCHES_IN_BUDGET);
    const refused = send();
    await until(() => node.stats.httpRequests > BATCHES_IN_BUDGET);
    t.true((await bytesReadOfBatch(t, node)) < BATCH.length / 4);
    t.is(await refused, 503);
    const flood = await Promise.allSettled(Array.from({ length: 60 }, () => post(node, '/v1/publish', BATCH, AS_APP)));
    const answers = flood.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    t.deepEqual(
      new Set(answers.map(({ body, headers }) => `${body.error.code} ${headers.get('connection')}`)),
      new Set(['overloaded keep-alive', 'overloaded close']),
      'of many refused bodies, only the first are read',
    );
    end();
    t.deepEqual(new Set(await Promise.all(admitted)), new Set([200]));
    t.is(await send(), 200);
  },
);

test.serial('a lasting flood of large bodies gets the same refusal without passing through node:http', async (t) => {
  const node = await startNode(t, { apiKey: KEY });
  const end = overload(t, node);
  const accepted = new Set<Socket>();
  const handedOver = new Set<Socket>();
  collectSockets(t, 'net.server.socket', accepted);
  collectSockets(t, 'http.server.request.start', handedOver);
  const answersByPort = new Map<number, string>();
  const send = (): void => {
    const socket = writeBatch(t, node);
    socket.once('data', (answer) => answersByPort.set(socket.localPort!, String(answer)));
  };
  const timer = setInterval(send, 20);
  t.teardown(() => clearInterval(timer));
  const findRefused = () =>
    [...accepted].find((socket) => !handedOver.has(socket) && answersByPort.has(socket.remotePort!));
  await until(() => findRefused() !== undefined);
  clearInterval(timer);
  const refused = findRefused()!;
  const answer = answersByPort.get(refused.remotePort!)!;
  t.regex(answer, /^HTTP\/1\.1 503 .*retry-after: 1\r\n.*connection: close\r\n.*"code":"overloaded"/is);
  await until(() => refused.destroyed);
  t.true(refused.bytesRead <= SMALL_BODY_BYTES);
  end();
});

test.serial('a connection that has waited passes all its small frames in one turn', async (t) => {
  const node = await startNode(t);
  const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  const publish = (ref: number) => socket.send({ type: 'publish', ref, messages: [{ channel: 'chat', data: ref }] });
  publish(0);
  await socket.waitFor('published');
  const end = overload(t, node);
  for (let ref = 1; ref <= 10; ref++) {
    publish(ref);
    // the node answers this after it has read the frame, so each frame is a chunk of its own
    await call(node, '/livez');
  }
  const { intake } = node['context'];
  const publishesAtNextTurn = new Promise((resolve) => intake.wait({ resume: () => resolve(node.stats.publishesWs) }));
  end();
  t.is(await publishesAtNextTurn, 11);
});

test.serial('senders that stop within a body keep no one out, and count towards --client-memory', async (t) => {
  const node = await startNode(t, { apiKey: KEY, clientMemory: 8 * 2 ** 20 });
  const stopAfter = (bytes: number): void => {
    const headers = { ...AS_APP, 'content-length': BATCH.length };
    const request = httpRequest(`${node.url}/v1/publish`, { method: 'POST', headers }).on('error', () => undefined);
    request.write(BATCH.slice(0, bytes));
    t.teardown(() => void request.destroy());
  };
  for (let i = 0; i < BATCHES_IN_BUDGET; i++) stopAfter(1);
  await until(() => node.stats.httpRequests === BATCHES_IN_BUDGET);
  t.is((await post(node, '/v1/publish', BATCH, AS_APP)).status, 200);
  t.is(node.stats.closedSlow, 0);
  for (let i = 0; i < 10; i++) stopAfter(BATCH.length - 1);
  await until(() => node.stats.closedSlow > 0);
});

test.serial('a burst of more calls than may be in flight is stored whole and in order', async (t) => {
  const node = await startNode(t);
  const numbers = Array.from({ length: 100_000 }, (_, n) => n);
  await Promise.all(numbers.map((n) => node.publish(`room:${n % 100}`, n)));
  t.deepEqual(
    await dataIn(node, 'room:0'),
    numbers.filter((n) => n % 100 === 0),
  );
});

test.serial('one message to many channels is stored although it has more bytes than may be in flight', async (t) => {
  const [node] = await startCluster(t, 2);
  const channels = Array.from({ length: 1_000 }, (_, n) => `room:${n}`);
  const { body } = await post(node!, '/v1/publish', { channels, data: LARGE });
  t.deepEqual(
    body.results.map(({ channel }: { channel: string }) => channel),
    channels,
  );
});

test.serial(
  'calls beyond the limit of waiting bytes are refused at once, and a close stores those that wait',
  async (t) => {
    const node = await startNode(t);
    const end = overload(t, node);
    const channels = Array<string>(1_000).fill('room');
    const waiting = Array.from({ length: 5 }, () => node.publishToMany(channels, LARGE, { id: 'same' }));
    await t.throwsAsync(within(node.publish('room', 1), 'the refusal'), { code: 'overloaded' });
    const closed = node.close();
    end();
    await closed;
    t.true((await waiting[3]!).every((outcome) => 'position' in outcome));
  },
);

test.serial("timers run during a long batch of Centrifugo's API", async (t) => {
  const node = await startNode(t, { centrifugo: true });
  const commands = Array.from({ length: 8_000 }, (_, data) => ({
    publish: { channel: 'a', data, skip_history: true },
  }));
  const seen = new Set<number>();
  const timer = setInterval(() => seen.add(node.stats.publishesHttp), 0);
  t.teardown(() => clearInterval(timer));
  const { body } = await post(node, '/api/batch', { commands });
  t.is(body.replies.length, 8_000);
  t.true([...seen].some((count) => count > 0 && count < 8_000));
});

test.serial('a burst keeps its order if the app blocks the process until the lease is lost', async (t) => {
  const node = (await startCluster(t, 2))[0]!;
  const numbers = Array.from({ length: 100 }, (_, n) => n);
  const end = overload(t, node);
  const stored = Promise.all(numbers.map((n) => node.publish('room', n)));
  await until(() => !node['context'].ownPublishes.isEmpty);
  const blocker = new Int32Array(new SharedArrayBuffer(4));
  for (let i = 0; i < 100 && !node.core.channels.lease.isLost(performance.now()); i++) Atomics.wait(blocker, 0, 0, 100);
  let attempts = 0;
  const publish = node.core.publish.bind(node.core);
  node.core.publish = (request, now) => {
    attempts++;
    publish(request, now);
  };
  end();
  await stored;
  t.is(attempts, numbers.length);
  t.deepEqual(await dataIn(node, 'room'), numbers);
});
