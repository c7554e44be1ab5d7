/** Its signal handler closes the app, and lets the process run out of work. */
import fastify from 'fastify';
import { createNode } from 'halod';
import { events, reportReadiness, SIGNALS, store } from './news.js';

const app = fastify();
const node = await createNode({ server: app.server, env: true });
reportReadiness(node);
// under PM2, the channel to the parent keeps a process alive
for (const signal of SIGNALS) process.once(signal, () => app.close().then(() => process.channel?.unref?.()));
app.post('/news', ({ body }) => store(node, body));
app.get('/events', ({ headers }) => events(node, new Request('http://localhost', { headers })));
await app.listen({ port: Number(process.env.PORT), host: process.env.HOST });
