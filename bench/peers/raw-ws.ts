/** One Node.js process with `ws` and a Map: the least that a server built on `ws` can cost. */
import { createRequire } from 'node:module';
import { type ComparedSystem, scriptCommand, startNodes } from './system.js';

export const rawWs: ComparedSystem = {
  name: 'raw-ws',
  title: 'bare node:http and ws',
  guarantee: 'none',
  configuration:
    'one Node.js process, `ws` 8, a Map from channel to sockets, one `send` per message; no cluster, no history',
  wire: 'raw-ws',
  isClustered: false,
  versions: () => ({ ws: (createRequire(import.meta.url)('ws/package.json') as { version: string }).version }),
  start: () => startNodes(1, (port) => scriptCommand('raw-ws', port)),
};
