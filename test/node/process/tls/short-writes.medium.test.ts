/** A TLS socket keeps a buffer as large as its largest write, so a node passes long writes on in pieces. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { get } from 'node:https';
import { type AddressInfo, Socket } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { connect, createServer, type TLSSocket } from 'node:tls';
import type { ExecutionContext } from 'ava';
import { WebSocket } from 'ws';
import { keepTlsWritesShort, PIECE_BYTES } from '../../../../lib/node/process/tls/short-writes.js';
import { testWithOpenssl } from '../../../needs.js';
import { SeededRandom } from '../../../sim/world-random.js';
import { startNode, until } from '../../running.js';
import { Authority } from './certificates.js';

/** Returns a function that gives the length of the longest write so far, among the sockets of this server's port. */
function watchWrites(t: ExecutionContext, port: number): () => number {
  let longest = 0;
  const { _write, _writev } = Socket.prototype;
  const note = (socket: Socket, length: number): void => {
    if (socket.localPort === port) longest = Math.max(longest, length);
  };
  Socket.prototype._write = function (chunk, encoding, done) {
    note(this, chunk.length);
    _write.call(this, chunk, encoding, done);
  };
  Socket.prototype._writev = function (chunks, done) {
    note(this, Buffer.concat(chunks.map(({ chunk }) => Buffer.from(chunk))).length);
    _writev!.call(this, chunks, done);
  };
  t.teardown(() => void Object.assign(Socket.prototype, { _write, _writev }));
  return () => longest;
}

async function connectedPair(t: ExecutionContext) {
  const authority = await Authority.make(t);
  const { tlsCert, tlsKey } = await authority.issue('node');
  const server = createServer({ cert: await readFile(tlsCert), key: await readFile(tlsKey) }).listen(0, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client = connect({ port, host: '127.0.0.1', ca: await authority.readCertificate() });
  const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
  keepTlsWritesShort(socket);
  return { client, socket };
}

testWithOpenssl('writes of any length and encoding arrive whole and in order, before the end', async (t) => {
  const { client, socket } = await connectedPair(t);
  const received = buffer(client);
  const random = new SeededRandom(1);
  const sent: Buffer[] = [];
  for (let i = 0; i < 200; i++) {
    const length = random.pick([0, 1, 5_000, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1, 2 * PIECE_BYTES, 100_000]);
    const data = `${i}ü`.repeat(length).slice(0, length);
    const encoding = random.pick(['utf8', 'latin1'] as const);
    sent.push(Buffer.from(data, encoding));
    const written = new Promise((resolve) => socket.write(random.chance(0.5) ? data : sent.at(-1)!, encoding, resolve));
    if (random.chance(0.3)) await written;
  }
  socket.end();
  t.true((await received).equals(Buffer.concat(sent)));
});

testWithOpenssl('a long write counts as waiting until it is done, and ends if the socket is destroyed', async (t) => {
  const { client, socket } = await connectedPair(t);
  t.teardown(() => void client.destroy());
  const written = new Promise((resolve) => socket.write(Buffer.alloc(2 ** 25), resolve));
  await once(client, 'readable');
  t.is(socket.writableLength, 2 ** 25);
  socket.destroy();
  await written;
});

testWithOpenssl('a node writes a long history in pieces, over a WebSocket and over HTTPS', async (t) => {
  const authority = await Authority.make(t);
  const node = await startNode(t, await authority.issue('node'));
  const ca = await authority.readCertificate();
  const longestWrite = watchWrites(t, Number(new URL(node.url).port));
  for (let i = 0; i < 5; i++) await node.publish('room', `${'x'.repeat(50_000)} end of ${i}`);

  const reader = new WebSocket(`${node.url.replace('https', 'wss')}/v1/ws?channel=room&after=start`, { ca });
  t.teardown(() => reader.terminate());
  let frames = '';
  reader.on('message', (data) => {
    frames += data;
  });
  await until(() => frames.includes('end of 4'));
  const [response] = await once(get(`${node.url}/v1/history?channel=room`, { ca, agent: false }), 'response');
  t.true((await text(response)).includes('end of 4'));

  t.is(longestWrite(), PIECE_BYTES);
});
