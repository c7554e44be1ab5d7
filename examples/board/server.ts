/**
 * A shared board of notes. The server is a node, and serves the page and tokens: all that users see is made of keys. Start as many as you
 * like, with each other's addresses in HALOD_SEED. It believes any name, as in /?user=Ann, so it stays on this machine.
 */
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import express from 'express';
import { createNode, createToken } from 'halod';

const tokenSecret = process.env['SECRET'] ?? 'a secret for your own machine and no other';
const page = fileURLToPath(new URL('page.js', import.meta.url));
const { outputFiles } = await build({ entryPoints: [page], bundle: true, format: 'esm', write: false });

const app = express().use(express.static(fileURLToPath(new URL('../../../examples/board/public', import.meta.url))));
app.get('/page.js', (_req, res) => res.type('js').send(outputFiles[0]!.text));
app.get('/token', async (req, res) => {
  // Check the login here. Every board is open to all users on purpose.
  res.send(await createToken({ user: String(req.query['user']), secret: tokenSecret, channels: ['board:*'] }));
});
const server = app.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1');
// `env` reads the HALOD_… variables
await createNode({ server, tokenSecret, env: true });

console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
