/** Clusters of real nodes: where publishes and clients go, and which nodes may join. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { CLOSE } from '../../../lib/base/errors.js';
import type { Node } from '../../../lib/node/node.js';
import { call, post, startCluster, startNode, TestSocket, TestStream, until } from '../running.js';
import { startWithoutWaiting } from '../starting.js';

const SSE = { accept: 'text/event-stream' };

/** Returns a user whose home is not `node`. */
function userOfOtherNode(node: Node): string {
  for (let i = 0; ; i++) if (!node.core.homeOf(`@user${i}`).self) return `user${i}`;
}

test('messages published at any of three nodes reach readers at all nodes exactly once', async (t) => {
  const nodes = await startCluster(t, 3);
  const readers = await Promise.all(
    nodes.map((node) => new TestSocket(t, `${node.url}/v1/ws?channel=room&relay=1`).opened()),
  );
  for (const reader of readers) await reader.waitFor('subscribed');
  for (let i = 0; i < 30; i++) {
    const { status, body } = await post(nodes[i % 3]!, '/v1/publish', { channel: 'room', data: i });
    t.is(status, 200, JSON.stringify(body));
    t.true(body.copies >= 2);
  }
  for (const reader of readers) {
    await reader.waitFor('message', 30);
    t.deepEqual(
      reader.of('message').map((message) => message.data),
      Array.from({ length: 30 }, (_, i) => i),
    );
  }
  for (const node of nodes) t.is((await call(node, '/v1/history/room')).body.messages.length, 30);
});

test("a WebSocket at the wrong node gets the URL of its user's home, and is closed with 4301", async (t) => {
  const nodes = await startCluster(t, 3);
  const user = userOfOtherNode(nodes[0]!);
  const redirected = await new TestSocket(t, `${nodes[0]!.url}/v1/ws`).opened();
  redirected.send({ type: 'connect', user });
  const { url } = await redirected.waitFor('redirect');
  t.is((await redirected.waitForClose()).code, CLOSE.redirect);
  const home = nodes.find((node) => node.url === url)!;
  t.true(home.core.homeOf(`@${user}`).self);
  const client = await new TestSocket(t, `${url}/v1/ws?user=${user}`).opened();
  t.is((await client.waitFor('connected')).node, home.id);
  t.true((await client.waitFor('connected')).next.length > 0, 'the nodes to use if this one dies');
});

test('an anonymous WebSocket is redirected to the owner of its first channel', async (t) => {
  const nodes = await startCluster(t, 2);
  // any channel of the other node
  const channel = `@${userOfOtherNode(nodes[0]!)}`;
  const redirected = await new TestSocket(t, `${nodes[0]!.url}/v1/ws`).opened();
  redirected.send({ type: 'subscribe', channel });
  t.is((await redirected.waitFor('redirect')).url, nodes[1]!.url);
  t.is((await redirected.waitForClose()).code, CLOSE.redirect);
});

test('streams and polls at the wrong node are redirected with 307, also for pages of other origins', async (t) => {
  const nodes = await startCluster(t, 2);
  const user = userOfOtherNode(nodes[0]!);
  for (const path of [`/v1/subscribe?user=${user}&after=start`, `/v1/poll?user=${user}&wait=0`]) {
    const reply = await call(nodes[0]!, path, { headers: { ...SSE, origin: 'http://127.0.0.1:1' } });
    t.is(reply.status, 307);
    t.true(reply.headers.get('location')?.startsWith(nodes[1]!.url + path));
    t.is(reply.headers.get('access-control-allow-origin'), 'http://127.0.0.1:1');
  }
  const followed = await TestStream.open(t, `${nodes[0]!.url}/v1/subscribe?user=${user}`, SSE);
  t.true(followed.response.url.startsWith(nodes[1]!.url));
  await until(() => followed.events.some((each) => each.event === 'subscribed'));
  await post(nodes[0]!, '/v1/publish', { channel: `@${user}`, data: 1 });
  await until(() => followed.messages.length === 1);
  t.is((await call(nodes[1]!, `/v1/poll?user=${user}&wait=0`)).status, 200);
});

test('a client that asks to be relayed is served without a redirect', async (t) => {
  const nodes = await startCluster(t, 2);
  const user = userOfOtherNode(nodes[0]!);
  const socket = await new TestSocket(t, `${nodes[0]!.url}/v1/ws`).opened();
  socket.send({ type: 'connect', user, relay: true });
  t.is((await socket.waitFor('connected')).node, nodes[0]!.id);
  const stream = await TestStream.open(t, `${nodes[0]!.url}/v1/subscribe?user=${user}&relay=1`, SSE);
  await socket.waitFor('subscribed');
  await until(() => stream.events.some((each) => each.event === 'subscribed'));
  await post(nodes[1]!, '/v1/publish', { channel: `@${user}`, data: 'x' });
  t.is((await socket.waitFor('message')).data, 'x');
  await until(() => stream.messages.length === 1);
});

test('a node with --relay never redirects clients', async (t) => {
  const nodes = await startCluster(t, 2, { relay: true });
  const user = userOfOtherNode(nodes[0]!);
  const socket = await new TestSocket(t, `${nodes[0]!.url}/v1/ws?user=${user}`).opened();
  t.is((await socket.waitFor('connected')).node, nodes[0]!.id);
  t.is((await call(nodes[0]!, `/v1/poll?user=${user}&wait=0`)).status, 200);
});

test('presence is the same on every node', async (t) => {
  const nodes = await startCluster(t, 2);
  for (const [i, node] of nodes.entries()) {
    const reader = await new TestSocket(t, `${node.url}/v1/ws?user=u${i}&channel=room&relay=1`).opened();
    // its own channel and the room
    await reader.waitFor('subscribed', 2);
  }
  for (const node of nodes) t.deepEqual((await call(node, '/v1/presence/room')).body.users, ['u0', 'u1']);
});

test('no message is lost when a node leaves', async (t) => {
  const nodes = await startCluster(t, 3);
  for (let i = 0; i < 20; i++) {
    const { status, body } = await post(nodes[i % 3]!, '/v1/publish', { channel: `c${i}`, data: i });
    t.is(status, 200, JSON.stringify(body));
  }
  await nodes[0]!.close();
  for (let i = 0; i < 20; i++) {
    const { body } = await call(nodes[1 + (i % 2)]!, `/v1/history/c${i}`);
    t.deepEqual(
      body.messages.map((message: { data: unknown }) => message.data),
      [i],
    );
  }
  t.is((await post(nodes[1]!, '/v1/publish', { channel: 'after', data: 1 })).status, 200);
});

test('nodes with the same cluster secret replicate to each other', async (t) => {
  const nodes = await startCluster(t, 2, { clusterSecret: 'correct horse battery staple' });
  const published = await post(nodes[0]!, '/v1/publish', { channel: 'room', data: 1 });
  t.is(published.body.copies, 2);
});

for (const [what, own, theirs, warning] of [
  ['without the secret', {}, { clusterSecret: 'the right one' }, /secret: both nodes need the same cluster secret/],
  [
    'with another secret',
    { clusterSecret: 'the wrong one' },
    { clusterSecret: 'the right one' },
    /secret: both nodes need the same cluster secret/,
  ],
  [
    'with the cluster secret but no API key',
    { clusterSecret: 'the right one' },
    { clusterSecret: 'the right one', apiKey: 'the api key' },
    /secret: both nodes need the same cluster secret, API key/,
  ],
  [
    'of another cluster',
    { cluster: 'blue' },
    { cluster: 'green' },
    /differs: --cluster is "blue" here and "green" there/,
  ],
  ['with another --slots', { slots: 64 }, { slots: 128 }, /differs: --slots is 64 here and 128 there/],
  ['with another --copies', { copies: 2 }, { copies: 3 }, /differs: --copies is 2 here and 3 there/],
  ['with another --acks', { acks: 1 }, { acks: 2 }, /differs: --acks is 1 here and 2 there/],
] as const) {
  test(`a node ${what} is refused with the reason, and the cluster keeps working`, async (t) => {
    const member = await startNode(t, theirs);
    const { warnings } = startWithoutWaiting(t, { seeds: [member.url], ...own });
    await until(() => warnings.some((text) => warning.test(text)), String(warning));
    t.is(member.core.cluster().nodes.length, 1);
    const key = { authorization: 'Bearer the api key' };
    t.is((await post(member, '/v1/publish', { channel: 'c', data: 1 }, key)).status, 200);
  });
}

test('a node whose port is in use fails with EADDRINUSE', async (t) => {
  const node = await startNode(t);
  const port = Number(new URL(node.url).port);
  const error = await t.throwsAsync(startNode(t, { port }));
  t.is((error as NodeJS.ErrnoException).code, 'EADDRINUSE');
});

/** Stops all nodes at once, and starts the first again. `channel` has a message, and its owner was another node. */
async function restartFirstOf(t: ExecutionContext, count: number, options: { readonly copies?: number }) {
  const directory = await mkdtemp(join(tmpdir(), 'halod-'));
  const optionsOf = (index: number) => ({ ...options, data: join(directory, String(index)) });
  const first = await startNode(t, optionsOf(0));
  const nodes = [first];
  for (let i = 1; i < count; i++) nodes.push(await startNode(t, { ...optionsOf(i), seeds: [first.url] }));
  await until(() => nodes.every(({ core }) => core.placement.table.members.length === count));
  const channel = `@${userOfOtherNode(first)}`;
  await first.publish(channel, 'before the stop');
  await Promise.all(nodes.map((node) => node.close()));
  const restarted = await startNode(t, optionsOf(0));
  t.teardown(() => restarted.close().then(() => rm(directory, { recursive: true })));
  return { restarted, channel };
}

test('after all nodes were stopped at once, the first one back reports a gap for what it lacks', async (t) => {
  const { restarted, channel } = await restartFirstOf(t, 2, { copies: 1 });
  const { messages, gap } = await restarted.history(channel, { after: 'start' });
  // the other node may have handed the message over before it heard that this one was leaving too
  t.is(messages.length, gap ? 0 : 1);
  t.is(restarted.core.placement.table.members.filter(({ live }) => !live).length, 1);
});

test('after all nodes were stopped at once, the first one back accepts publishes', async (t) => {
  const { restarted, channel } = await restartFirstOf(t, 4, {});
  t.like(await restarted.publish(channel, 'after the stop'), { copies: 1 });
});

test('of two processes with the same identity, the newcomer stops, and its error gives the remedy', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const keyFile = join(directory, 'node.key');
  const first = await startNode(t, { keyFile });
  const peer = await startNode(t, { seeds: [first.url] });
  const message = /still running.*`data` or `keyFile` was copied.*stop the copy/;
  for (const seed of [first, peer]) await t.throwsAsync(startNode(t, { keyFile, seeds: [seed.url] }), { message });
  t.is(peer.core.cluster().nodes.find(({ id }) => id === first.id)?.url, first.url);
  t.like(await first.publish('news', 1), { copies: 2 });
});
