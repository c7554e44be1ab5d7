/** A halod node in an Express app. The app's session names the user; without a login, clients are anonymous. */
import type { AddressInfo } from 'node:net';
import cookieSession from 'cookie-session';
import express from 'express';
import { createNode } from 'halod';

const session = cookieSession({ secret: process.env['SECRET'] ?? 'a secret for your own machine' });
const app = express().use(session, express.json());
const server = app.listen(Number(process.env['PORT'] ?? 3000));

const node = await createNode({
  server,
  handleSignals: true,
  use: session,
  authenticate: ({ session }) => (session.user ? { user: session.user } : null),
});

app.post('/login', (req, res) => {
  req.session!['user'] = req.body.user;
  res.json({});
});
app.post('/news', async (req, res) => {
  res.json(await node.publish('news', req.body));
});
console.log(`http://localhost:${(server.address() as AddressInfo).port}`);
