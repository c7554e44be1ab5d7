/**
 * A delivery service on three nodes. Each order is a channel, such as `order:ann:17`, and all that is known about it is in its keys.
 * This starts the nodes and the worker, and serves the pages and their tokens. It believes any name, so it stays on this machine.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import express from 'express';
import { createToken } from 'halod';

const path = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));
const [apiKey, secret] = [randomUUID(), randomUUID()];
const env = {
  ...process.env,
  HALOD_API_KEY: apiKey,
  HALOD_TOKEN_SECRET: secret,
  PYTHONPATH: path('../../../examples/python'),
};
const children: ChildProcess[] = [];
process.on('exit', () => children.map((child) => child.kill('SIGKILL')));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit());

const nodes: { url: string; process: ChildProcess }[] = [];
async function startNode(port = '0'): Promise<void> {
  const args = [
    path('../../lib/cli/main.js'),
    'start',
    '--json',
    '--no-data',
    '--port',
    port,
    ...nodes.flatMap(({ url }) => ['--seed', url]),
  ];
  const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  const [lines] = await once(child.stdout, 'data');
  nodes.push({ url: JSON.parse(String(lines).split('\n')[0]!).url, process: child });
}
for (let i = 0; i < 3; i++) await startNode();
const urls = nodes.map(({ url }) => url);

// with the group, messages wait for the worker, however late it starts
const headers = { authorization: `Bearer ${apiKey}`, 'content-type': 'application/json' };
await fetch(`${urls[0]}/v1/groups/billing`, { method: 'PUT', headers, body: '{"match":"order:*"}' });
children.push(
  spawn('python3', ['-B', path('../../../examples/delivery/worker.py'), ...urls], { env, stdio: 'inherit' }),
);

const { outputFiles } = await build({ entryPoints: [path('page.js')], bundle: true, format: 'esm', write: false });
const app = express().use(express.static(path('../../../examples/delivery/public')));
app.get('/page.js', (_req, res) => res.type('js').send(outputFiles[0]!.text));
app.get('/nodes', (_req, res) => res.json(urls));
app.get('/token', async (req, res) => {
  // check the login here
  const user = String(req.query['user']);
  const isStaff = user === 'dispatcher' || user === 'courier';
  res.send(await createToken({ user, secret, channels: [isStaff ? 'order:*' : `order:${user}:*`] }));
});
app.use('/tunnel', (_req, res) => res.sendStatus(503));
app.post('/kill', async (_req, res) => {
  if (nodes.length < 3) return res.send('Wait for the last node to be replaced.');
  const killed = nodes.shift()!;
  killed.process.kill('SIGKILL');
  await once(killed.process, 'exit');
  await startNode(new URL(killed.url).port);
  return res.send(`Killed ${killed.url}, and started an empty node in its place.`);
});
const server = app.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1', () => {
  console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});
