/** When a node stops, it answers the requests that it has accepted, and HTTP clients move to another node without an error. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import test from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import type { HalodError } from '../../../../lib/base/errors.js';
import { LastAnswers } from '../../../../lib/node/entrances/server/last-answers.js';
import type { Node } from '../../../../lib/node/node.js';
import { call, post, startCluster, startNode, until, within } from '../../running.js';

const MESSAGE = JSON.stringify({ channel: 'room:1', data: 'hi' });

/** A publish whose body is complete only when `finish` is called. */
function beginPublish(node: Node, agent: Agent): { finish(): void; answer: Promise<IncomingMessage> } {
  const headers = { 'content-type': 'application/json', 'content-length': MESSAGE.length };
  const call = request(`${node.url}/v1/publish`, { method: 'POST', headers, agent });
  const answer = new Promise<IncomingMessage>((resolve, reject) => {
    call.on('response', (response) => resolve(response.resume()));
    call.on('error', reject);
  });
  call.write(MESSAGE.slice(0, 10));
  return { finish: () => call.end(MESSAGE.slice(10)), answer };
}

for (const [title, count] of [
  ['when a node leaves its cluster', 2],
  ['when a lone node stops', 1],
] as const) {
  test(`${title}, it answers a publish that has begun to arrive, and then closes the connection`, async (t) => {
    const node = count === 1 ? await startNode(t) : (await startCluster(t, count))[1]!;
    const agent = new Agent({ keepAlive: true });
    t.teardown(() => agent.destroy());
    const requestsBefore = node.stats.httpRequests;
    const publish = beginPublish(node, agent);
    await until(() => node.stats.httpRequests > requestsBefore, 'the request to arrive');
    const states: string[] = [];
    node.on('state', (state) => states.push(state));
    const closed = node.close();
    // in a cluster, the rest of the publish arrives only after the node has handed over everything
    if (count > 1) await until(() => states.includes('left'), 'the node to leave');
    publish.finish();
    const answer = await publish.answer;
    t.is(answer.statusCode, 200);
    t.is(answer.headers.connection, 'close');
    await closed;
  });
}

test('a node that stops answers all publishes that a client has pipelined, and then closes the connection', async (t) => {
  const lastAnswers = new LastAnswers();
  const responses: ServerResponse[] = [];
  const server = createServer((call, response) => {
    responses.push(response);
    lastAnswers.onRequest(call, response);
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  let received = '';
  socket.on('data', (bytes) => {
    received += bytes;
  });
  const publish = 'POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n';
  socket.write(publish.repeat(2));
  await until(() => responses.length === 2);
  lastAnswers.closeAfterAnswers();
  socket.write(publish);
  await until(() => responses.length === 3);
  for (const [i, response] of responses.entries()) response.end(`answer ${i}`);
  await once(socket, 'close');
  t.deepEqual(received.match(/answer \d/g), ['answer 0', 'answer 1', 'answer 2']);
});

test('a node forgets the unanswered publishes of a closed connection, even if the client had pipelined them', async (t) => {
  const lastAnswers = new LastAnswers();
  let requests = 0;
  const server = createServer((call, response) => {
    requests++;
    lastAnswers.onRequest(call, response);
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  socket.write('POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n'.repeat(10));
  await until(() => requests === 10);
  t.true(lastAnswers.hasUnanswered);
  socket.destroy();
  await t.notThrowsAsync(until(() => !lastAnswers.hasUnanswered, 'the node to forget them'));
});

test('a request that a stopping node cannot finish in time gets an error that allows a retry', async (t) => {
  const lastAnswers = new LastAnswers();
  let requests = 0;
  const server = createServer((call, response) => {
    requests++;
    lastAnswers.onRequest(call, response);
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  const target = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
  const answers = [post(target, '/v1/publish', {}), call(target, '/v1/history/room'), call(target, '/v1/poll')];
  await until(() => requests === 3);
  await lastAnswers.allSent(20);
  t.deepEqual(
    (await Promise.all(answers)).map(({ body: { error } }) => `${error.code} ${error.retry}`),
    ['timeout true', 'draining true', 'draining true'],
  );
});

test('connections that wait in the backlog of the port when a node stops are served, not reset', async (t) => {
  const node = await startNode(t);
  const answers = Array.from({ length: 50 }, () => {
    const socket = connect(Number(new URL(node.url).port), '127.0.0.1');
    socket.write('GET /v1/history/room HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n');
    return text(socket);
  });
  await node.close();
  t.deepEqual(
    (await Promise.all(answers)).map((answer) => answer.split('\r\n')[0]),
    Array(50).fill('HTTP/1.1 200 OK'),
  );
});

test("the app's own calls are settled when its node stops at once", async (t) => {
  const [node] = await startCluster(t, 2);
  const channels = Array.from({ length: 20 }, (_, i) => `room:${i}`);
  const callAll = () => channels.flatMap((name) => [node!.publish(name, 1), node!.history(name), node!.presence(name)]);
  const before = Promise.allSettled(callAll());
  const closed = node!.close({ drain: false });
  const during = Promise.allSettled([...callAll(), node!.disconnect('bob')]);
  await closed;
  const results = (await within(Promise.all([before, during]), 'all calls to be settled')).flat();
  const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as HalodError] : []));
  t.true(errors.length > 0 && errors.every(({ retry }) => retry));
});

test('when halod drain ends, a new node can take the port and the directory', async (t) => {
  const data = await mkdtemp(join(tmpdir(), 'halod-drain-'));
  const port = await freePort();
  const node = await startNode(t, { data, port, insecure: true });
  t.teardown(() => rm(data, { recursive: true, force: true }));
  // this node is slow to stop, long after its port has closed
  node.endDrainAfter(pause(300));
  const answer = await fetch(`${node.url}/v1/drain`, { method: 'POST', headers: { 'halod-wait': '1' } });
  t.deepEqual(await answer.json(), { draining: true, id: node.id });
  const next = await startNode(t, { data, port, insecure: true });
  t.is(next.id, node.id);
  await next.close();
});
