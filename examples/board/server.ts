/**
 * A shared board of notes. The server only serves the page and is a node: all that users see is made of keys. Start as many as you
 * like, with each other's addresses in HALOD_SEED. It has no login, so it stays on this machine; examples/chat shows one.
 */
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import express from 'express';
import { createNode } from 'halod';

const page = fileURLToPath(new URL('page.js', import.meta.url));
const { outputFiles } = await build({ entryPoints: [page], bundle: true, format: 'esm', write: false });

const app = express().use(express.static(fileURLToPath(new URL('../../../examples/board/public', import.meta.url))));
app.get('/page.js', (_req, res) => res.type('js').send(outputFiles[0]!.text));
const server = app.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1');
const halod = await createNode({
  server,
  env: true, // reads the HALOD_… variables
  authorize: (_who, _action, channel) => channel.startsWith('board:'),
});

process.once('SIGTERM', () => halod.close().then(() => process.exit()));
console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
