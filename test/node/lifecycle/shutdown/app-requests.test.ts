import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import test from 'ava';
import { AppRequests } from '../../../../lib/node/lifecycle/shutdown/app-requests.js';
import { within } from '../../running.js';

for (const hasBegun of [false, true])
  test(`a connection is closed after an answer that had ${hasBegun ? '' : 'not '}begun at the shutdown`, async (t) => {
    const server = createServer({ keepAliveTimeout: 600_000 }).listen(0, '127.0.0.1');
    t.teardown(() => server.close().closeAllConnections());
    await once(server, 'listening');
    const requests = new AppRequests(server);
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    socket.write('GET / HTTP/1.1\r\nhost: app\r\n\r\n');
    const [, response] = await once(server, 'request');
    if (hasBegun) response.write('first');
    requests.closeAfterAnswers();
    response.end('last');
    t.regex((await within(socket.toArray(), 'the end of the connection')).join(''), /last/);
  });
