/** An app whose three workers of `node:cluster` share a port, each with a node. Arguments: the port, and a socket. */
import cluster from 'node:cluster';
import { createServer } from 'node:http';

const WORKERS = 3;
const [port, ...sockets] = process.argv.slice(2);

if (cluster.isPrimary) {
  for (let i = 0; i < WORKERS; i++) cluster.fork();
} else {
  // imported here, so that the workers need not wait for the primary to load it
  const { createNode } = await import('../../../../lib/index.js');
  const node = await createNode({
    anonymous: true,
    authorize: () => true,
    server: createServer().listen(Number(port), '127.0.0.1'),
    sockets,
  });
  const timer = setInterval(() => {
    if (node.core.cluster().nodes.filter(({ state }) => state === 'alive').length < WORKERS) return;
    clearInterval(timer);
    console.log('ready');
  }, 50);
}
