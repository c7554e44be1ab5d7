/** A halod node in an Express app. The app's session names the user, and only members may read the news. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import cookieSession from 'cookie-session';
import express from 'express';
import { createNode } from 'halod';

const session = cookieSession({ secret: process.env['SECRET'] ?? 'a secret for your own machine' });
const app = express().use(session, express.json());
const server = createServer(app);

const members = new Map([['news', ['alice', 'bob']]]); // stands in for your database

// Express's middleware does not run for /halod, so the node gets the session and the rules here.
const node = await createNode({
  server,
  env: true, // reads the HALOD_… variables
  use: session,
  authenticate: ({ session }) => (session.user ? { user: session.user } : null),
  authorize: ({ user }, _action, channel) => members.get(channel)?.includes(user) ?? false,
});

app.post('/login', (req, res) => {
  // check the password here
  req.session!['user'] = req.body.user;
  res.json({});
});
// Anyone may call this route. A real app checks its login here.
app.post('/news', async (req, res) => {
  res.json(await node.publish('news', req.body));
});

// The server listens last, so that its first request finds all routes.
server.listen(Number(process.env['PORT'] ?? 3000), () => {
  console.log(`http://localhost:${(server.address() as AddressInfo).port}`);
});
