/** Users connect while the app gets an event for each. Then they stay until the nodes have renewed what they know of them. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import type { ScaleCase } from '../case.js';
import { Room } from '../room.js';

let disconnects = 0;

/** How many `disconnect` events the apps have got so far. */
export function disconnectCount(): number {
  return disconnects;
}

/** Starts an app that accepts everything, and lasts as long as this process. Resolves with its URL. */
async function startApp(): Promise<string> {
  const server = createServer(async (request, response) => {
    // a node may be killed while it sends
    const body = await text(request).catch(() => '');
    disconnects += body.split('"type":"disconnect"').length - 1;
    response.end();
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Options with which nodes send their events to such an app. */
export async function eventsOptions(): Promise<string[]> {
  return ['--events-url', await startApp(), '--events-secret', 'a secret that only this benchmark uses'];
}

export const events: ScaleCase = {
  name: 'events',
  title: 'Users connect, and the app follows who is online',
  unit: 'user',
  sizeName: 'users',
  usualSize: 3_000,
  nodes: 3,
  isSpread: true,
  options: eventsOptions,
  run: (bed, size) =>
    bed.measure(async () => {
      await Room.fill(bed, size, 'users');
      return pause(PRESENCE_TIMES.renewMs, size);
    }),
};
