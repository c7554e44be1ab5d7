/** A node on an app's HTTP/2 server, such as Vite's with `https`. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { Server } from 'node:http';
import { connect, createSecureServer } from 'node:http2';
import { json, text } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { createNode } from '../../../../lib/index.js';
import { testWithOpenssl } from '../../../needs.js';
import { Authority } from '../../process/tls/certificates.js';
import { until } from '../../running.js';

testWithOpenssl('calls and streams share an HTTP/2 connection with the requests of the app', async (t) => {
  const authority = await Authority.make(t);
  const { tlsCert, tlsKey } = await authority.issue('app');
  const [cert, key, ca] = await Promise.all([readFile(tlsCert), readFile(tlsKey), authority.readCertificate()]);
  const server = createSecureServer({ cert, key, allowHTTP1: true }, (_, response) => response.end('the app'));
  t.teardown(() => void server.close());
  const node = await createNode({
    server: server.listen(0, '127.0.0.1') as unknown as Server,
    usersMay: ['read:*', 'publish:*'],
    authenticate: ({ headers, socket }) => ({ user: `${headers.cookie}-${socket.remoteAddress}` }),
  });
  t.teardown(() => node.close({ drain: false }));
  const { origin } = new URL(node.url);
  const session = connect(origin, { ca });
  t.teardown(() => session.destroy());
  const request = (path: string, method = 'GET') =>
    session.request({ ':path': path, ':method': method, origin, cookie: 'alice' });

  const missing = request('/halod/nothing');
  t.is((await once(missing, 'response'))[0][':status'], 404);
  t.like(await json(missing), { error: { code: 'not-found' } });
  t.is(await text(request('/halod/livez', 'HEAD')), '');
  const tooLarge = request('/halod/v1/publish', 'POST').end('x'.repeat(3_000_000)).resume();
  const [[refusal]] = await Promise.all([once(tooLarge, 'response'), once(tooLarge, 'close')]);
  t.is(refusal[':status'], 413);
  const socket = new WebSocket(`${node.url}/v1/ws`, { ca });
  await once(socket, 'open');
  socket.terminate();

  let events = '';
  const stream = request('/halod/v1/subscribe?channel=news').on('data', (chunk) => (events += chunk));
  const abandoned = request('/halod/v1/subscribe?channel=news');
  await until(() => node.stats.streams === 2 && events.includes('"news"'), 'the streams');
  abandoned.destroy();
  await until(() => node.stats.streams === 1, 'the end of the abandoned stream');
  const data = 'é'.repeat(30_000);
  stream.setEncoding('utf8');
  const published = request('/halod/v1/publish', 'POST').end(JSON.stringify({ channel: 'news', data }));
  t.like(await json(published), { channel: 'news' });
  await until(() => events.includes(data), 'the message');
  t.true(events.includes('"alice-127.0.0.1"'));

  await Promise.all([once(stream, 'end'), node.close()]);
  t.is(await text(request('/')), 'the app');
});
