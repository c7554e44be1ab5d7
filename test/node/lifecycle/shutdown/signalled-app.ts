/** An app with `handleSignals`. Its arguments are the name of its own signal handler, and further options as JSON. */
import { createServer, get, type ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import { createNode } from '../../../../lib/node/create-node.js';
import { waitWhile } from '../../../../lib/node/lifecycle/shutdown/wait.js';

const [handler, options] = process.argv.slice(2) as [string, string];
// a request lasts until the test ends its body
const server = createServer(async (request, response) => {
  if (request.url === '/slow') return answerSlowly(response);
  // once the node has closed, the dials of its peers arrive here too
  if (request.url !== '/') return void response.writeHead(404).end();
  response.flushHeaders();
  await node.publish('notes', await text(request));
  response.end('stored');
}).listen(0, '127.0.0.1');

let unanswered = 0;
function answerSlowly(response: ServerResponse): void {
  unanswered++;
  setTimeout(() => {
    unanswered--;
    response.end();
  }, 100);
}

const HANDLERS: Readonly<Record<string, () => unknown>> = {
  'exits at once': () => {
    process.exit(7);
    console.error('after the exit');
  },
  'closes the server': () => server.close(() => process.exit(7)),
  'cleans up after the node': () => node.close().then(() => setTimeout(() => process.exit(7), 100)),
  'raises the signal again': () => process.kill(process.pid, 'SIGTERM'),
  publishes: () => node.publish('farewells', 'bye').then(() => process.exit(7)),
  'ends open requests': () => server.close(() => process.exit(7)).closeAllConnections(),
  'only stops its timer': () => clearInterval(timer),
};
const timer = setInterval(() => undefined, 60_000);
if (handler in HANDLERS) process.once('SIGTERM', HANDLERS[handler]!);
if (handler === 'raises SIGINT after a clean-up')
  process.once('SIGINT', () => setTimeout(() => process.kill(process.pid, 'SIGINT'), 400));
const removed = (): void => console.error('the removed handler');
process.on('SIGTERM', removed);
if (handler === 'is missing, and zone.js wraps all listeners') process.rawListeners = () => [() => undefined];

const node = await createNode({ server, handleSignals: true, ...JSON.parse(options) });
process.off('SIGTERM', removed);
if (handler === 'comes after the node') process.on('SIGTERM', HANDLERS['exits at once']!);
if (handler === 'replaces all others') process.removeAllListeners('SIGTERM').on('SIGTERM', () => process.exit(7));
if (handler === 'is hidden by zone.js') process.once('SIGTERM', HANDLERS['exits at once']!).listeners = () => [];
if (process.env['STEADY_TRAFFIC']) {
  const url = new URL('/slow', node.url);
  const send = (): unknown => get(url, { agent: false }, (response) => response.resume()).on('error', () => undefined);
  setInterval(send, 10);
  process.on('exit', () => console.error(`${unanswered} unanswered`));
  await waitWhile(() => unanswered === 0);
}
process.stdin.on('data', () => process.exit(7)).unref();
console.log(node.url);
