/** An app with the manual's recipes for server-sent events and tRPC. Arguments: the option `history`, and seeds. */
import { Readable } from 'node:stream';
import { serve } from '@hono/node-server';
import { initTRPC, TRPCError, tracked } from '@trpc/server';
import { fetchRequestHandler } from '@trpc/server/adapters/fetch';
import { applyWSSHandler } from '@trpc/server/adapters/ws';
import { Hono } from 'hono';
import { WebSocketServer } from 'ws';
import { z } from 'zod';
import { createNode, HalodError, toEventStream } from '../../../dist/lib/bundled/halod.js';
import { evaluate, readBlocks } from '../../../dist/test/docs/recipes.js';

const blocks = (await readBlocks()).filter(({ page }) => page === 'docs/recipes.md');
const recipe = (text) => blocks.find(({ code }) => code.includes(text)).code;

const app = new Hono();
const server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1' });
const [history, ...seeds] = process.argv.slice(2);
const node = await createNode({ server, seeds, anonymous: false, history: Number(history) });

await evaluate(recipe('toEventStream('), { app, node, toEventStream, mayRead: (_request, room) => room === 'room:1' });
const trpc = initTRPC.create();
const given = { node, protectedProcedure: trpc.procedure, HalodError, Readable, TRPCError, tracked, z };
const router = trpc.router({ onMessage: await evaluate(recipe('tracked('), given, 'onMessage') });
app.all('/trpc/*', (c) => fetchRequestHandler({ endpoint: '/trpc', req: c.req.raw, router }));
let wsErrors = 0;
applyWSSHandler({ wss: new WebSocketServer({ server, path: '/trpc' }), router, onError: () => wsErrors++ });
app.get('/ws-errors', (c) => c.json(wsErrors));
app.post('/close-node', (c) => node.close().then(() => c.json(null)));
app.get('/', (c) => c.html('<!doctype html>'));
app.post('/publish', async (c) => {
  const { data, ...options } = await c.req.json();
  return c.json(await node.publish('room:1', data, options));
});
app.post('/delete', async (c) => c.json((await node.deleteMessage('room:1', (await c.req.json()).id)) ?? null));
app.get('/subscriptions', (c) => c.json(node.core.cluster().nodes.find(({ id }) => id === node.id).connections));

// the call waits until the node serves
await node.history('room:1');
process.send(server.address().port);
process.once('disconnect', () => process.exit());
