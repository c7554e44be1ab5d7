/** During an upgrade, a Socket.IO server with the adapter of the last release works with one that has today's. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { testWithHistory } from '../compat/history.js';
import { buildRelease, LAST_RELEASE } from '../compat/releases.js';
import { startNode, until } from '../node/running.js';
import { client, MODES, resume, serve, untilCounts } from './socket-io-servers.js';

for (const [mode, options] of MODES) {
  testWithHistory(`an old and a new server exchange events, requests and clients, ${mode}`, async (t) => {
    const folder = await buildRelease(LAST_RELEASE);
    const load = (path: string) => import(pathToFileURL(join(folder, 'dist/lib', path)).href);
    const [{ createNode }, { createAdapter }] = await Promise.all(
      ['index.js', 'adapters/socket.io/index.js'].map(load),
    );
    const oldNode = await createNode({ port: 0, insecure: true });
    t.teardown(() => oldNode.close({ drain: false }));
    const servers = [
      await serve(t, oldNode, { ...options, adapter: createAdapter(oldNode) }),
      await serve(t, await startNode(t, { insecure: true, seeds: [oldNode.url] }), options),
    ];
    const got: unknown[][] = [[], []];
    const sockets = await Promise.all(servers.map(({ url }, index) => client(t, url, got[index]!)));
    for (const socket of sockets) socket.on('ask', (answer) => answer('client'));
    for (const { io } of servers) io.on('ask', (answer) => answer('server'));
    // the released adapter lets clients in before the servers know each other
    for (const { io } of servers) await untilCounts(io.of('/'), 2);
    for (const [index, { io }] of servers.entries()) {
      // the new adapter adds a field to such an event
      io.to('room').emit('said', index, 'cut \ud83d');
      await until(() => got.every((values) => values.includes(index)), 'the event');
      t.is((await io.fetchSockets()).length, 2);
      t.deepEqual(await io.timeout(20_000).emitWithAck('ask'), ['client', 'client']);
      t.deepEqual(await io.serverSideEmitWithAck('ask'), ['server']);
    }
    // the old adapter only ends a recovery if the newest message that it has received is a stored one
    const ticker = setInterval(() => servers[1]!.io.emit('tick'), 50);
    t.teardown(() => clearInterval(ticker));
    const resumed = sockets.map((socket, index) => resume(t, socket, servers[1 - index]!.url, []));
    await until(() => resumed.every(({ connected }) => connected), 'the connections');
    for (const { recovered } of resumed) t.is(recovered === true, 'connectionStateRecovery' in options);
  });
}
