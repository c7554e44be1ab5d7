/** crossws servers, each with a halod node in its process. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { defineHooks } from 'crossws';
import createWebSockets from 'crossws/adapters/node';
import { WebSocket } from 'ws';
import { createSync } from '../../lib/adapters/crossws/index.js';
import type { Node } from '../../lib/index.js';
import { startCluster, startNode, until } from '../node/running.js';
import { startWithLateNode } from './late-node.js';

interface Client {
  readonly socket: WebSocket;
  readonly got: (string | Buffer)[];
}

/** Starts a crossws server for the node, and connects a client. All clients, which crossws calls peers, are in one chat. */
async function startWithClient(t: ExecutionContext, node: Node): Promise<Client> {
  const hooks = defineHooks({
    open: (peer) => peer.subscribe('chat'),
    // JSON is passed on as text, and anything else as bytes
    message: (peer, message) =>
      void peer.publish('chat', message.text().startsWith('{') ? message.text() : message.uint8Array()),
  });
  const sockets = createWebSockets({ hooks, sync: createSync(node, { channel: 'chats' }) });
  const server = createServer().on('upgrade', sockets.handleUpgrade).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  const got: (string | Buffer)[] = [];
  socket.on('message', (data: Buffer, isBinary) => got.push(isBinary ? data : data.toString()));
  t.teardown(() => {
    socket.terminate();
    void sockets.close();
    server.close();
  });
  await once(socket, 'open');
  return { socket, got };
}

test('text and large binary data from one peer reach the peers at all other servers', async (t) => {
  const nodes = await startCluster(t, 3, { slots: 64 });
  const clients = await Promise.all(nodes.map((node) => startWithClient(t, node)));
  const [first, second, third] = clients as [Client, Client, Client];
  const greeting = JSON.stringify({ text: 'hello' });
  first.socket.send(greeting);
  await until(() => second.got.length === 1 && third.got.length === 1, 'the greeting');
  const large = Buffer.alloc(200_000, 'xyz');
  second.socket.send(large);
  await until(() => first.got.length === 1 && third.got.length === 2, 'the bytes');
  t.deepEqual(first.got, [large]);
  t.deepEqual(second.got, [greeting]);
  t.deepEqual(third.got, [greeting, large]);
});

test('a peer gets what is published while its node still joins', async (t) => {
  const { first, late, join } = await startWithLateNode(t);
  const { got } = await startWithClient(t, late);
  await createSync(first, { channel: 'chats' })({ id: 'sender' }).publish({
    namespace: '/',
    topic: 'chat',
    data: 'hi',
  });
  join();
  await until(() => got.length > 0, 'the message');
  t.deepEqual(got, ['hi']);
});

test('a topic arrives at other servers unchanged, or is refused', async (t) => {
  const createDriver = createSync(await startNode(t));
  const [sender, receiver] = ['a', 'b'].map((id) => createDriver({ id }));
  const got: string[] = [];
  await receiver!.subscribe(({ topic }) => got.push(topic));
  const publish = async (topic: string): Promise<void> => sender!.publish({ namespace: '', topic, data: 'hi' });
  await t.throwsAsync(publish('cut \ud83d'), { code: 'bad-request' });
  const topics = ['', '__proto__', 'a\u0000\nb', '😀'.repeat(20_000)];
  for (const topic of topics) await publish(topic);
  await until(() => got.length === topics.length, 'all messages');
  t.deepEqual(got, topics);
});
