/** Bodies and frames that arrive in many small pieces, or never completely. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import type { Node } from '../../../../lib/index.js';
import { joinSmallChunks } from '../../../../lib/node/entrances/http/small-chunks.js';
import { post, startNode, TestSocket, until, within } from '../../running.js';

function startPost(t: ExecutionContext, node: Node, path: string, bytes: number): Socket {
  const { port, host } = new URL(node.url);
  const socket = connect(Number(port), '127.0.0.1').setNoDelay();
  t.teardown(() => socket.destroy());
  socket.on('error', () => undefined);
  socket.write(`POST ${path} HTTP/1.1\r\nHost: ${host}\r\nContent-Length: ${bytes}\r\n\r\n`);
  return socket;
}

for (const sizes of [[1], [1, 1_023, 1_023, 7], [3, 5_000, 1, 1]]) {
  test(`chunks of ${sizes.join(', ')} bytes are passed on in order, and in few objects`, (t) => {
    const body = Buffer.from(Array.from({ length: 50_000 }, (_, n) => n % 251));
    const stream = new Readable({ objectMode: true, read: () => undefined });
    joinSmallChunks(stream);
    for (let [at, n] = [0, 0]; at < body.length; at += sizes[n++ % sizes.length]!)
      stream.push(body.subarray(at, at + sizes[n % sizes.length]!));
    stream.push(null);
    t.true(stream.readableLength <= 60);
    t.true(Buffer.concat(Array.from({ length: stream.readableLength }, () => stream.read())).equals(body));
  });
}

test('a publish that arrives byte by byte is stored', async (t) => {
  const node = await startNode(t);
  const data = 'é'.repeat(700);
  const body = Buffer.from(JSON.stringify({ channel: 'room', data }));
  const socket = startPost(t, node, '/v1/publish', body.length);
  const answer = once(socket, 'data');
  for (const byte of body) {
    socket.write(Buffer.of(byte));
    await nextTurn();
  }
  t.regex(String(await within(answer, 'the answer')), /^HTTP\/1.1 200/);
  t.is((await node.history('room')).messages[0]!.data, data);
});

test('small bodies that stay incomplete count towards the memory for clients', async (t) => {
  const node = await startNode(t, { clientMemory: 8 * 1024 * 1024 });
  const sockets = Array.from({ length: 150 }, () => startPost(t, node, '/v1/poll', 65_000).resume());
  await until(() => sockets.filter(({ closed }) => closed).length > 20, 'the node to close connections');
  t.is((await post(node, '/v1/publish', { channel: 'room', data: 1 })).status, 200);
});

const UNFINISHED: Record<string, (socket: Socket) => Promise<void> | void> = {
  'large frames': (socket) => void socket.write(Buffer.concat([frameHead(1_000_000), Buffer.alloc(990_000)])),
  async 'frames that arrive byte by byte'(socket) {
    socket.write(frameHead(1_000_000));
    for (let n = 0; n < 3_500 && socket.writable; n++) {
      socket.write(' ');
      await nextTurn();
    }
  },
};

/** The head of a text frame, with a mask of zeros. */
function frameHead(bytes: number): Buffer {
  const head = Buffer.from([0x81, 0xff, ...Array(12).fill(0)]);
  head.writeUInt32BE(bytes, 6);
  return head;
}

for (const [name, send] of Object.entries(UNFINISHED)) {
  test(`unfinished ${name} count towards the memory for clients before the next ping`, async (t) => {
    const node = await startNode(t, { clientMemory: 8 * 1024 * 1024 });
    const clients = Array.from({ length: 12 }, () => new TestSocket(t, `${node.url}/v1/ws`));
    const upgrades = await Promise.all(clients.map(({ ws }) => once(ws, 'upgrade')));
    for (const client of clients) await client.opened();
    for (const client of clients) client.send({ type: 'connect' });
    for (const client of clients) await client.waitFor('connected');
    await Promise.all(upgrades.map(([response]) => send(response.socket)));
    await until(() => node.stats.closedSlow > 0, 'the node to close a connection');
    t.true(node.stats.closedSlow < clients.length);
  });
}
