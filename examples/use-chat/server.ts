/**
 * A chat with the AI SDK: `npm run build && node dist/examples/use-chat/server.js`. Open the printed URL in two tabs, and ask
 * "search, and count to 200". It saves no messages, so a reloaded page has only the newest question and its answer.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { convertToModelMessages, isStepCount, streamText, toUIMessageStream } from 'ai';
import cookieSession from 'cookie-session';
import { build } from 'esbuild';
import express from 'express';
import { createNode } from 'halod';
import { answerChat, chatPrefix } from 'halod/ai';
import { model, tools } from './model.js';

const entryPoints = [fileURLToPath(new URL('page.js', import.meta.url))];
const { outputFiles } = await build({ entryPoints, bundle: true, format: 'esm', write: false });
const session = cookieSession({ secret: process.env['SECRET'] ?? 'a secret for your own machine', sameSite: 'lax' });

const app = express().use(session, express.json({ limit: '10mb' }));
app.get('/page.js', (_req, res) => res.type('js').send(outputFiles[0]!.text));
app.get('/', (req, res) => {
  // stands in for your login: each browser is a user
  req.session!['user'] ??= crypto.randomUUID();
  res.send('<!doctype html><title>Chat</title><div id="root"></div><script type="module" src="/page.js"></script>');
});
app.post('/api/chat', async (req, res) => {
  const user = req.session!['user'];
  if (!user) return void res.sendStatus(401);
  const call = { model, tools, messages: await convertToModelMessages(req.body.messages), stopWhen: isStepCount(5) };
  const ask = (abortSignal: AbortSignal) => streamText({ ...call, abortSignal }).stream;
  await answerChat(node, { user, body: req.body }, (signal) => toUIMessageStream({ stream: ask(signal), tools }));
  res.end();
});

const server = createServer(app);
const node = await createNode({
  server,
  env: true, // reads the HALOD_… variables
  use: session,
  authenticate: ({ session }) => (session.user ? { user: session.user } : null),
  authorize: ({ user }, _action, channel) => channel.startsWith(chatPrefix(user)),
});

node.on('state', (state) => {
  if (state === 'serving') console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});
server.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1');
