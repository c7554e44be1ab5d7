/** An app as the README has it, run as workers of `node:cluster`. Arguments: the port, the number of workers, and seeds. */
import cluster from 'node:cluster';
import { createServer } from 'node:http';
import { createNode } from '../../../lib/index.js';

const apiKey = 'k'.repeat(32);
const [port, workers, ...seeds] = process.argv.slice(2);

if (cluster.isPrimary) {
  for (let i = 0; i < Number(workers); i++) cluster.fork().on('message', (message) => process.send?.(message));
  // workers end with their primary process
  process.once('disconnect', () => process.exit());
} else {
  const server = createServer((_request, response) => void response.writeHead(404).end());
  const node = await createNode({ server: server.listen(Number(port), '127.0.0.1'), path: '/halod', seeds, apiKey });
  const got: unknown[] = [];
  node.subscribe('room', { after: 'start' }).on('message', ({ data }) => got.push(data));
  await node.publish('room', process.pid);
  setInterval(() => {
    const alive = node.core.cluster().nodes.filter(({ state }) => state === 'alive').length;
    process.send?.({ pid: process.pid, alive, got: got.length });
  }, 100);
}
