/** One instance of the app: the page, a login by cookie, and a halod node. main.ts starts two. */
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import cookieSession from 'cookie-session';
import { build } from 'esbuild';
import express from 'express';
import { createNode } from 'halod';
import { channels } from './channels.js';

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const { outputFiles } = await build({ entryPoints: [pathOf('page.js')], bundle: true, format: 'esm', write: false });
const session = cookieSession({ secret: process.env['SECRET'] ?? 'a secret for your own machine', sameSite: 'lax' });

const app = express().use(session, express.urlencoded(), express.static(pathOf('../../../examples/answers/public')));
app.get('/page.js', (_req, res) => res.type('js').send(outputFiles[0]!.text));
app.get('/me', (req, res) => res.json(req.session!['user'] ?? null));
app.post('/login', (req, res) => {
  // Check the password here. The name becomes a part of channel names, so it must not contain a colon.
  const user = String(req.body?.user ?? '');
  if (!/^[^:\p{C}]{1,30}$/u.test(user))
    return void res.status(400).send('A name has 1 to 30 characters, and no colon.');
  req.session!['user'] = user;
  res.redirect('/');
});

const server = app.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1');
await createNode({
  server,
  channels,
  env: true, // reads the HALOD_… variables
  use: session,
  authenticate: ({ session }) => (session.user ? { user: session.user } : null),
  authorize: ({ user }, _action, channel) => channel.split(':')[1] === user,
  onPublish: (_who, channel, _data, { stop, key, replaces }) => {
    const isQuestion = channel.startsWith('questions:') && !key && !replaces;
    return stop || isQuestion; // users may only ask, and stop an answer
  },
});
console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
