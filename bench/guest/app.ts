/** An HTTP server that takes in the library named by its argument, and prints what that has cost. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';

export interface Cost {
  readonly ms: number;
  readonly cpuMs: number;
  readonly addedMiB: number;
}

const SETTLE_MS = 700;

const name = process.argv[2]!;
const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
const before = { ms: performance.now(), cpu: process.cpuUsage(), bytes: process.memoryUsage.rss() };

const library = await import(name);
if (name === 'halod')
  await (await library.createNode({ server, anonymous: true, data: false })).publish('room', 'Hello');
else new library.Server(server).emit('room', 'Hello');

const ms = performance.now() - before.ms;
const { user, system } = process.cpuUsage(before.cpu);
await delay(SETTLE_MS);
const addedMiB = (process.memoryUsage.rss() - before.bytes) / 2 ** 20;
process.stdout.write(JSON.stringify({ ms, cpuMs: (user + system) / 1_000, addedMiB } satisfies Cost), () =>
  process.exit(),
);
