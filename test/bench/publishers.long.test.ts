/** The publishers of the load generator that use HTTP, against a fake server. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import test from 'ava';
import { paddedPayload } from '../../bench/harness/payload.js';
import { PipelinedHttp, post } from '../../bench/peers/wires/pipelined-http.js';
import { WIRES } from '../../bench/peers/wires/registry.js';
import type { Endpoint, PublisherLink } from '../../bench/peers/wires/wire.js';

const payload = paddedPayload(128);

/** Records what the publisher of a system reports to the load generator. */
function linkOf(channels: number) {
  const calls = { acked: [] as number[], refused: [] as string[], faults: [] as string[] };
  let wake = () => {};
  const link: PublisherLink = {
    kind: 'own',
    channels: Array.from({ length: channels }, (_, channel) => `u${channel}`),
    wantsAcks: true,
    ready: () => {},
    acked(id) {
      calls.acked.push(id);
      wake();
    },
    flushAcked: () => {},
    refused(id, why) {
      calls.refused.push(`${id} ${why}`);
      wake();
    },
    reportProblem: (why) => calls.faults.push(why),
  };
  /** Resolves when `count` messages are acknowledged or refused. */
  const settled = async (count: number) => {
    while (calls.acked.length + calls.refused.length < count)
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
  };
  return { link, calls, settled };
}

/** Responds to each request with what `answer` returns for its body: a whole HTTP response. */
async function httpServer(
  answer: (body: string) => string,
): Promise<{ server: Server; endpoint: Endpoint; close(): void }> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    let text = '';
    socket.on('error', () => {});
    socket.setEncoding('latin1').on('data', (data: string) => {
      text += data;
      for (;;) {
        const headEnd = text.indexOf('\r\n\r\n');
        if (headEnd < 0) return;
        const start = headEnd + 4;
        const end = start + Number(/content-length: (\d+)/i.exec(text.slice(0, start))?.[1] ?? 0);
        if (text.length < end) return;
        socket.write(answer(text.slice(start, end)));
        text = text.slice(end);
      }
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const close = () => {
    for (const socket of sockets) socket.destroy();
    server.close();
  };
  return { server, close, endpoint: { host: '127.0.0.1', port: (server.address() as AddressInfo).port } };
}

interface Batch {
  readonly parallel: boolean;
  readonly commands: readonly { readonly publish: { readonly channel: string } }[];
}

/** A connection. `answers` pipelines one request per body, and returns the responses. */
function httpOf(endpoint: Endpoint) {
  const faults: string[] = [];
  let received: string[] = [];
  let wake = () => {};
  const onAnswer = (request: string, status: number, body: string) => {
    received.push(`${request} ${status} ${body}`);
    wake();
  };
  const http = new PipelinedHttp<string>(endpoint, onAnswer, (why) => faults.push(why));
  const answers = async (bodies: readonly string[]) => {
    received = [];
    for (const body of bodies) http.write(post('/', body) + body, [body]);
    while (received.length < bodies.length)
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    return received;
  };
  return { answers, faults };
}

const ok = (body: string) => `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

test('a Centrifugo batch with parallel commands has at most one message per channel', async (t) => {
  const batches: Batch[] = [];
  const { close, endpoint } = await httpServer((body) => {
    const batch = JSON.parse(body) as Batch;
    batches.push(batch);
    return ok(JSON.stringify({ replies: batch.commands.map(() => ({ publish: {} })) }));
  });
  const { link, calls, settled } = linkOf(4);
  // commands run in parallel only in a cluster: with several endpoints
  const wire = WIRES.centrifugo.publisher(link, [endpoint, endpoint, endpoint]);
  for (const [id, channel] of [0, 2, 0, 1, 0].entries()) wire.add(id, channel, payload);
  wire.flush();
  await settled(5);
  t.deepEqual(calls.acked.sort(), [0, 1, 2, 3, 4]);
  t.true(batches.every((batch) => batch.parallel));
  // of the two connections, u1 has one to itself, so its batch may arrive at any time
  const channels = batches.map((batch) => batch.commands.map((command) => command.publish.channel).join());
  t.deepEqual(
    channels.filter((names) => names !== 'u1'),
    ['u0,u2', 'u0', 'u0'],
  );
  t.deepEqual(calls.faults, []);
  close();
});

test('if Centrifugo refuses one message of a batch, the others still count as acknowledged', async (t) => {
  const { close, endpoint } = await httpServer(() =>
    ok('{"replies":[{"publish":{}},{"error":{"code":102,"message":"unknown channel"}}]}'),
  );
  const { link, calls, settled } = linkOf(9);
  const wire = WIRES.centrifugo.publisher(link, [endpoint]);
  // channels 0 and 8 use the same one of 8 connections, and so the same batch
  wire.add(0, 0, payload);
  wire.add(1, 8, payload);
  wire.flush();
  await settled(2);
  t.deepEqual(calls.acked, [0]);
  t.deepEqual(calls.refused, ['1 102 unknown channel']);
  close();
});

test('pipelined answers are read in order, whole or in chunks', async (t) => {
  const { close, endpoint } = await httpServer((body) =>
    body === 'a'
      ? 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n4\r\n two\r\n0\r\n\r\n'
      : 'HTTP/1.1 503 No\r\nContent-Length: 2\r\n\r\nno',
  );
  const { answers, faults } = httpOf(endpoint);
  t.deepEqual(await answers(['a', 'b', 'a']), ['a 200 one two', 'b 503 no', 'a 200 one two']);
  t.deepEqual(faults, []);
  close();
});

test('a connection that the server closed after an answer is reopened by the next request', async (t) => {
  const { server, close, endpoint } = await httpServer(ok);
  const { answers, faults } = httpOf(endpoint);
  const connected = once(server, 'connection') as Promise<[Socket]>;
  t.deepEqual(await answers(['a']), ['a 200 a']);
  const [socket] = await connected;
  socket.end();
  await once(socket, 'close');
  await new Promise((resolve) => setImmediate(resolve)); // the client may notice the close a turn later
  t.deepEqual(await answers(['b']), ['b 200 b']);
  t.deepEqual(faults, []);
  close();
});
