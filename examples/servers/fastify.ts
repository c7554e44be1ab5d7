/** A halod node in a Fastify app. */
import fastify from 'fastify';
import { createNode } from 'halod';

const app = fastify();
const node = await createNode({ server: app.server });
// `onClose` would be too late, because Fastify runs it only after all clients have disconnected
app.addHook('preClose', () => node.close());
process.once('SIGTERM', () => void app.close());

app.post('/news', ({ body }) => node.publish('news', body));
console.log(await app.listen({ port: Number(process.env['PORT'] ?? 3000) }));
