/** A halod node in a Hono app. */
import type { Server } from 'node:http';
import { serve } from '@hono/node-server';
import { createNode } from 'halod';
import { Hono } from 'hono';

const app = new Hono();
const server = serve({ fetch: app.fetch, port: Number(process.env['PORT'] ?? 3000) }, ({ port }) => {
  console.log(`http://localhost:${port}`);
});
const node = await createNode({ server: server as Server, anonymous: true, handleSignals: true }); // anyone may read

// Anyone may call this route. A real app checks its login here.
app.post('/news', async (c) => c.json(await node.publish('news', await c.req.json())));
