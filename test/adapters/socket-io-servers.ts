/** Starts Socket.IO servers with the adapter, and connects clients to them. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { ExecutionContext } from 'ava';
import { type Namespace, Server, type ServerOptions } from 'socket.io';
import { io as connect, type Socket } from 'socket.io-client';
import { privateName } from '../../lib/adapters/private-name.js';
import { createAdapter } from '../../lib/adapters/socket.io/index.js';
import type { GivenOptions, Node } from '../../lib/index.js';
import { startCluster, until, within } from '../node/running.js';

interface Running {
  readonly nodes: readonly Node[];
  readonly servers: readonly Server[];
  readonly urls: readonly string[];
}

/** Starts a server whose new clients join the room `room`. */
export async function serve(
  t: ExecutionContext,
  node: Node,
  options: Partial<ServerOptions> = {},
): Promise<{ io: Server; url: string }> {
  const http = createServer().listen(0, '127.0.0.1');
  await once(http, 'listening');
  const io = new Server(http, { adapter: createAdapter(node), ...options });
  io.on('connection', (socket) => void (socket.recovered || socket.join('room')));
  t.teardown(() => io.close());
  return { io, url: `http://127.0.0.1:${(http.address() as AddressInfo).port}` };
}

/** Resolves once the namespace counts this many servers. */
export async function untilCounts(namespace: Namespace, count: number): Promise<void> {
  let counted = 0;
  await until(() => {
    void namespace.adapter.serverCount().then((servers) => {
      counted = servers;
    });
    return counted === count;
  }, `${count} servers`);
}

/** Starts three servers, one after the other. */
export async function start(
  t: ExecutionContext,
  options: Partial<ServerOptions> = {},
  nodeOptions?: GivenOptions,
  prepare: (node: Node) => void = () => undefined,
): Promise<Running> {
  const nodes = await startCluster(t, 3, nodeOptions);
  const servers: Server[] = [];
  const urls: string[] = [];
  for (const node of nodes) {
    prepare(node);
    const { io, url } = await serve(t, node, options);
    servers.push(io);
    urls.push(url);
  }
  return { nodes, servers, urls };
}

export async function client(t: ExecutionContext, url: string, got: unknown[]): Promise<Socket> {
  const socket = connect(url, { transports: ['websocket'], forceNew: true, reconnection: false });
  t.teardown(() => socket.disconnect());
  socket.on('said', (value) => got.push(value));
  await once(socket as unknown as NodeJS.EventEmitter, 'connect');
  return socket;
}

/** Resolves once the cluster has stored the client's session, which its server saves in the background. */
export async function untilSaved(node: Node, socket: Socket): Promise<void> {
  const { _pid } = socket as unknown as Record<'_pid', string>;
  const saves = node.subscribe(privateName(`socket.io#session#${_pid}`), { after: 'start' });
  await within(once(saves, 'message'), 'the saved session');
  saves.close();
}

/** Connects a new client that continues the session of another one, as a client does by itself when it reconnects. */
export function resume(t: ExecutionContext, old: Socket, url: string, got: unknown[]): Socket {
  const resumed = connect(url, { transports: ['websocket'], forceNew: true, reconnection: false, autoConnect: false });
  t.teardown(() => resumed.disconnect());
  const { _pid, _lastOffset } = old as unknown as Record<'_pid' | '_lastOffset', string>;
  Object.assign(resumed, { _pid, _lastOffset });
  resumed.on('said', (value) => got.push(value));
  return resumed.connect();
}

export const RECOVERY = { connectionStateRecovery: {} };

/** The adapter sends events in another way with state recovery. */
export const MODES = [
  ['without state recovery', {}],
  ['with state recovery', RECOVERY],
] as const;
