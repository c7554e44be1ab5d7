/** Its signal handler exits once the server has closed. */
import { createServer } from 'node:http';
import { getRequestListener } from '@hono/node-server';
import { createNode } from 'halod';
import { Hono } from 'hono';
import { events, reportReadiness, SIGNALS, store } from './news.js';

const app = new Hono();
const server = createServer(getRequestListener(app.fetch));
const node = await createNode({ server, env: true });
reportReadiness(node);
for (const signal of SIGNALS) process.once(signal, () => server.close(() => process.exit()));
app.post('/news', async (c) => c.json(await store(node, await c.req.json())));
app.get('/events', (c) => events(node, c.req.raw));
server.listen(process.env.PORT, process.env.HOST);
