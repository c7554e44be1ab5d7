/** A socket reaches a service over TLS, and the node says why if it cannot. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import { Authority } from '../../process/tls/certificates.js';
import { startNode, until } from '../../running.js';
import { numbered, openBy, startService } from './services.js';

/** An echo service whose certificate is signed by a private authority. `names`: what its clients have sent as SNI. */
async function startTlsEcho(t: ExecutionContext) {
  const authority = await Authority.make(t);
  const { tlsCert, tlsKey } = await authority.issue('service');
  const names: unknown[] = [];
  const server = createServer({ cert: await readFile(tlsCert), key: await readFile(tlsKey) }, (socket) => {
    names.push(socket.servername);
    socket.on('error', () => undefined).pipe(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  return { port: (server.address() as AddressInfo).port, ca: authority.file, tlsKey, names };
}

for (const [way, host, name] of [
  ['plain', 'localhost', 'localhost'],
  ['websocket', '127.0.0.1', false],
] as const) {
  test(`${way}: bytes go to tls://${host} and back`, async (t) => {
    const { port, ca, names } = await startTlsEcho(t);
    const node = await startNode(t, { sockets: [`service=tls://${host}:${port}?ca=${ca}`] });
    const client = await openBy(t, way, node.url).opened();
    const bytes = numbered(3_000_000);
    client.socket.send(bytes);
    await until(() => client.bytes === bytes.length);
    t.true(client.received.equals(bytes));
    t.deepEqual(names, [name]);
    client.socket.close();
    await until(() => node.stats.tunnels === 0);
  });
}

test('the node warns of an authority that it does not trust, and of TLS on only one side', async (t) => {
  const { port, names } = await startTlsEcho(t);
  const plain = await startService(t, (socket) => socket.end('ERROR: this is not STOMP\n'));
  for (const [address, warning] of [
    [`tls://127.0.0.1:${port}`, /name its authority with \?ca=FILE/],
    [`tls://127.0.0.1:${port}?ca=${(await Authority.make(t)).file}`, /certificate/],
    [`tls://127.0.0.1:${plain.port}`, /it does not speak TLS/],
    [`127.0.0.1:${port}`, /if it expects TLS, write tls:\/\/127/],
  ] as const) {
    const node = await startNode(t, { sockets: [`service=${address}`] });
    const warned = once(node, 'warning');
    const client = openBy(t, 'plain', node.url);
    await client.opened().then(
      () => client.socket.send('CONNECT\naccept-version:1.2\n\n\0'),
      () => undefined,
    );
    t.regex((await warned)[0], warning);
  }
  t.deepEqual(names, []);
});

test('a node does not start with an authority that it cannot read, or with another parameter', async (t) => {
  const { tlsKey, ca } = await startTlsEcho(t);
  for (const [address, message] of [
    [`tls://localhost:1?ca=${ca}.missing`, /authority \(ca\) of service cannot be used: ENOENT/],
    [`tls://localhost:1?ca=${tlsKey}`, /has no certificate in PEM/],
    [`localhost:1?ca=${ca}`, /only parameter/],
    [`tls://localhost:1?ca=${ca}&verify=0`, /only parameter/],
    ['mqtts://localhost:1', /NAME=tls:\/\/HOST:PORT/],
  ] as const)
    await t.throwsAsync(startNode(t, { sockets: [`service=${address}`] }), { name: 'OptionError', message });
});
