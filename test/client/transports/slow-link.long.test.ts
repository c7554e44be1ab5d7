/** A client on a link so slow that one frame takes longer than the client, or the node, tolerates silence. */
import { once } from 'node:events';
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { connect } from '../../../lib/client/index.js';
import { startNode } from '../../node/running.js';

const DATA = 'x'.repeat(60_000);
const PACKET_BYTES = 1_000;

/** A proxy in front of the node, through which `DATA` takes this long in each direction. Returns its URL. */
async function slowLink(t: ExecutionContext, nodeUrl: string, dataMs: number): Promise<string> {
  async function* throttle(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      for (let at = 0; at < chunk.length; at += PACKET_BYTES) {
        const packet = chunk.subarray(at, at + PACKET_BYTES);
        yield await sleep((dataMs * packet.length) / DATA.length, packet, { ref: false });
      }
    }
  }
  const sockets: Socket[] = [];
  const proxy = createServer((client) => {
    const node = connectTcp(Number(new URL(nodeUrl).port), '127.0.0.1');
    sockets.push(client, node);
    pipeline(client, throttle, node, () => {});
    pipeline(node, throttle, client, () => {});
  }).listen(0, '127.0.0.1');
  t.teardown(() => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(proxy, 'listening');
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  const slowClient = async (t: ExecutionContext) => {
    const node = await startNode(t);
    await node.publish('room', DATA);
    const client = connect(await slowLink(t, node.url, TIMEOUTS.queryMs + 1_000), { transports: [transport] });
    t.teardown(() => client.close());
    return client;
  };

  test(`over ${transport}, a slow client gets a page of history`, async (t) => {
    const { messages } = await (await slowClient(t)).history('room');
    t.true(messages[0]?.data === DATA);
  });

  test(`over ${transport}, a slow client gets the message that it has missed`, async (t) => {
    const room = (await slowClient(t)).subscribe('room', { after: 'start' });
    const { value } = await room[Symbol.asyncIterator]().next();
    t.true(value?.data === DATA);
  });
}

test("a node keeps a client whose answer to a ping waits behind the client's own frame", async (t) => {
  const node = await startNode(t);
  // the first connection of a node is pinged at the end of a round, and its frame is still on the way after the time to answer
  const frameMs = TIMEOUTS.clientPingMs + TIMEOUTS.clientPongMs + 2_000;
  const client = connect(await slowLink(t, node.url, frameMs), {
    transports: ['websocket'],
    publishDeadlineMs: 2 * frameMs,
  });
  t.teardown(() => client.close());
  await client.ready();
  const states: unknown[] = [];
  client.on('state', (state) => states.push(state));
  await client.publish('room', DATA);
  t.deepEqual(states, []);
});
