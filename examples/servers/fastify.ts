/** A halod node in a Fastify app. */
import fastify from 'fastify';
import { createNode } from 'halod';

const app = fastify();
const node = await createNode({ server: app.server, handleSignals: true });
// runs Fastify's own `onClose` hooks
process.once('SIGTERM', () => void app.close());

app.post('/news', ({ body }) => node.publish('news', body));
console.log(await app.listen({ port: Number(process.env['PORT'] ?? 3000) }));
