/** A further port of a node, which the workers of `node:cluster` can share. */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { LIMITS } from '../../../base/limits.js';
import { bindAddress } from '../../process/net/listen-url.js';

interface PortUser {
  readonly state: string;
  acceptSocket(socket: Socket): void;
  once(event: 'closed', listener: () => void): unknown;
}

/** Serves the connections to this port until the node is closed. Rejects if the port is taken. */
export async function sharePort(node: PortUser, host: string, port: number): Promise<void> {
  const server = createServer({ noDelay: true }, (socket) => node.acceptSocket(socket));
  await once(server.listen({ port, host: bindAddress(host), backlog: LIMITS.listenBacklog }), 'listening');
  if (node.state === 'left') server.close();
  else node.once('closed', () => server.close());
}
