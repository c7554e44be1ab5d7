/** Publishes that a node serves without `node:http`. Each is compared with the same request on a connection that `node:http` has. */
import { subscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import type { GivenOptions } from '../../../../lib/config/options.js';
import { FastPath } from '../../../../lib/node/entrances/server/fast-path.js';
import type { Node } from '../../../../lib/node/node.js';
import { testWithOpenssl } from '../../../needs.js';
import { Authority } from '../../process/tls/certificates.js';
import { call, post, startNode, TestSocket, until, within } from '../../running.js';

const KEY = 'a key that is long enough for a node';
const WITH_KEY = `Authorization: Bearer ${KEY}`;
const MESSAGE = '{"channel":"room","data":"grüß"}';

/** How many requests `node:http` has read, by the two ports of their connection. */
const plainRequests = new Map<string, number>();
subscribe('http.server.request.start', (message) => {
  const { localPort, remotePort } = (message as { socket: Socket }).socket;
  const ports = `${localPort} ${remotePort}`;
  plainRequests.set(ports, (plainRequests.get(ports) ?? 0) + 1);
});

/** A stall of a second would send a new connection to `node:http`, so nodes wait longer unless their port is in this set. */
const portsWithRealWait = new Set<number>();
const { accept } = FastPath.prototype;
FastPath.prototype.accept = function (socket) {
  if (!portsWithRealWait.has(socket.localPort!)) Object.assign(this.ports, { handOverAfterMs: 60_000 });
  accept.call(this, socket);
};

function publish(body: string, ...headers: string[]): string {
  const host = headers.some((header) => header.startsWith('Host')) ? [] : ['Host: 127.0.0.1'];
  const length = `Content-Length: ${Buffer.byteLength(body)}`;
  return ['POST /v1/publish HTTP/1.1', ...host, length, ...headers, '', body].join('\r\n');
}

async function dial(t: ExecutionContext, node: Node, ca?: string) {
  const address = { port: Number(new URL(node.url).port), host: '127.0.0.1' };
  const socket: Socket = (ca === undefined ? connect(address) : connectTls({ ...address, ca })).setNoDelay();
  t.teardown(() => socket.destroy());
  let text = '';
  socket.setEncoding('utf8').on('data', (chunk) => (text += chunk));
  socket.on('error', () => {});
  await within(once(socket, 'connect'), 'the connection');
  const ports = `${socket.remotePort} ${socket.localPort}`;
  plainRequests.delete(ports);
  const answers = () => text.split(/(?=HTTP\/1\.1 \d{3} )/).filter((answer) => answer.endsWith('}'));
  return {
    socket,
    answers,
    plainCount: () => plainRequests.get(ports) ?? 0,
    async ask(request: string): Promise<string> {
      const before = answers().length;
      socket.write(request);
      await until(() => answers().length > before, 'an answer');
      return answers()[before]!;
    },
  };
}

/** By the time the node answers on another connection, it has read what was written to it before. */
async function untilRead(node: Node): Promise<void> {
  await call(node, '/v1/history/other');
}

/** Replaces what differs between two answers to the same request, but keeps its length. */
function masked(answer: string): string {
  return answer.replace(/(?<="id":"|"position":"|Date: )[^"\r]+/g, (value) => '-'.repeat(value.length));
}

const CASES: Record<string, [isFast: boolean, GivenOptions, request: string]> = {
  'one message': [true, {}, publish(MESSAGE, 'Content-Type: application/json', 'Connection: keep-alive')],
  'the API key': [true, { apiKey: KEY }, publish(MESSAGE, WITH_KEY, 'X-Forwarded-For: 192.0.2.1')],
  'several messages': [true, {}, publish(`{"messages":[${MESSAGE},{"channel":"","data":1}]}`)],
  'no messages': [true, {}, publish('{"messages":[]}')],
  'a large message': [true, {}, publish(`{"channel":"a","data":"${'x'.repeat(65_500)}"}`)],
  'a body that needs room in the budget': [
    false,
    {},
    publish(`{"messages":[${Array(3).fill(`{"channel":"a","data":"${'x'.repeat(50_000)}"}`)}]}`),
  ],
  'a byte order mark': [true, {}, publish(`\ufeff${MESSAGE}`)],
  'a refused message': [true, {}, publish('{"channel":"","data":1}')],
  'invalid JSON': [false, {}, publish('{"channel"')],
  'another media type': [false, {}, publish(MESSAGE, 'Content-Type: text/plain')],
  'a compressed body': [false, {}, publish(MESSAGE, 'Content-Encoding: gzip')],
  'a foreign host': [false, {}, publish(MESSAGE, 'Host: example.com')],
  'a web page': [false, {}, publish(MESSAGE, 'Origin: https://example.com')],
  'a client behind a proxy': [false, { trustProxy: ['loopback'] }, publish(MESSAGE, 'X-Forwarded-For: 192.0.2.1')],
  'no API key': [false, { apiKey: KEY }, publish(MESSAGE)],
  'a wrong API key': [false, { apiKey: KEY }, publish(MESSAGE, `${WITH_KEY}!`)],
  'no token': [false, { tokenSecret: KEY }, publish(MESSAGE)],
  'an app that decides': [false, { authorize: () => false } as GivenOptions, publish(MESSAGE)],
  'an app that checks messages': [false, { onPublish: () => false } as GivenOptions, publish(MESSAGE)],
};

for (const [name, [isFast, options, request]] of Object.entries(CASES)) {
  test.serial(`${name}: the answer and the counts are those of node:http`, async (t) => {
    const node = await startNode(t, options);
    const plain = await dial(t, node);
    await plain.ask('GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n');
    const outcomeOn = async (connection: typeof plain) => {
      const before = { ...node.stats };
      const answer = await connection.ask(request);
      const names = ['httpRequests', 'httpErrors', 'publishesHttp', 'publishesRefused', 'refusedOrigins'] as const;
      // a refusal closes the connection only if the body has not arrived yet
      const text = isFast ? answer : answer.replace(/(?:connection|keep-alive): .*\r\n/gi, '');
      return { answer: masked(text), counts: names.map((count) => node.stats[count] - before[count]) };
    };
    const fast = await dial(t, node);
    t.deepEqual(await outcomeOn(fast), await outcomeOn(plain));
    t.deepEqual([fast.plainCount(), plain.plainCount()], [isFast ? 0 : 1, 2]);
  });
}

test('a request is stored once, wherever it is cut into two packets', async (t) => {
  const node = await startNode(t);
  const request = Buffer.from(publish(MESSAGE));
  for (let cut = 1; cut < request.length; cut++) {
    const { socket, answers } = await dial(t, node);
    socket.write(request.subarray(0, cut));
    await pause(2);
    socket.write(request.subarray(cut));
    await until(() => answers().length === 1, 'the answer');
  }
  const { body } = await call(node, '/v1/history/room?limit=1000');
  t.deepEqual(
    body.messages.map(({ data }: { data: string }) => data),
    Array(request.length - 1).fill('grüß'),
  );
});

test('a connection that is silent at first, or in the middle of a body, is still served', async (t) => {
  const node = await startNode(t);
  portsWithRealWait.add(Number(new URL(node.url).port));
  const [silent, slow] = [await dial(t, node), await dial(t, node)];
  slow.socket.write(publish(MESSAGE).slice(0, -3));
  await until(() => slow.plainCount() === 1, 'node:http to get the request');
  t.regex(await slow.ask(MESSAGE.slice(-3)), /^HTTP\/1\.1 200 /);
  t.regex(await silent.ask(publish(MESSAGE)), /^HTTP\/1\.1 200 /);
});

test('each request of a connection needs the API key', async (t) => {
  const { ask } = await dial(t, await startNode(t, { apiKey: KEY }));
  t.regex(await ask(publish(MESSAGE, WITH_KEY)), /^HTTP\/1\.1 200 /);
  t.regex(await ask(publish(MESSAGE)), /^HTTP\/1\.1 401 /);
});

test('requests that do not wait for the answer before them are answered in order', async (t) => {
  const node = await startNode(t);
  const { socket, answers } = await dial(t, node);
  const held: (() => void)[] = [];
  const store = node.core.publish.bind(node.core);
  node.core.publish = (...args) => (args[0].explicitId === '0' ? void held.push(() => store(...args)) : store(...args));
  for (const id of ['0', '1', '2']) {
    socket.write(publish(JSON.stringify({ channel: 'room', data: 1, id })));
    await until(() => held.length === 1);
    await untilRead(node);
  }
  held[0]!();
  await until(() => answers().length === 3, 'three answers');
  t.deepEqual(
    answers().map((answer) => /"id":"(.)"/.exec(answer)?.[1]),
    ['0', '1', '2'],
  );
});

testWithOpenssl('with TLS, a request that follows an answer at once stays on the fast path', async (t) => {
  const authority = await Authority.make(t);
  const node = await startNode(t, await authority.issue('node'));
  const app = await dial(t, node, await authority.readCertificate());
  // the node answers during a flush, so the second request arrives before its next turn
  const flush = node.core.flush.bind(node.core);
  node.core.flush = (now) => {
    flush(now);
    if (node.stats.publishesHttp === 0) return;
    node.core.flush = flush;
    app.socket.write(publish(MESSAGE));
  };
  app.socket.write(publish(MESSAGE));
  await until(() => app.answers().length === 2, 'both answers');
  t.is(app.plainCount(), 0);
});

test('a body that ends too early is refused', async (t) => {
  const { socket, answers } = await dial(t, await startNode(t));
  socket.end(publish(MESSAGE).slice(0, -3));
  await within(once(socket, 'close'), 'the end of the connection');
  t.regex(answers()[0]!, /^HTTP\/1\.1 400 .*"bad-request"/s);
});

test('without the API key, a turn takes no more publishes than it has time for', async (t) => {
  const node = await startNode(t);
  const connections = await Promise.all(Array.from({ length: 20 }, () => dial(t, node)));
  const store = node.core.publish.bind(node.core);
  let [inTurn, inTurnMax] = [0, 0];
  node.core.publish = (...args) => {
    if (++inTurn === 1) setImmediate(() => (inTurn = 0));
    inTurnMax = Math.max(inTurnMax, inTurn);
    // uses up the time of a turn
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6);
    store(...args);
  };
  await Promise.all(connections.map(({ ask }) => ask(publish(MESSAGE))));
  t.true(inTurnMax <= 3, `${inTurnMax} in one turn`);
});

test.serial('an idle connection is closed after the idle timeout', async (t) => {
  const { socket, ask } = await dial(t, await startNode(t, { idleTimeoutMs: 1_000 }));
  t.regex(await ask(publish(MESSAGE)), /Keep-Alive: timeout=1\r\n/);
  await within(once(socket, 'close'), 'the end of the connection');
});

test('a node that stops answers the publish whose body is arriving, and closes the connection', async (t) => {
  const node = await startNode(t);
  const { socket, ask } = await dial(t, node);
  await ask(publish(MESSAGE));
  socket.write(publish(MESSAGE).slice(0, -3));
  await untilRead(node);
  const closed = node.close();
  await pause(300);
  t.regex(await ask(MESSAGE.slice(-3)), /\r\nconnection: close\r\n/i);
  await closed;
});

test.serial("fetch and ws, as Node's programs use them, take the fast path", async (t) => {
  // an earlier node may have had the same port
  plainRequests.clear();
  const node = await startNode(t);
  const reader = await new TestSocket(t, `${node.url}/v1/ws?channel=room`).opened();
  await reader.waitFor('subscribed');
  await post(node, '/v1/publish', MESSAGE);
  t.is((await reader.waitFor('message')).data, 'grüß');
  const { port } = new URL(node.url);
  t.false([...plainRequests.keys()].some((ports) => ports.startsWith(`${port} `)));
});
