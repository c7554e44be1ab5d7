/** An app server that cannot reach a node is told where it has tried. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { publisher } from '../../lib/client/index.js';

test('a publisher and a worker whose URL lacks the path of the node name that URL', async (t) => {
  const server = createServer((_, response) => response.writeHead(404).end('<!doctype html>')).listen(0, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const app = publisher(url, { publishDeadlineMs: 5_000 });
  t.teardown(() => app.close());
  const workerError = new Promise((onError) => app.consume('jobs', { match: 'job:*' }, () => {}, { onError }));
  await t.throwsAsync(app.publish('room', 1), { code: 'timeout', message: new RegExp(url) });
  t.regex(String(await workerError), /HTTP status 404, not from a node/);
});
