/** A socket of halod's client survives breaks of its connection, at whichever node the client arrives next. */
import test, { type ExecutionContext } from 'ava';
import * as fc from 'fast-check';
import { WebSocket } from 'ws';
import {
  decodePacket,
  encodePacket,
  type PacketHead,
  SOCKET_SUBPROTOCOL,
  StreamEnd,
  WINDOW_BYTES,
} from '../../../../lib/wire/client/socket-stream.js';
import { testWithOpenssl } from '../../../needs.js';
import { Authority } from '../../process/tls/certificates.js';
import { startCluster, startNode, until } from '../../running.js';
import { numbered, openBy, Recorded, startBalancer, startClient, startEcho } from './services.js';

for (const way of ['websocket', 'poll'] as const) {
  test(`${way}: each byte arrives once and in order, although a balancer cuts connections within packets`, async (t) => {
    const service = await startEcho(t);
    const balancer = await startBalancer(t, await startCluster(t, 3, { sockets: service.sockets, relay: true }));
    const client = await openBy(t, way, balancer.url).opened();
    let connection = 0;
    balancer.bytesUntilCut = () => 150_000 + ((connection++ * 77_777) % 400_000);
    balancer.cut();
    const bytes = numbered(1_500_000);
    client.socket.send(bytes);
    await until(() => client.bytes >= bytes.length || client.isClosed);
    t.true(client.received.equals(bytes));
    t.true(balancer.cuts >= 3);
    t.is(service.connections.length, 1);
    t.false(service.connections[0]!.readableEnded);
  });

  test(`${way}: a socket outlives a node that only forwards it, and closes with 4503 when its own node leaves`, async (t) => {
    const [holder, first, second] = await startCluster(t, 3, { sockets: (await startEcho(t)).sockets, relay: true });
    const balancer = await startBalancer(t, [holder!]);
    const client = await openBy(t, way, balancer.url).opened();
    balancer.targets = [first!];
    balancer.cut();
    t.is(await client.echo('through the first'), 'through the first');
    balancer.targets = [second!];
    await first!.close();
    t.is(await client.echo('through the second'), 'through the second');
    await holder!.close();
    t.is((await client.closed()).code, 4503);
  });

  test(`${way}: a client that was away learns that it was kicked meanwhile`, async (t) => {
    const node = await startNode(t, { sockets: (await startEcho(t)).sockets });
    const balancer = await startBalancer(t, [node]);
    const client = await openBy(t, way, balancer.url, { user: 'ann' }).opened();
    balancer.silence();
    await node.kick('ann', 'service');
    balancer.cut();
    t.is((await client.closed()).code, 4403);
  });
}

test('two ends deliver each byte once and in order, whichever packets are lost or come again', async (t) => {
  const step = fc.oneof(fc.integer({ min: 1, max: 40 }), fc.constantFrom('deliver', 'acknowledge', 'break', 'repeat'));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
      const [sender, receiver] = [new StreamEnd(), new StreamEnd()];
      const [written, read]: [number[], number[]] = [[], []];
      const delivered: Uint8Array[] = [];
      let onTheWay: Uint8Array[] = [];
      const receive = (bytes: Uint8Array | undefined): void =>
        void (bytes && read.push(...receiver.accept(decodePacket(bytes))));
      const act = (what: (typeof steps)[number]): void => {
        if (typeof what === 'number') {
          const bytes = Uint8Array.from({ length: what }, (_, i) => (written.length + i) % 251);
          written.push(...bytes);
          sender.write(bytes);
        } else if (what === 'deliver' && onTheWay.length > 0) {
          delivered.push(onTheWay.shift()!);
          receive(delivered.at(-1));
        } else if (what === 'repeat') receive(delivered[read.length % delivered.length]);
        else if (what === 'acknowledge')
          sender.accept(decodePacket(encodePacket({ at: 0, received: read.length, limit: read.length + 50 })));
        else if (what === 'break') {
          onTheWay = [];
          sender.rewind();
        }
        while (sender.sendable > 0) {
          const [at, data] = sender.take(16);
          onTheWay.push(encodePacket({ at, received: 0, limit: 0 }, data));
        }
      };
      steps.forEach(act);
      for (let i = 0; i <= written.length && sender.pending > 0; i++)
        for (const what of ['deliver', 'acknowledge'] as const) act(what);
      return read.join() === written.join();
    }),
    { seed: 1, numRuns: 100 },
  );
  t.pass();
});

async function openByHand(t: ExecutionContext) {
  const service = await startEcho(t);
  const node = await startNode(t, { sockets: service.sockets });
  const post = (body: Uint8Array<ArrayBuffer> | string) =>
    fetch(`${node.url}/v1/socket/service`, { method: 'POST', body });
  const exchange = async (head: Partial<PacketHead>, text = '') => {
    const response = await post(encodePacket({ at: 0, received: 0, limit: 100, ...head }, Buffer.from(text)));
    const answer = decodePacket(new Uint8Array(await response.arrayBuffer()));
    return { ...answer.head, text: Buffer.from(answer.data).toString() };
  };
  return { node, post, exchange, key: (await exchange({})).key! };
}

test('over HTTP, a repeated packet is dropped, a poll is answered again, and the socket can only be reached with its key', async (t) => {
  const { exchange, key } = await openByHand(t);
  for (let i = 0; i < 2; i++) t.like(await exchange({ key }, 'hello'), { received: 5, text: '' });
  for (let i = 0; i < 2; i++) t.like(await exchange({ key, wait: true }), { at: 0, text: 'hello' });
  t.like(await exchange({ key, wait: true, received: 3 }), { at: 3, text: 'lo' });
  t.like(await exchange({ key: 'guessed', wait: true }), { close: [4510], text: '' });
});

test('an invalid packet is refused, and disturbs nothing else', async (t) => {
  const { node, post, exchange, key } = await openByHand(t);
  const head = { at: 0, received: 0, limit: 0, key };
  const heads = [null, [], {}, { ...head, at: -1 }, { ...head, key: 5 }, { ...head, at: 1 }, { ...head, received: 1 }];
  for (const body of ['', 'no line', ...heads.map((each) => `${JSON.stringify(each)}\nx`)])
    t.is((await post(body)).status, 400, body);
  t.is((await post(new Uint8Array(WINDOW_BYTES / 4))).status, 413);
  const client = await new Recorded(new WebSocket(`${node.url}/v1/socket/service`, SOCKET_SUBPROTOCOL)).opened();
  client.socket.send('no line');
  t.is((await client.closed()).code, 4400);
  t.like(await exchange({ key }, 'hello'), { received: 5 });
  t.is(node.stats.internalErrors, 0);
});

test('a request that is forwarded cannot open a socket, because its origin is not checked', async (t) => {
  const service = await startEcho(t);
  const [first, second] = await startCluster(t, 2, { sockets: service.sockets });
  const body = encodePacket({ at: 0, received: 0, limit: 0 });
  const response = await fetch(`${first!.url}/v1/socket/service?node=${second!.id}`, { method: 'POST', body });
  t.like(decodePacket(new Uint8Array(await response.arrayBuffer())).head, { close: [4400] });
  t.is(service.connections.length, 0);
});

testWithOpenssl('nodes with certificates forward a socket over TLS', async (t) => {
  const authority = await Authority.make(t);
  const options = { ...(await authority.issue('node')), tlsCa: authority.file, sockets: (await startEcho(t)).sockets };
  const [holder, other] = await startCluster(t, 2, options);
  const ca = await authority.readCertificate();
  const exchange = async (url: string, packet: Uint8Array): Promise<PacketHead> => {
    const client = await new Recorded(new WebSocket(url, SOCKET_SUBPROTOCOL, { ca })).opened();
    client.socket.send(packet);
    await until(() => client.bytes > 0);
    client.socket.close();
    return decodePacket(client.chunks[0]!).head;
  };
  const head = { at: 0, received: 0, limit: 0 };
  const { key, node } = await exchange(`${holder!.url}/v1/socket/service`, encodePacket(head));
  const packet = encodePacket({ ...head, key }, Buffer.from('hello'));
  t.like(await exchange(`${other!.url}/v1/socket/service?node=${node}`, packet), { received: 5 });
});

test('a socket stops looking for its node once the client is closed', async (t) => {
  const balancer = await startBalancer(t, [await startNode(t, { sockets: (await startEcho(t)).sockets })]);
  const client = startClient(t, balancer.url);
  const recorded = await new Recorded(client.openSocket('service')).opened();
  balancer.bytesUntilCut = () => 0;
  balancer.cut();
  recorded.socket.send('never arrives');
  await client.close();
  t.is((await recorded.closed()).code, 1006);
});
