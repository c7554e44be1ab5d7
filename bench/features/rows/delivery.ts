/** One channel with many readers, for each way of reading. */

import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { toEventStream } from 'halod';
import type { TransportName } from '../../../lib/client/index.js';
import { inTurn, newName } from '../../harness/load.js';
import type { Contender, FeatureRow, Trial } from '../row.js';
import { broadcast, MESSAGES_OF_A_STEP, SOCKET_IO, socketIoWithRedis } from '../socket-io.js';
import { forUsers, publishInApp, readerAt, withNodes } from '../systems.js';

const READERS = { unit: 'a delivery', input: 'readers', sizes: [3, 300] } as const;

const nodes = withNodes((node, server) => {
  server.on('request', async (request, response) => {
    const closed = new AbortController();
    response.once('close', () => closed.abort());
    const standard = new Request('http://app/', { signal: closed.signal });
    const { status, headers, body } = await toEventStream(node, request.url!.slice(1), standard);
    response.writeHead(status, Object.fromEntries(headers));
    Readable.from(body!).pipe(response);
  });
  return {};
});

function toReaders(open: (trial: Trial, url: string, channel: string) => Promise<unknown>): Contender {
  return async (trial) => {
    const [{ apps }, channel, units] = [await trial.use(nodes), newName(), MESSAGES_OF_A_STEP * trial.size];
    await forUsers(trial.size, (server) => open(trial, apps[server].url, channel));
    const next = inTurn(apps);
    return { units, step: () => trial.inbox.until(units, publishInApp(next(), [channel], MESSAGES_OF_A_STEP, 1)) };
  };
}

function toPages(transport: TransportName): Contender {
  return toReaders((trial, url, channel) => readerAt(trial, `${url}/halod`, [channel], { transports: [transport] }));
}

async function readEventStream(trial: Trial, url: string, channel: string): Promise<void> {
  const request = get(`${url}/${channel}`);
  trial.defer(() => request.destroy());
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  await new Promise<void>((subscribed, failed) => {
    createInterface(response)
      .on('error', failed)
      .on('line', (line) => {
        if (line === 'event: subscribed') subscribed();
        else if (line.startsWith('data: {"id"')) trial.inbox.receive(JSON.parse(line.slice('data: '.length)).data);
      });
  });
}

const overWebSocket = [SOCKET_IO, broadcast(socketIoWithRedis)] as const;

export const ROWS: readonly FeatureRow[] = [
  { name: 'page-websocket', ...READERS, halod: toPages('websocket'), peer: overWebSocket },
  { name: 'page-sse', ...READERS, halod: toPages('sse'), peer: overWebSocket },
  {
    name: 'page-poll',
    ...READERS,
    halod: toPages('poll'),
    peer: [`${SOCKET_IO}, polling`, broadcast(socketIoWithRedis, 'polling')],
  },
  { name: 'to-event-stream', ...READERS, halod: toReaders(readEventStream), peer: overWebSocket },
];
