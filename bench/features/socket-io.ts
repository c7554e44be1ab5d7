/** One Socket.IO app, with each of the adapters that rows compare. */
import type { Server as HttpServer } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { Server, type ServerOptions } from 'socket.io';
import { io as connect, type Socket } from 'socket.io-client';
import { inTurn, newChannels, stamped, times } from '../harness/load.js';
import { requirePeer } from '../peers/system.js';
import type { Contender, Trial } from './row.js';
import { type AppCluster, forUsers, WARM_UP_MESSAGES, withRedis } from './systems.js';
import { task } from './tasks.js';

export const SOCKET_IO = 'Socket.IO + Redis';

export interface SocketIoApp {
  readonly io: Server;
  /** Resolves once the other servers can have the event, if the adapter can tell. */
  emit(rooms: string | string[], data: unknown): unknown;
}

export function socketIoApp(
  server: HttpServer,
  options: Partial<ServerOptions>,
  sent = (): unknown => null,
): SocketIoApp {
  const io = new Server(server, options);
  const emit = (rooms: string | string[], data: unknown) => {
    io.to(rooms).emit('message', data);
    return sent();
  };
  io.on('connection', async (socket) => {
    socket.on('say', async (room: string, data: unknown, acknowledge: () => void) => {
      await emit(room, data);
      acknowledge();
    });
    socket.on('move', async (from: string, to: string, acknowledge: (isIn: boolean) => void) => {
      await socket.leave(from);
      await socket.join(to);
      acknowledge(socket.rooms.has(to) && !socket.rooms.has(from));
    });
    await socket.join(socket.handshake.auth['rooms']);
    socket.emit('joined');
  });
  return { io, emit };
}

/** Emits to each of the rooms in turn. */
export const emitInApp = task(
  async ({ emit }: SocketIoApp, rooms: readonly string[], count: number, parallel: number) => {
    await times(count, parallel, (i) => emit(rooms[i % rooms.length]!, stamped()));
  },
);

const withRedisAdapter = withRedis(['ioredis', '@socket.io/redis-adapter'], async (address, server) => {
  const { Redis } = requirePeer('ioredis');
  const [sender, receiver] = [new Redis(address), new Redis(address)];
  // `emit` returns no promise, so the app waits for the adapter's command instead
  let sent: unknown;
  const publish = sender.publish.bind(sender);
  sender.publish = (...args: unknown[]) => (sent = publish(...args));
  const adapter = requirePeer('@socket.io/redis-adapter').createAdapter(sender, receiver);
  const app = socketIoApp(server, { adapter }, () => sent);
  await receiver.ping();
  return app;
});

export async function socketIoWithRedis() {
  const cluster = await withRedisAdapter();
  await Promise.all(cluster.apps.map((app) => emitInApp(app, newChannels(), WARM_UP_MESSAGES, 20)));
  return cluster;
}

/** A page in these rooms, which closes with the trial. By default, it passes its messages to the trial's inbox. */
export async function socketAt(
  trial: Trial,
  url: string,
  rooms: readonly string[],
  { transport = 'websocket', onMessage = trial.inbox.receive } = {},
): Promise<Socket> {
  const socket = connect(url, { transports: [transport], auth: { rooms }, forceNew: true });
  trial.defer(() => socket.close());
  socket.on('message', onMessage);
  await new Promise((resolve, reject) => socket.once('joined', resolve).once('connect_error', reject));
  return socket;
}

export const MESSAGES_OF_A_STEP = 10;

/** Each server in turn emits to one room, which has as many sockets as the trial's size. */
export function broadcast(start: () => Promise<AppCluster<SocketIoApp>>, transport = 'websocket'): Contender {
  return async (trial) => {
    const [{ apps }, rooms, units] = [await trial.use(start), newChannels(1), MESSAGES_OF_A_STEP * trial.size];
    await forUsers(trial.size, (server) => socketAt(trial, apps[server].url, rooms, { transport }));
    // an adapter does not report when the other servers know of a join
    await pause(100);
    const next = inTurn(apps);
    return { units, step: () => trial.inbox.until(units, emitInApp(next(), rooms, MESSAGES_OF_A_STEP, 1)) };
  };
}
