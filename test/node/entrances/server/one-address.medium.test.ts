/** Nodes with `relay` behind one public address, such as a load balancer's. Clients never see the nodes' own addresses. */
import test from 'ava';
import { connect, type TransportName } from '../../../../lib/client/index.js';
import { balance } from '../../balancer.js';
import { startCluster, TestSocket, until } from '../../running.js';

for (const transport of ['websocket', 'sse'] satisfies TransportName[]) {
  test(`over ${transport}: when a node leaves, its clients go to another one and miss nothing`, async (t) => {
    const nodes = await startCluster(t, 3, { relay: true });
    const { url, sent } = await balance(
      t,
      nodes.map((node) => Number(new URL(node.url).port)),
    );
    const client = connect(url, { user: 'alice', transports: [transport] });
    t.teardown(() => client.close());
    const got: unknown[] = [];
    const room = client.subscribe('room');
    room.on('message', (m) => got.push(m.data));
    await client.ready();
    // over SSE the node's name arrives later, with the stream
    await until(() => client.state.state === 'connected' && client.state.node !== '', 'the connection');
    const { node: id } = client.state as { node: string };
    const leaving = nodes.find((node) => node.id === id)!;
    const [staying] = nodes.filter((node) => node !== leaving);
    const states: string[] = [];
    client.on('state', ({ state }) => states.push(state));
    let count = 0;
    let isLeaving = true;
    const left = leaving.close().finally(() => {
      isLeaving = false;
    });
    while (isLeaving) await staying!.publish('room', count++);
    await left;
    await until(() => got.length === count, 'all messages');
    t.deepEqual(
      got,
      Array.from({ length: count }, (_, i) => i),
    );
    // over SSE, the balancer may try the leaving node again, which refuses, so there may be more states
    if (transport === 'websocket') t.deepEqual(states, ['moving', 'connected']);
    // clients never see a node's port. Only whole numbers count, because a timestamp may contain the same digits
    const ports = nodes.map((node) => new URL(node.url).port);
    const namesPort = new RegExp(`(?<!\\d)(?:${ports.join('|')})(?!\\d)`);
    t.deepEqual(
      sent.filter((text) => namesPort.test(text)),
      [],
    );
  });
}

test('a client is asked to move only when its node leaves, and that node accepts no new clients', async (t) => {
  const nodes = await startCluster(t, 2, { relay: true });
  const socket = new TestSocket(t, `${nodes[0]!.url}/v1/ws?user=alice`);
  const connected = await socket.waitFor('connected');
  // '' is the address that the client already uses
  t.like(connected, { url: '', next: [] });
  const left = nodes[0]!.close();
  t.like(await socket.waitFor('move'), { url: '' });
  const late = new TestSocket(t, `${nodes[0]!.url}/v1/ws?user=bob`);
  await until(() => late.failure !== undefined, 'the refusal');
  t.regex(late.failure!, /503/);
  socket.ws.close();
  await left;
});
