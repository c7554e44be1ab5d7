/** An app with an embedded node. Its route blocks the process for seconds, as a framework does while it loads one. */
import { createServer } from 'node:http';
import { createNode } from '../../lib/index.js';

const LOAD_MS = 6_000;

const server = createServer((_request, response) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LOAD_MS);
  response.end();
});
await createNode({ server, env: true });
server.listen(Number(process.argv[2]), '127.0.0.1');
