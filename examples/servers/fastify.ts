/** A halod node in a Fastify app. */
import fastify from 'fastify';
import { createNode } from 'halod';

const app = fastify();
const node = await createNode({ server: app.server, anonymous: true, env: true }); // anyone may read
// runs Fastify's own `onClose` hooks
process.once('SIGTERM', () => void app.close());

// Anyone may call this route. A real app checks its login here.
app.post('/news', ({ body }) => node.publish('news', body));
console.log(await app.listen({ port: Number(process.env['PORT'] ?? 3000) }));
