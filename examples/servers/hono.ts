/** A halod node in a Hono app. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import { createNode } from 'halod';
import { Hono } from 'hono';

const app = new Hono();
const server = createServer(getRequestListener(app.fetch));
const node = await createNode({ server, anonymous: true, env: true }); // anyone may read

// Anyone may call this route. A real app checks its login here.
app.post('/news', async (c) => c.json(await node.publish('news', await c.req.json())));

// The server listens last, because Hono accepts no further routes after its first request.
server.listen(Number(process.env['PORT'] ?? 3000), () => {
  console.log(`http://localhost:${(server.address() as AddressInfo).port}`);
});
