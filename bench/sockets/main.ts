/** `npm run bench -- sockets`: bytes a second through a socket, beside a bare relay from ws to TCP. Fails below half of that. */
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { WebSocket } from 'ws';
import { type ByteSocket, connect } from '../../lib/client/index.js';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { table } from '../harness/report.js';
import { freePort, startServer } from '../harness/servers.js';
import { median, printed } from '../harness/stats.js';

const SERVERS = fileURLToPath(new URL('./servers.js', import.meta.url));
const HALOD = fileURLToPath(new URL('../../lib/cli/main.js', import.meta.url));
const MESSAGE_BYTES = [1_024, 65_536];
/** Bytes that were sent and have not come back yet. */
const IN_FLIGHT_BYTES = 1_024 * 1_024;
const GOAL_SHARE = 0.5;

interface Way {
  readonly name: string;
  readonly hasGoal: boolean;
  open(): ByteSocket | WebSocket;
}

/** Resolves with the megabytes a second that come back from the echo service. */
function measure(way: Way, messageBytes: number, durationMs: number): Promise<number> {
  const socket = way.open() as ByteSocket;
  const message = Buffer.alloc(messageBytes, 'x');
  let [sent, received, startedAt] = [0, 0, 0];
  const fill = (): void => {
    for (; sent - received < IN_FLIGHT_BYTES; sent += messageBytes) socket.send(message);
  };
  return new Promise((resolve, reject) => {
    let rate: number | undefined;
    socket.binaryType = 'arraybuffer';
    socket.onopen = () => {
      startedAt = performance.now();
      fill();
    };
    socket.onmessage = ({ data }) => {
      received += (data as ArrayBuffer).byteLength;
      const elapsedMs = performance.now() - startedAt;
      if (elapsedMs < durationMs) return fill();
      rate ??= received / elapsedMs / 1_000;
      if (received === sent) socket.close();
    };
    socket.onerror = () => undefined;
    socket.onclose = ({ code, reason }) =>
      rate === undefined ? reject(new Error(`${way.name}: ${code} ${reason}`)) : resolve(rate);
  });
}

async function startWays(): Promise<Way[]> {
  const [echo, relay, node] = [await freePort(), await freePort(), await freePort()];
  await startServer([process.execPath, SERVERS, 'echo', `${echo}`], echo);
  await startServer([process.execPath, SERVERS, 'relay', `${relay}`, `${echo}`], relay);
  await startServer(
    [process.execPath, HALOD, 'start', '--port', `${node}`, '--socket', `echo=127.0.0.1:${echo}`],
    node,
  );
  const overWebSocket = connect(`http://127.0.0.1:${node}`, { transports: ['websocket'] });
  const overHttp = connect(`http://127.0.0.1:${node}`, { transports: ['poll'] });
  await overWebSocket.ready();
  return [
    { name: 'bare relay', hasGoal: false, open: () => new WebSocket(`ws://127.0.0.1:${relay}`) },
    { name: '`/v1/socket/NAME`', hasGoal: true, open: () => new WebSocket(`ws://127.0.0.1:${node}/v1/socket/echo`) },
    { name: '`openSocket`', hasGoal: true, open: () => overWebSocket.openSocket('echo') },
    { name: '`openSocket` over HTTP', hasGoal: false, open: () => overHttp.openSocket('echo') },
  ];
}

const command = new Command('npm run bench -- sockets')
  .description('Measures the bytes a second that one socket carries to an echo service and back.')
  .option('--rounds <N>', 'how often each way is measured, in turn with the others', wholeNumber(1), 5)
  .option('--ms <N>', 'milliseconds of each measurement', wholeNumber(1), 1_000);

await run<{ rounds: number; ms: number }>(command, async ({ rounds, ms }) => {
  const ways = await startWays();
  const rows = ways.map(({ name }) => [name]);
  let meetsGoal = true;
  for (const messageBytes of MESSAGE_BYTES) {
    const rates = ways.map((): number[] => []);
    for (let round = 0; round < rounds; round++)
      for (const [i, way] of ways.entries()) rates[i]!.push(await measure(way, messageBytes, ms));
    const medians = rates.map(median);
    for (const [i, median] of medians.entries()) {
      const share = median / medians[0]!;
      const isMissed = ways[i]!.hasGoal && share < GOAL_SHARE;
      meetsGoal &&= !isMissed;
      rows[i]!.push(`${printed(median)} MB/s, ${Math.round(100 * share)}%${isMissed ? ', **missed**' : ''}`);
    }
  }
  console.log(table(['', ...MESSAGE_BYTES.map((bytes) => `messages of ${bytes / 1_024} KiB`)], rows));
  console.log(`\nMedians. ${originOf(command)}`);
  return meetsGoal;
});
