/** An app with a node. Its arguments are the name of its own signal handler, and further options as JSON. */
import { deepStrictEqual } from 'node:assert';
import { createServer, get, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { onExit } from 'signal-exit';
import { createNode } from '../../../../lib/node/create-node.js';
import { waitWhile } from '../../../../lib/node/lifecycle/shutdown/wait.js';

const [handler, options] = process.argv.slice(2) as [string, string];
// a request lasts until the test ends its body
const server = createServer(async (request, response) => {
  if (request.url === '/slow') return answerSlowly(response);
  // once the node has closed, the dials of its peers arrive here too
  if (request.url !== '/') return void response.writeHead(404).end();
  response.flushHeaders();
  await node.publish('notes', await text(request).catch(() => 'cut'));
  response.end('stored');
}).listen(0, '127.0.0.1');

/** Nuxt, for one, takes every connection without a request of the app for idle, also the links of other nodes. */
const idle = new Set<Socket>();
server.on('connection', (socket) => idle.add(socket)).on('request', ({ socket }) => idle.delete(socket));

let unanswered = 0;
function answerSlowly(response: ServerResponse): void {
  unanswered++;
  setTimeout(() => {
    unanswered--;
    response.end();
  }, 100);
}

/** Until the server has closed, and during each call, nothing of the app keeps the process alive. */
async function sayFarewell(): Promise<void> {
  for (const pauseMs of [0, 200, 3_000]) {
    await pause(pauseMs);
    await node.publish('farewells', 'bye');
    await node.history('farewells');
    await node.disconnect('alice');
  }
}

const HANDLERS: Readonly<Record<string, () => unknown>> = {
  'exits at once': () => process.exit(7),
  'closes the server': () => server.close(() => process.exit(7)),
  'cuts idle connections': () => {
    for (const socket of idle) socket.destroy();
    server.close(() => process.exit(7));
  },
  'cleans up after the node': () => node.close().then(() => setTimeout(() => process.exit(7), 100)),
  'raises the signal again': () => process.kill(process.pid, 'SIGTERM'),
  'publishes and exits': () => node.publish('farewells', 'bye').then(() => process.exit(7)),
  'publishes long after the server has closed': () => {
    clearInterval(timer);
    server.close(sayFarewell);
  },
  'ends open requests': () => server.close(() => process.exit(7)).closeAllConnections(),
  'only stops its timer': () => clearInterval(timer),
};
const timer = setInterval(() => undefined, 60_000);
if (handler in HANDLERS) process.once('SIGTERM', HANDLERS[handler]!);
if (handler === 'raises SIGINT after a clean-up')
  process.once('SIGINT', () => setTimeout(() => process.kill(process.pid, 'SIGINT'), 400));
if (handler.endsWith('signal-exit listens')) onExit(() => undefined);

const listeners = process.rawListeners('SIGTERM');
const node = await createNode({ server, ...JSON.parse(options) });
for (let i = 0; i < Number(process.env['MORE_NODES']); i++)
  await createNode({ server: createServer().listen(0, '127.0.0.1'), ...JSON.parse(options) });
if (!options.includes('handleSignals')) deepStrictEqual(process.rawListeners('SIGTERM').slice(1), listeners);
if (process.env['STEADY_TRAFFIC']) {
  const url = new URL('/slow', node.url);
  const send = (): unknown => get(url, { agent: false }, (response) => response.resume()).on('error', () => undefined);
  setInterval(send, 10);
  process.on('exit', () => console.error(`${unanswered} unanswered`));
  await waitWhile(() => unanswered === 0);
}
console.log(node.url);
