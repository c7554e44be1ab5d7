/** The configured node dies for good, and then the only other one restarts. Everything must find its way back to that one. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { connect, publisher } from '../../lib/client/index.js';
import type { CreateNodeOptions } from '../../lib/index.js';
import { startNode, until, untilSettled } from '../node/running.js';

const apiKey = 'the api key of this test';

test('clients, a publisher, its stream and its worker return to the node that they were last on', async (t) => {
  const options = { slots: 16, apiKey, data: false, anonymous: ['news'] } satisfies CreateNodeOptions;
  const data = mkdtempSync(join(tmpdir(), 'halod-last-node-'));
  t.teardown(() => rmSync(data, { recursive: true }));
  // with port 0, another test could get the port while its node is down
  const configured = await startNode(t, { ...options, port: await freePort() });
  const port = await freePort();
  const other = await startNode(t, { ...options, port, data, seeds: [configured.url] });
  await untilSettled([configured, other]);
  const got = new Set<string>();
  const clients = (['websocket', 'sse', 'poll'] as const).map((transport) => {
    const client = connect(configured.url, { transports: [transport] }).on('gap', () => undefined);
    t.teardown(() => client.close());
    const news = client.subscribe('news', { after: 'start' }).on('gap', () => undefined);
    news.on('message', (message) => got.add(`${transport} ${message.data}`));
    return client;
  });
  const app = publisher(configured.url, { apiKey });
  t.teardown(() => app.close());
  const worker = app.consume('readers', { channels: ['news'] }, (message) => void got.add(`worker ${message.data}`));
  await worker.ready();
  await Promise.all(clients.map((client) => client.ready()));
  await until(() => app.ownerOf('news') !== undefined, 'the table');

  await configured.close();
  await app.publish('news', 'moved');
  await until(() => got.size === 4, 'the move', 60_000);
  await other.close();
  await startNode(t, { ...options, port, data });
  const writer = app.writable('news').getWriter();
  await writer.write('back');
  await until(() => got.size === 8, 'the return', 60_000);
  await t.notThrowsAsync(writer.close());
});
