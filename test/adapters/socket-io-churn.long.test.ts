/** Clients of Socket.IO connect through a load balancer, while servers join, leave and die behind it. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket as Connection } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { Server } from 'socket.io';
import { io as connect } from 'socket.io-client';
import { createAdapter } from '../../lib/adapters/socket.io/index.js';
import type { Node } from '../../lib/index.js';
import { balance } from '../node/balancer.js';
import { startCluster, startNode, until } from '../node/running.js';

const CLIENTS = 12;
const EVENT_INTERVAL_MS = 3;

class TestServer {
  readonly node: Node;
  readonly io: Server;
  readonly #http = createServer();
  readonly #connections = new Set<Connection>();

  constructor(node: Node) {
    this.node = node;
    this.#http.on('connection', (connection) => this.#connections.add(connection));
    this.io = new Server(this.#http, { adapter: createAdapter(node), connectionStateRecovery: {} });
    this.io.on('connection', (socket) => socket.recovered || void socket.join('room'));
  }

  async listen(): Promise<number> {
    this.#http.listen(0, '127.0.0.1');
    await once(this.#http, 'listening');
    return (this.#http.address() as AddressInfo).port;
  }

  /** Stops the server as a deployment does. */
  async drain(): Promise<void> {
    await this.io.close();
    await this.node.close();
  }

  /** Looks like `kill -9` to clients and other servers. */
  async kill(): Promise<void> {
    this.#http.close();
    for (const connection of this.#connections) connection.destroy();
    await this.node.close({ drain: false });
  }
}

/** Starts a Socket.IO server on the node, and adds its port to `ports`, from which the load balancer chooses. */
async function serve(t: ExecutionContext, node: Node, ports: number[]): Promise<TestServer> {
  const server = new TestServer(node);
  ports.push(await server.listen());
  t.teardown(() => server.io.close());
  return server;
}

test('clients miss nothing while a fourth server joins, one is drained and one is killed', async (t) => {
  const nodes = await startCluster(t, 3);
  const ports: number[] = [];
  const [first, second, third] = await Promise.all(nodes.map((node) => serve(t, node, ports)));
  const { url } = await balance(t, ports);
  const got = Array.from({ length: CLIENTS }, (): number[] => []);
  let newSessions = 0;
  const connected = got.map((numbers) => {
    const socket = connect(url, { transports: ['websocket'], forceNew: true, reconnectionDelay: 20 });
    t.teardown(() => socket.disconnect());
    socket.on('connect', () => {
      if (!socket.recovered) newSessions++;
    });
    socket.on('count', (number: number) => numbers.push(number));
    return once(socket as unknown as NodeJS.EventEmitter, 'connect');
  });
  await Promise.all(connected);

  let emitted = 0;
  const counting = setInterval(() => third!.io.to('room').emit('count', ++emitted), EVENT_INTERVAL_MS);
  t.teardown(() => clearInterval(counting));
  const untilAllGot = (n: number) => until(() => got.every((numbers) => numbers.at(-1)! >= n), `event ${n}`);
  await untilAllGot(1);
  await serve(t, await startNode(t, { seeds: [nodes[0]!.url] }), ports);
  await untilAllGot(emitted + 1);
  await first!.drain();
  await untilAllGot(emitted + 1);
  await second!.kill();
  await untilAllGot(emitted + 1);
  clearInterval(counting);
  await untilAllGot(emitted);

  t.is(newSessions, CLIENTS, 'clients that reconnect resume their sessions');
  // each client got every event since its first one, once and in order
  for (const numbers of got) {
    const from = numbers[0]!;
    t.deepEqual(
      numbers,
      Array.from({ length: emitted - from + 1 }, (_, i) => from + i),
    );
  }
});
