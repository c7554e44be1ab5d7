/** The server of `socketio-streams`. Its arguments are its own port and that of Redis. Without Redis, it uses the in-memory adapter. */
import { createServer } from 'node:http';
import { createRequire } from 'node:module';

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

type RedisClass = new (options: { port: number; host: string; enableAutoPipelining: boolean }) => unknown;

const [port, redisPort = ''] = process.argv.slice(2);
const requirePeer = createRequire(`${process.cwd()}/bench/peers/package.json`);
const { Server } = requirePeer('socket.io') as { Server: new (http: unknown, options: unknown) => SocketServer };

const http = createServer();

function adapter(): unknown {
  const { Redis } = requirePeer('ioredis') as { Redis: RedisClass };
  const redis = new Redis({ port: Number(redisPort), host: '127.0.0.1', enableAutoPipelining: true });
  const options = { maxLen: 100_000, readCount: 1_000, onlyPlaintext: true };
  return requirePeer('@socket.io/redis-streams-adapter').createAdapter(redis, options);
}

const io = new Server(http, {
  transports: ['websocket'],
  serveClient: false,
  ...(redisPort === '' ? {} : { adapter: adapter() }),
  connectionStateRecovery: { maxDisconnectionDuration: 120_000, skipMiddlewares: true },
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
