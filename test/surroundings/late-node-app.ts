/**
 * An app that calls `sharedNode` after its server listens, as under Next.js. It prints its port, and "published" when its node
 * serves. `NODE_FIRST` reverses the order.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { sharedNode } from '../../lib/index.js';

const { env } = process;
const options = { anonymous: true, slots: 64, preset: 'wan' } as const;
if (env['NODE_FIRST']) await sharedNode(options);
const server = createServer((_, response) => response.writeHead(404).end());
await once(server.listen(Number(env['PORT'] ?? 0), '127.0.0.1'), 'listening');
console.log(`port ${(server.address() as AddressInfo).port}`);
const node = await sharedNode(options);
if (node.state !== 'serving')
  await new Promise((resolve) => node.on('state', (state) => state === 'serving' && resolve(null)));
await node.publish('news', 'hello');
console.log('published');
process.send?.('ready');
