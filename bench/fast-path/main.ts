/** `npm run bench -- fast-path`: the CPU time of one node for the same requests, on its fast path and through `node:http`. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { Command } from 'commander';
import { nodeCommand, startNodeProcess } from '../../lib/cli/start/processes.js';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { cpuMsOf } from '../harness/proc.js';
import { printedRuns } from '../harness/stats.js';

interface Load {
  readonly name: string;
  readonly requests: number;
  readonly senders: number;
  /** Sends `count` requests with this `Host` line, one after the other. */
  send(port: number, hostLine: string, count: number): Promise<void>;
}

/** The second is valid HTTP too, but the fast path wants a space after the colon. */
const HOST_LINES = { fast: 'Host: 127.0.0.1', general: 'Host:127.0.0.1' } as const;
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13';
const KEY = 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==';

async function ask(socket: Socket, request: string, status: number): Promise<void> {
  socket.write(request);
  const answer = String((await once(socket, 'data'))[0]);
  if (!answer.startsWith(`HTTP/1.1 ${status} `)) throw new Error(`the node has answered: ${answer}`);
}

function publishesOf(bytes: number): Load['send'] {
  const body = JSON.stringify({ channel: 'room', data: 'x'.repeat(bytes) });
  const headers = `Content-Type: application/json\r\nContent-Length: ${body.length}`;
  return async (port, hostLine, count) => {
    const socket = connect(port, '127.0.0.1');
    const request = `POST /v1/publish HTTP/1.1\r\n${hostLine}\r\n${headers}\r\n\r\n${body}`;
    for (let i = 0; i < count; i++) await ask(socket, request, 200);
    socket.destroy();
  };
}

const upgrades: Load['send'] = async (port, hostLine, count) => {
  for (let i = 0; i < count; i++) {
    const socket = connect(port, '127.0.0.1');
    await ask(socket, `GET /v1/ws HTTP/1.1\r\n${hostLine}\r\n${UPGRADE}\r\n${KEY}\r\n\r\n`, 101);
    socket.resetAndDestroy();
  }
};

const LOADS: readonly Load[] = [
  { name: 'Publishes of 128 bytes, one at a time', requests: 20_000, senders: 1, send: publishesOf(128) },
  { name: 'Publishes of 128 bytes, 32 at a time', requests: 64_000, senders: 32, send: publishesOf(128) },
  { name: 'Publishes of 16 kB, 32 at a time', requests: 16_000, senders: 32, send: publishesOf(16_000) },
  { name: 'Upgrades to a WebSocket, 8 at a time', requests: 8_000, senders: 8, send: upgrades },
];

const command = new Command('npm run bench -- fast-path')
  .description('send the same requests to one node on its fast path and through node:http, in turns')
  .option('--runs <N>', 'pairs of runs for each load, after one that warms up', wholeNumber(1), 5);

await run<{ runs: number }>(command, async ({ runs }) => {
  const node = await startNodeProcess(nodeCommand(['--port', '0']), { readyTimeoutMs: 60_000 });
  const port = Number(new URL(node.url).port);
  const cpuMsFor = async ({ requests, senders, send }: Load, hostLine: string): Promise<number> => {
    const before = cpuMsOf([node.pid]);
    await Promise.all(Array.from({ length: senders }, () => send(port, hostLine, requests / senders)));
    return cpuMsOf([node.pid]) - before;
  };
  try {
    console.log('| Requests | CPU time on the fast path, as a share of that with `node:http` |\n|---|--:|');
    for (const load of LOADS) {
      const ratios: number[] = [];
      for (let i = 0; i <= runs; i++)
        ratios.push((await cpuMsFor(load, HOST_LINES.fast)) / (await cpuMsFor(load, HOST_LINES.general)));
      console.log(`| ${load.name} | ${printedRuns(ratios.slice(1))} |`);
    }
    console.log(`\n${originOf(command)}`);
    return true;
  } finally {
    node.kill('SIGKILL');
  }
});
