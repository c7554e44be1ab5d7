/** Socket.IO with its Redis adapters and with halod's. A single node uses the in-memory adapter, which is Socket.IO's default. */
import { freePort, startServer } from '../harness/servers.js';
import { until } from '../torture/harness/cluster.js';
import {
  type ComparedSystem,
  packageVersions,
  pauseForLinks,
  redisVersion,
  type StartedCluster,
  scriptCommand,
  startNodes,
} from './system.js';

export type SocketAdapter = 'classic' | 'sharded' | 'streams' | 'halod' | 'halod-recovery';

const COMMON =
  'WebSocket only; the publisher, a socket on node 0, emits up to 256 messages at once; the handler calls `io.to(room).emit`';
/** The API key of the halod nodes. The benchmark needs it to ask them for the members of the cluster. */
export const HALOD_KEY = 'a key for the benchmark';

/** Whether a client that reconnects receives what it missed. */
export function recovers(adapter: SocketAdapter): boolean {
  return adapter === 'streams' || adapter === 'halod-recovery';
}

/** `backplane`: what connects the servers if there are several; printed with the results. */
function systemOf(adapter: SocketAdapter, title: string, backplane: string): ComparedSystem {
  const packages = ['socket.io', 'ioredis', '@socket.io/redis-adapter', '@socket.io/redis-streams-adapter'];
  const usesRedis = !adapter.startsWith('halod');
  return {
    name: `socketio-${adapter}`,
    title,
    guarantee: recovers(adapter) ? 'missed messages are replayed' : 'at most once',
    configuration: `${COMMON}; ${recovers(adapter) ? 'connection state recovery; ' : ''}3 nodes: ${backplane}`,
    wire: recovers(adapter) ? 'socketio-recovery' : 'socketio',
    isClustered: true,
    versions: () => (usesRedis ? { ...packageVersions(...packages), ...redisVersion() } : packageVersions('socket.io')),
    start: (nodes) =>
      usesRedis || nodes === 1
        ? startNodes(nodes, (port, redisPort) => scriptCommand('socketio', port, adapter, `${redisPort ?? ''}`))
        : startWithHalod(nodes, adapter),
  };
}

/** Each Socket.IO server runs a halod node in its own process and on the same port. */
async function startWithHalod(count: number, adapter: SocketAdapter): Promise<StartedCluster> {
  const ports: number[] = [];
  for (let index = 0; index < count; index++) ports.push(await freePort());
  const seedPort = String(ports[0]);
  const nodes = await Promise.all(
    ports.map((port) => startServer(scriptCommand('socketio', port, adapter, seedPort), port)),
  );
  for (const port of ports)
    await until('all servers find each other', 20_000, async () => (await membersAt(port)) >= count || undefined);
  await pauseForLinks(count);
  return { endpoints: ports.map((port) => ({ host: '127.0.0.1', port })), nodes };
}

async function membersAt(port: number): Promise<number> {
  const answer = await fetch(`http://127.0.0.1:${port}/halod/v1/cluster`, {
    headers: { authorization: `Bearer ${HALOD_KEY}` },
  });
  if (!answer.ok) return 0;
  const { nodes } = (await answer.json()) as { nodes: { state: string }[] };
  return nodes.filter(({ state }) => state === 'alive').length;
}

export const socketioHalod = systemOf('halod', 'Socket.IO + halod', '`halod/socket.io`');

export const socketioHalodRecovery = systemOf(
  'halod-recovery',
  'Socket.IO + halod, recovery',
  '`halod/socket.io`, copies 3, acks 2',
);

export const socketioClassic = systemOf('classic', 'Socket.IO + Redis, classic', '`createAdapter` of redis-adapter');

export const socketioSharded = systemOf(
  'sharded',
  'Socket.IO + Redis, sharded',
  '`createShardedAdapter`, dynamic-private',
);

export const socketioStreams = systemOf(
  'streams',
  'Socket.IO + Redis streams',
  'redis-streams-adapter, maxLen 100,000, readCount 1,000, onlyPlaintext, automatic pipelining',
);
