/** How much memory a node uses for a WebSocket message that is not complete yet. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { WebSocket, WebSocketServer } from 'ws';
import { unreadInputBytes } from '../../../../lib/node/process/net/ws-internals.js';

test('an incomplete message counts as memory of its client only until the connection ends', async (t) => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  t.teardown(() => server.close());
  await once(server, 'listening');
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const [accepted] = (await once(server, 'connection')) as [WebSocket];
  await once(client, 'open');
  client.send('abc', { fin: false });
  // once the ping has arrived, `abc` has too
  client.ping();
  await once(accepted, 'ping');
  t.is(unreadInputBytes(accepted), 3);
  client.terminate();
  await once(accepted, 'close');
  t.is(unreadInputBytes(accepted), 0);
});
