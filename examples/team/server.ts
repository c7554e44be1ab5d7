/**
 * A team app whose data is in PostgreSQL, as docs/database.md explains it. It creates its tables in an empty database:
 * npm run build && DATABASE_URL=postgres://app@127.0.0.1/team node dist/examples/team/server.js
 * Start as many as you like, each with its own PORT, and with each other's addresses in HALOD_SEED.
 */
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import cookieSession from 'cookie-session';
import { build } from 'esbuild';
import express from 'express';
import { createNode } from 'halod';
import { api } from './api.js';
import { db, isMember, url } from './database.js';

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const page = await build({ entryPoints: [pathOf('page.js')], bundle: true, minify: true, format: 'esm', write: false });
const session = cookieSession({ secret: process.env['SECRET'] ?? 'a secret for your own machine', sameSite: 'lax' });

const app = express().use(session, express.static(pathOf('../../../examples/team/public')));
app.use('/api', api);
app.get('/page.js', (_req, res) => res.type('js').send(page.outputFiles[0]!.text));
app.get('/me', (req, res) => res.json(req.session!['user'] ?? null));
// A stand-in for your login. It believes any name, so the server stays on this machine.
app.post('/login', express.urlencoded(), (req, res) => {
  const user = String(req.body?.user ?? '');
  if (!/^[a-z0-9]{1,30}$/.test(user)) return void res.status(400).send('A name has 1 to 30 small letters or digits.');
  req.session!['user'] = user;
  res.redirect('/');
});

const server = app.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1');
const node = await createNode({
  server,
  env: true, // reads the HALOD_… variables
  data: false, // the waiting mails are lost if all instances stop; a directory keeps them
  use: session,
  authenticate: ({ session }) => (session.user ? { user: session.user } : null),
  authorize: ({ user }, action, channel) => action === 'subscribe' && isMember(user, channel.split(':')[1] ?? ''),
  sources: [{ name: 'changes', url, table: 'outbox', channel: '{channels}', deleteAfter: '1d' }],
});
node.on('failed', (error) => {
  console.error(error);
  process.exit(1);
});

const access = node.consume<{ user: string }>('access', { match: 'members:*' }, async ({ data }) => {
  await node.refresh(data.user);
});

type Sent = { project: number; number: number };
const delay = Number(process.env['MAIL_DELAY_SECONDS'] ?? 600);

/** A member gets one mail for a room, and no further one until they have read the message that caused it. */
async function mailIfUnread({ project, number }: Sent): Promise<void> {
  const sql = 'select name from members where project = $1 and read < $2 and mailed <= read';
  for (const { name } of (await db.query(sql, [project, number])).rows) {
    console.log(`Mail to ${name}: you have unread messages in project ${project}`); // send it here
    await db.query('update members set mailed = $3 where project = $1 and name = $2', [project, name, number]);
  }
}

const mail = node.consume<Sent>('mail', { match: 'chat:*' }, ({ data }) => mailIfUnread(data), { delay });

await Promise.all([access.ready(), mail.ready()]);
console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
