/**
 * crossws on three servers without Redis: what a client sends to one server reaches the clients of the others.
 * Run it with `npm run build && node dist/examples/adapters/crossws.js`.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { defineHooks } from 'crossws';
import createWebSockets from 'crossws/adapters/node';
import { WebSocket } from 'ws';
import { createSync } from '../../lib/adapters/crossws/index.js';
import { startThreeNodes } from './three-nodes.js';

const hooks = defineHooks({
  open: (peer) => peer.subscribe('kitchen'),
  message: (peer, message) => void peer.publish('kitchen', message.text()),
});

const nodes = await startThreeNodes();
const clients: WebSocket[] = [];
const servers = [];

for (const [index, node] of nodes.entries()) {
  const sockets = createWebSockets({ hooks, sync: createSync(node, { channel: 'my-app' }) });
  const http = createServer().on('upgrade', sockets.handleUpgrade).listen(0, '127.0.0.1');
  await once(http, 'listening');
  servers.push(http);
  const client = new WebSocket(`ws://127.0.0.1:${(http.address() as AddressInfo).port}/`);
  client.on('message', (text) => console.log(`client of server ${index + 1} reads ${text}`));
  await once(client, 'open');
  clients.push(client);
}

const received = Promise.all(clients.slice(1).map((client) => once(client, 'message')));
// crossws accepts clients before it has subscribed at its node, so repeat the message until the other servers have it
const sending = setInterval(() => clients[0]!.send('dinner!'), 500);
clients[0]!.send('dinner!');
await received;
clearInterval(sending);

for (const client of clients) client.terminate();
for (const http of servers) http.close();
await Promise.all(nodes.map((node) => node.close()));
