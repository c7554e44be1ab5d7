/**
 * The server for all Socket.IO entries of the comparison. Arguments: its port, the adapter, and the port of Redis or, for halod's
 * adapters, of the first server, which is the seed node. Without the last argument it uses Socket.IO's in-memory adapter.
 */
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { createAdapter } from '../../../lib/adapters/socket.io/index.js';
import { createNode } from '../../../lib/index.js';
import { HALOD_KEY, recovers, type SocketAdapter } from '../socketio.js';

// The types cover only what is used here. The packages in bench/peers are installed on request, so the build cannot use theirs.
interface ServerSocket {
  readonly handshake: { readonly query: Readonly<Record<string, string | undefined>> };
  join(room: string): void;
  on(event: string, listener: (...args: never[]) => void): void;
}

interface SocketServer {
  on(event: 'connection', listener: (socket: ServerSocket) => void): void;
  to(room: string): { emit(event: string, data: unknown): void };
}

type RedisClass = new (options: {
  port: number;
  host: string;
  enableAutoPipelining: boolean;
}) => { duplicate(): unknown };

const [port, adapterName, redisOrSeedPort = ''] = process.argv.slice(2) as [string, SocketAdapter, string?];
const requirePeer = createRequire(`${process.cwd()}/bench/peers/package.json`);
const { Server } = requirePeer('socket.io') as { Server: new (http: unknown, options: unknown) => SocketServer };

const http = createServer();

async function adapter(): Promise<unknown> {
  if (adapterName === 'halod' || adapterName === 'halod-recovery') {
    const seeds = redisOrSeedPort === port ? [] : [`127.0.0.1:${redisOrSeedPort}`];
    return createAdapter(await createNode({ server: http, seeds, apiKey: HALOD_KEY }));
  }
  const { Redis } = requirePeer('ioredis') as { Redis: RedisClass };
  const redis = new Redis({
    port: Number(redisOrSeedPort),
    host: '127.0.0.1',
    enableAutoPipelining: adapterName === 'streams',
  });
  if (adapterName === 'streams')
    return requirePeer('@socket.io/redis-streams-adapter').createAdapter(redis, {
      maxLen: 100_000,
      readCount: 1_000,
      onlyPlaintext: true,
    });
  if (adapterName === 'classic') return requirePeer('@socket.io/redis-adapter').createAdapter(redis, redis.duplicate());
  const options = { subscriptionMode: 'dynamic-private' };
  return requirePeer('@socket.io/redis-adapter').createShardedAdapter(redis, redis.duplicate(), options);
}

const recovery = { connectionStateRecovery: { maxDisconnectionDuration: 120_000, skipMiddlewares: true } };
const io = new Server(http, {
  transports: ['websocket'],
  serveClient: false,
  ...(redisOrSeedPort === '' ? {} : { adapter: await adapter() }),
  ...(recovers(adapterName) ? recovery : {}),
});

io.on('connection', (socket) => {
  const { room, publisher } = socket.handshake.query;
  if (room !== undefined) socket.join(room);
  if (publisher === undefined) return;
  socket.on('pub', (messages: [room: string, data: unknown][], acknowledge?: () => void) => {
    for (const [target, data] of messages) io.to(target).emit('m', data);
    acknowledge?.();
  });
});
http.listen({ port: Number(port), host: '127.0.0.1', backlog: 4_096 });
