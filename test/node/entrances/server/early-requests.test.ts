/** Requests that arrive while the node starts are answered once it is ready. */
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import test from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { completeOptions } from '../../../../lib/config/complete.js';
import { Core } from '../../../../lib/core/core.js';
import { coreOptions } from '../../../../lib/node/lifecycle/core-options.js';
import { Node } from '../../../../lib/node/node.js';

const UPGRADE = [
  'GET /v1/ws?user=alice HTTP/1.1',
  'host: 127.0.0.1',
  'connection: Upgrade',
  'upgrade: websocket',
  'sec-websocket-version: 13',
  'sec-websocket-key: MDEyMzQ1Njc4OWFiY2RlZg==',
];
const REQUEST = ['GET /v1/cluster HTTP/1.1', 'host: 127.0.0.1', 'connection: close'];

/** Sends a request as soon as the port is open, and returns the status line of the answer. */
async function statusLineOf(port: number, lines: readonly string[]): Promise<string> {
  // tries for at least two seconds
  for (let tries = 0; tries < 2_000; tries++) {
    const answer = await new Promise<string | undefined>((resolve) => {
      const socket = connect(port, '127.0.0.1', () => socket.write(`${lines.join('\r\n')}\r\n\r\n`));
      socket.once('data', (chunk) => {
        resolve(chunk.toString().split('\r\n')[0]);
        socket.destroy();
      });
      socket.on('error', () => resolve(undefined));
      socket.on('close', () => resolve('closed without an answer'));
    });
    if (answer !== undefined) return answer;
    await pause(1);
  }
  return 'the port was never open';
}

test('a WebSocket and a request that arrive before the node is ready are answered once it is', async (t) => {
  const port = await freePort();
  // with `data`, the node already listens while it stores its new key, which takes a while
  const data = mkdtempSync(join(tmpdir(), 'halod-early-'));
  const node = new Node(completeOptions({ insecure: true, port, data }), (complete, identity, url, ports) => {
    return new Core(coreOptions(complete, identity, url), ports);
  });
  t.teardown(async () => {
    await node.close({ drain: false });
    rmSync(data, { recursive: true });
  });
  const answers = Promise.all([UPGRADE, REQUEST].map((lines) => statusLineOf(port, lines)));
  await node.start();
  t.deepEqual(await answers, ['HTTP/1.1 101 Switching Protocols', 'HTTP/1.1 200 OK']);
});
