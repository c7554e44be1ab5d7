/** A client that is connected gets the events of all servers, however new its own server is. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { Server, type ServerOptions } from 'socket.io';
import { createAdapter } from '../../lib/adapters/socket.io/index.js';
import { createNode } from '../../lib/index.js';
import { startCluster, until } from '../node/running.js';
import { client, MODES, serve } from './socket-io-servers.js';

/** As in the manual: the node only begins to join when the server already takes clients. */
async function startApp(t: ExecutionContext, seeds: string[], options: Partial<ServerOptions>) {
  const server = createServer();
  const node = await createNode({ server, seeds });
  const io = new Server(server, { adapter: createAdapter(node), ...options });
  t.teardown(() => node.close({ drain: false }));
  t.teardown(() => io.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { io, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

for (const [mode, options] of MODES) {
  test.serial(`servers that start one after the other reach each client once it is connected, ${mode}`, async (t) => {
    const apps: { io: Server; url: string }[] = [];
    const got: number[][] = [[], [], []];
    for (const values of got) {
      apps.push(
        await startApp(
          t,
          apps.slice(0, 1).map(({ url }) => url),
          options,
        ),
      );
      await client(t, apps.at(-1)!.url, values);
    }
    const fetched = apps.map(({ io }) => io.fetchSockets());
    for (const [i, { io }] of apps.entries()) io.emit('said', i);
    await until(() => got.every(({ length }) => length >= 3), 'all events');
    for (const values of got) t.deepEqual(values.toSorted(), [0, 1, 2]);
    for (const sockets of await Promise.all(fetched)) t.is(sockets.length, 3);
  });

  test.serial(`so does a namespace that its first client creates, ${mode}`, async (t) => {
    const nodes = await startCluster(t, 3);
    const [first, second] = [await serve(t, nodes[0]!, options), await serve(t, nodes[1]!, options)];
    first.io.of(/^\/doc/);
    second.io.of(/^\/doc/).on('connection', ({ nsp }) => first.io.of(nsp.name).emit('said', nsp.name));
    // the channels of these have different owners
    for (let i = 0; i < 8; i++) {
      const got: unknown[] = [];
      await client(t, `${first.url}/doc${i}`, []);
      await client(t, `${second.url}/doc${i}`, got);
      await until(() => got.length > 0, `the event in /doc${i}`);
      t.deepEqual(got, [`/doc${i}`]);
    }
  });
}
