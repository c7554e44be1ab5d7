/**
 * A chat with rooms behind a login. Start as many servers as you like, with each other's addresses in HALOD_SEED and the same
 * HALOD_CLUSTER_SECRET. A browser can use any of them.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import cookieSession from 'cookie-session';
import { build } from 'esbuild';
import express from 'express';
import { createNode } from 'halod';

const sessionMiddleware = cookieSession({ secret: process.env['SECRET'] ?? 'a secret for your own machine' });
const page = fileURLToPath(new URL('page.js', import.meta.url));
const { outputFiles } = await build({ entryPoints: [page], bundle: true, format: 'esm', write: false });

const app = express().use(sessionMiddleware, express.json());
const server = createServer(app);
const halod = await createNode({
  server,
  env: true, // reads the HALOD_… variables
  use: sessionMiddleware, // gives `authenticate` the session
  authenticate: ({ session }) => (session.user ? { user: session.user } : null),
  // The rooms are open to all users on purpose. For private rooms, check here that the user is a member.
  authorize: (_who, _action, channel) => channel.startsWith('room:'),
});

app.get('/', (_req, res) =>
  res.send(
    '<!doctype html><meta name="viewport" content="width=device-width"><title>Chat</title><main></main><script type="module" src="page.js"></script>',
  ),
);
app.get('/page.js', (_req, res) => res.type('js').send(outputFiles[0]!.text));
app.get('/me', (req, res) => res.json({ user: req.session!['user'] ?? null }));
app.post('/login', (req, res) => {
  // check the password here
  req.session!['user'] = String(req.body.user);
  res.json(req.session);
});
app.post('/kick', async (req, res) => {
  if (req.session!['user'] !== 'admin') return void res.sendStatus(403);
  res.json(await halod.kick(req.body.user, req.body.room, { for: '1h' }));
});

halod.on('state', (state) => {
  if (state === 'serving') console.log(`http://localhost:${(server.address() as AddressInfo).port}`);
});
server.listen(Number(process.env['PORT'] ?? 3000));
