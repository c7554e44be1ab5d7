/** A very simple load balancer: forwards connections to the ports in turn, and skips ports that refuse them. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';

export interface Balancer {
  readonly url: string;
  /** Everything that nodes have sent to clients. */
  readonly sent: string[];
  /** For each WebSocket, the port of the node that it went to; the oldest first. */
  readonly upgrades: number[];
}

export async function balance(t: ExecutionContext, ports: readonly number[]): Promise<Balancer> {
  const sent: string[] = [];
  const upgrades: number[] = [];
  const sockets = new Set<Socket>();
  let attempts = 0;
  const forward = (client: Socket, triesLeft: number): void => {
    const port = ports[attempts++ % ports.length]!;
    const node = connect(port, '127.0.0.1');
    sockets.add(node);
    let isConnected = false;
    node.once('connect', () => {
      isConnected = true;
      client.on('data', (data) => /^upgrade: websocket/im.test(data.toString('latin1')) && upgrades.push(port));
      client.pipe(node).pipe(client);
    });
    node.on('data', (data) => sent.push(data.toString('latin1')));
    node.on('error', () => undefined);
    node.on('close', () => (isConnected || triesLeft === 1 ? client.destroy() : forward(client, triesLeft - 1)));
  };
  const server = createServer((client) => {
    sockets.add(client.on('error', () => client.destroy()));
    forward(client, ports.length);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, sent, upgrades };
}
