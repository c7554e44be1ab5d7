/** A client sends many requests on one connection without waiting for answers. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { Pipelining } from '../../../../lib/node/entrances/http/pipelining.js';
import { within } from '../../running.js';

test('if thousands of requests arrive at once, Node.js parses only a few, and the connection is closed', async (t) => {
  const pipelining = new Pipelining();
  const admitted: boolean[] = [];
  const server = createServer((_, response) => admitted.push(pipelining.admits(response)));
  t.teardown(() => server.close());
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  t.teardown(() => socket.destroy());
  const closed = once(socket, 'close');
  socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n'.repeat(2_000));
  await within(closed, 'the end of the connection');
  // the first request does not wait for another one, and the last one is refused
  t.deepEqual(admitted, [...new Array(1 + LIMITS.requestsUnanswered).fill(true), false]);
});
