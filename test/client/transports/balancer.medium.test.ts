/** Behind one address, some requests go to a node that hangs, while healthy nodes answer the rest. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { type AddressInfo, connect as connectTcp, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { HttpGroupLink } from '../../../lib/client/http-group-link.js';
import { connect, publisher } from '../../../lib/client/index.js';
import { hedged } from '../../../lib/client/transports/hedged.js';
import { WriterCalls } from '../../../lib/client/writer-calls.js';
import { python } from '../../examples/python.js';
import { testWithPython } from '../../needs.js';
import { startNode, until } from '../../node/running.js';

/** Starts a node behind a balancer that reports a failed node, and never answers the first request that matches `lost`. */
async function startBalancer(t: ExecutionContext, lost: RegExp) {
  const node = await startNode(t, { relay: true });
  const sockets: Socket[] = [];
  let held: Socket | undefined;
  const seen = { isHolding: false, isHedged: false };
  const holds = (url: string, socket: Socket): boolean => {
    if (!lost.test(url)) return false;
    if (held) seen.isHedged ||= held.readable;
    // after a stall, a worker's call may time out before it is hedged, so its retry is lost too
    if (!seen.isHedged && url.includes('/groups/')) held = undefined;
    seen.isHolding = true;
    held ??= socket.resume();
    return held === socket;
  };
  const server = createServer((incoming, response) => {
    const { url, method, headers, socket } = incoming;
    if (holds(url!, socket)) return;
    if (url!.includes('hello=node')) return void response.end('{"failed":"a"}');
    const forwarded = request(node.url + url, { method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
    );
    incoming.pipe(forwarded.on('error', () => response.destroy()));
  });
  server.on('upgrade', ({ url, headers, socket }) => {
    if (holds(url!, socket)) return;
    const upstream = connectTcp(Number(new URL(node.url).port), '127.0.0.1').on('error', () => {});
    sockets.push(upstream);
    upstream.write(
      [`GET ${url} HTTP/1.1`, ...Object.entries(headers).map((pair) => pair.join(': ')), '', ''].join('\r\n'),
    );
    socket.pipe(upstream).pipe(socket);
  });
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {}))).listen(0, '127.0.0.1');
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server, 'listening');
  return { node, seen, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

for (const [what, transport, lost] of [
  ['greeting', 'poll', /hello=node/],
  ['login', 'poll', /hello=user/],
  ['poll', 'poll', /wait=/],
  ['stream', 'sse', /moves=/],
  ['query', 'sse', /history/],
  ['publish', 'sse', /publish/],
] as const) {
  test(`a client gets past a lost ${what}`, async (t) => {
    const { url, seen } = await startBalancer(t, lost);
    // the deadline is shorter than the time after which any unanswered publish is sent again
    const client = connect(url, { transports: [transport], publishDeadlineMs: 12_000 });
    t.teardown(() => client.close());
    const received: unknown[] = [];
    client.subscribe('room').on('message', ({ data }) => received.push(data));
    await client.ready();
    await client.publish('room', 1);
    t.is((await client.history('room')).messages.length, 1);
    await until(() => received.length > 0);
    t.deepEqual(received, [1]);
    t.true(what === 'publish' ? seen.isHolding : seen.isHedged);
  });
}

for (const action of ['next', 'renew', 'ack']) {
  // serial, because a renewal times out after a second
  test.serial(`a worker repeats a lost call to ${action} before it times out`, async (t) => {
    const { node, url, seen } = await startBalancer(t, new RegExp(`/${action}$`));
    const link = new HttpGroupLink('g', [url], () => undefined, { 'content-type': 'application/json' });
    const settings = { channels: ['jobs'], whenFull: 'drop' as const };
    const retried = <T>(call: () => Promise<T>) => call().catch(call).catch(call);
    await retried(() => link.put(settings));
    await node.publish('jobs', 1);
    const fields = { id: 'a', limit: 1, concurrency: 1, lease: 60, wait: 0, channels: ['jobs'] };
    const { receipt, attempts } = await retried(() => link.next(fields, new AbortController().signal));
    await retried(() => link.renew({ receipt }));
    await retried(() => link.ack({ receipt }));
    t.deepEqual(attempts, [1]);
    t.true(seen.isHedged);
  });
}

test('a worker whose call times out does not blame only the node that it has called', async (t) => {
  const server = createServer(() => {}).listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const link = new HttpGroupLink('g', [url], () => undefined, {});
  await t.throwsAsync(link.ack({}), { code: 'unavailable', message: /^timeout at .*another that the group needs/ });
});

test('a publisher opens a second socket beside one that hangs', async (t) => {
  const { url, seen } = await startBalancer(t, /v1\/ws/);
  const app = publisher(url);
  t.teardown(() => app.close());
  await until(() => seen.isHedged);
  t.like(await app.publish('room', 1), { channel: 'room' });
});

test('a writer repeats a lost heartbeat', async (t) => {
  const { url, seen } = await startBalancer(t, /writer/);
  await Promise.allSettled([new WriterCalls({}).call('PUT', 'answer', [url])]);
  t.true(seen.isHedged);
});

for (const [what, lost, code] of [
  ['query', /history/, 'halod.history("room")'],
  ['stream', /subscribe/, 'take(1, halod.subscribe("room", after="start"))'],
] as const) {
  testWithPython(`the Python client repeats a lost ${what}`, async (t) => {
    const { node, url, seen } = await startBalancer(t, lost);
    await node.publish('room', 1);
    t.deepEqual(await python(t, [url], `say(data(${code}))`).ended(), [[1]]);
    t.true(seen.isHedged);
  });
}

test('a slow first attempt can still win, and at most four attempts are open', async (t) => {
  const attempts: { signal: AbortSignal; resolve(value: string): void }[] = [];
  const open = () => attempts.filter(({ signal }) => !signal.aborted).length;
  const result = hedged((signal) => new Promise<string>((resolve) => attempts.push({ signal, resolve })), {
    delayMs: 1,
  });
  await until(() => attempts.length > 5);
  t.is(open(), 4);
  attempts[0]!.resolve('first');
  t.is(await result, 'first');
  t.is(open(), 1);
});
