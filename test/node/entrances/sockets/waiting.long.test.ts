/** What takes sockets real time: silent breaks, tokens that expire, and floods. These tests wait side by side. */
import { once } from 'node:events';
import test from 'ava';
import { createToken } from '../../../../lib/index.js';
import { startNode, until } from '../../running.js';
import {
  FLOOD_BYTES,
  flood,
  openBy,
  PIECE,
  Recorded,
  settled,
  startBalancer,
  startClient,
  startEcho,
  startService,
} from './services.js';

const secret = 'a secret for the tokens of these tests';

for (const transport of ['websocket', 'poll'] as const) {
  test(`${transport}: a connection that goes silent is replaced`, async (t) => {
    const service = await startEcho(t);
    const balancer = await startBalancer(t, [await startNode(t, { sockets: service.sockets })]);
    const client = await openBy(t, transport, balancer.url).opened();
    await client.echo('before');
    balancer.silence();
    client.socket.send(' after');
    await Promise.race([once(client.socket, 'message'), once(client.socket, 'close')]);
    t.is(client.received.toString(), 'before after');
    t.is(service.connections.length, 1);
  });

  test(`${transport}: a socket closes when its token has expired, unless getToken gives a new one`, async (t) => {
    const { url } = await startNode(t, { sockets: (await startEcho(t)).sockets, tokenSecret: secret });
    const tokenFor = (expires: number) => createToken({ user: 'ann', secret, sockets: ['service'], expires });
    const token = await tokenFor(2);
    const clientWithNewTokens = startClient(t, url, {
      transports: [transport],
      getToken: () => (renewed.wasOpen ? tokenFor(600) : token),
    });
    const renewed: Recorded = new Recorded(clientWithNewTokens.openSocket('service'));
    await renewed.opened();
    const expiring = await openBy(t, 'plain', url, { token }).opened();
    await once(expiring.socket, 'close');
    t.is((await expiring.closed()).code, 4401);
    t.is(await renewed.echo('still here'), 'still here');
  });

  test(`${transport}: writable waits for a service that does not read, and the service for an unread readable`, async (t) => {
    const service = await startService(t, () => undefined);
    const node = await startNode(t, { sockets: service.sockets });
    const socket = startClient(t, node.url, { transports: [transport] }).openSocket('service');
    const writer = socket.writable.getWriter();
    let written = 0;
    const writing = (async () => {
      for (; written < FLOOD_BYTES; written += PIECE.length) await writer.write(PIECE);
    })();
    t.true((await settled(() => written)) < FLOOD_BYTES / 2);
    const peer = service.connections[0]!.resume();
    await writing;
    await until(() => peer.bytesRead === FLOOD_BYTES);
    t.true((await settled(flood(peer))) < FLOOD_BYTES / 2);
    let read = 0;
    for await (const chunk of socket.readable) read += chunk.length;
    t.is(read, FLOOD_BYTES);
  });
}

test('if the client cannot come back, it closes with 4510, and the node closes the connection to the service', async (t) => {
  const service = await startEcho(t);
  const node = await startNode(t, { sockets: service.sockets });
  const balancer = await startBalancer(t, [node]);
  const client = await openBy(t, 'websocket', balancer.url).opened();
  await client.echo('hello');
  const serviceEnded = once(service.connections[0]!, 'end');
  balancer.bytesUntilCut = () => 0;
  balancer.cut();
  await new Promise((resolve) => client.socket.addEventListener('close', resolve));
  t.is((await client.closed()).code, 4510);
  await serviceEnded;
  t.is(node.stats.tunnels, 0);
});

test('if WebSockets hang, the socket opens over HTTP', async (t) => {
  const node = await startNode(t, { sockets: (await startEcho(t)).sockets });
  const balancer = await startBalancer(t, [node]);
  balancer.swallowsUpgrades = true;
  const client = await new Recorded(startClient(t, balancer.url).openSocket('service')).opened();
  t.is(await client.echo('hello'), 'hello');
});

test('when the memory for slow clients is used up, sockets that are not read are closed', async (t) => {
  const node = await startNode(t, { sockets: (await startService(t, flood)).sockets, clientMemory: 8 * 1_024 * 1_024 });
  const client = startClient(t, node.url);
  const sockets = Array.from({ length: 20 }, () => client.openSocket('service'));
  const code = await new Promise((resolve) => {
    for (const socket of sockets) socket.onclose = (event) => resolve(event.code);
  });
  t.is(code, 4408);
  t.true(node.stats.tunnels > 0);
});
