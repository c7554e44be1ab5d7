/** Socket.IO with its adapter for Redis streams. A single node uses the in-memory adapter, which is Socket.IO's default. */
import { type ComparedSystem, packageVersions, redisVersion, scriptCommand, startNodes } from './system.js';

export const socketioStreams: ComparedSystem = {
  name: 'socketio-streams',
  title: 'Socket.IO + Redis streams',
  guarantee: 'missed messages are replayed',
  configuration:
    'WebSocket only; the publisher, a socket on node 0, emits up to 256 messages at once; the handler calls `io.to(room).emit`; connection state recovery; 3 nodes: redis-streams-adapter, maxLen 100,000, readCount 1,000, onlyPlaintext, automatic pipelining',
  wire: 'socketio',
  isClustered: true,
  versions: () => ({
    ...packageVersions('socket.io', 'ioredis', '@socket.io/redis-streams-adapter'),
    ...redisVersion(),
  }),
  start: (nodes) => startNodes(nodes, (port, redisPort) => scriptCommand('socketio', port, `${redisPort ?? ''}`)),
};
