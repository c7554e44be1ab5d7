/** The event `unreached`, in the process and at `--events-url`. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import test from 'ava';
import { connect } from '../../../lib/client/index.js';
import type { Unreached } from '../../../lib/node/app/unreached.js';
import type { AllContexts } from '../../../lib/node/lifecycle/parts.js';
import type { Node } from '../../../lib/node/node.js';
import type { NodeEvents } from '../../../lib/node/process/events.js';
import { TestLink } from '../link.js';
import { call, startCluster, startNode, TestSocket, TestStream, until } from '../running.js';

type Report = NodeEvents['unreached'][0];
const linesOf = (reports: Report[]) =>
  reports.flatMap(({ user, messages }) => messages.map(({ data }) => `${user} ${data}`));

test('only messages that no connection of their user took on any node are reported, each once', async (t) => {
  const nodes = await startCluster(t, 2);
  const reports: Report[] = [];
  for (const node of nodes) node.on('unreached', (report) => reports.push(report));
  const [node] = nodes;
  const nodeOf = (user: string, isOwner: boolean) =>
    nodes.find(({ id }) => (id === node!.core.locate(`@${user}`).owner.id) === isOwner)!;
  await new TestSocket(t, `${nodeOf('home', true).url}/v1/ws?user=home`).waitFor('subscribed');
  await new TestSocket(t, `${nodeOf('relayed', false).url}/v1/ws?user=relayed&relay=1`).waitFor('subscribed');
  await new TestSocket(t, `${node!.url}/v1/ws?user=other&relay=1&channel=@carol`).waitFor('subscribed', 2);
  for (const user of ['home', 'relayed', 'polling', 'reloading', 'carol']) await node!.publish(`@${user}`, 'hi');
  await node!.deleteMessage('@carol', (await node!.publish('@carol', 'deleted')).id);
  await node!.publish('room', 'hi');
  const { body } = await call(nodeOf('polling', false), '/v1/poll?user=polling&relay=1&after=start');
  await call(nodeOf('polling', true), `/v1/poll?user=polling&relay=1&wait=0&after=${body.position}`);
  await TestStream.open(t, `${nodeOf('reloading', false).url}/v1/subscribe?user=reloading&relay=1&after=start`, {
    accept: 'text/event-stream',
  });
  // each node reports in order, so nothing follows a last message at both
  const users = Array.from({ length: 100 }, (_, i) => `u${i}`);
  for (const each of nodes) await node!.publish(`@${users.find((user) => nodeOf(user, true) === each)}`, 'last');
  await until(() => linesOf(reports).filter((line) => line.endsWith('last')).length === 2);
  t.deepEqual(
    linesOf(reports).filter((line) => !line.endsWith('last')),
    ['carol hi'],
  );
});

/** The name of a user whose own channel the node owns. */
function userAt(node: Node, prefix: string): string {
  const users = Array.from({ length: 200 }, (_, i) => `${prefix}${i}`);
  return users.find((user) => node.core.locate(`@${user}`).owner.id === node.id)!;
}

/** Adds a listener to the first node only, and resolves with its reports once all nodes know of it. */
async function listenAtFirst(nodes: readonly Node[]): Promise<Report[]> {
  const reports: Report[] = [];
  nodes[0]!.on('unreached', (report) => reports.push(report));
  await until(() => nodes.every((node) => ((node['context'] as AllContexts).unreached as Unreached).watches('@user')));
  return reports;
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}, the one node that listens learns what a silent client has missed, and nothing else`, async (t) => {
    const nodes = await startCluster(t, 3, { relay: true });
    const reports = await listenAtFirst(nodes);
    // a load balancer, which passes each connection to the next node
    const link = await TestLink.open(t, ...nodes);
    const users = nodes.flatMap((node) => [userAt(node, 'a'), userAt(node, 'b')]);
    const received: unknown[] = [];
    for (const user of users) {
      const client = connect(link.url, { user, transports: [transport] }).on('message', (m) => received.push(m.data));
      t.teardown(() => client.close());
      await client.ready();
    }
    const publishToAll = (data: string, to = users) =>
      Promise.all(to.map((user) => nodes[0]!.publish(`@${user}`, data)));
    await publishToAll('delivered');
    await until(() => received.length === users.length);
    // each node reports in order, so the delivered messages would come before these
    const offline = nodes.map((node) => userAt(node, 'offline'));
    await publishToAll('offline', offline);
    await until(() => linesOf(reports).length >= offline.length);
    link.stall();
    await publishToAll('missed');
    await until(() => linesOf(reports).length >= offline.length + users.length);
    const expected = [...offline.map((user) => `${user} offline`), ...users.map((user) => `${user} missed`)];
    t.deepEqual(linesOf(reports).sort(), expected.sort());
  });
}

test('a page that begins to poll after a message has not received it', async (t) => {
  const node = await startNode(t);
  const reports = await listenAtFirst([node]);
  await node.publish('@carol', 'hi');
  const { body } = await call(node, '/v1/poll?user=carol&wait=0');
  await call(node, `/v1/poll?user=carol&wait=0&after=${body.position}`);
  await until(() => reports.length > 0);
  t.deepEqual(linesOf(reports), ['carol hi']);
});

test('a node that does not listen forwards large and binary messages once, and its last ones when it leaves', async (t) => {
  const nodes = await startCluster(t, 2);
  const reports = await listenAtFirst(nodes);
  const other = nodes[1]!;
  const channel = `@${userAt(other, 'u')}`;
  const data = ['"😀'.repeat(10_000), new Uint8Array(65_000).fill(7), 'second round', 'last'];
  const reported = () => reports.flatMap(({ messages }) => messages.map((message) => message.data));
  await other.publish(channel, data[0]);
  await other.publish(channel, data[1]);
  await until(() => reported().length >= 2);
  // a report without a receipt would be repeated before this one
  await other.publish(channel, data[2]);
  await until(() => reported().length >= 3);
  await other.publish(channel, data[3]);
  await other.close();
  await until(() => reported().includes('last'));
  // a node that is leaving may repeat a report whose receipt is still on its way
  t.deepEqual(reported().slice(0, 3), data.slice(0, 3));
});

test('--events-url gets unreached messages, all of them before a node has closed', async (t) => {
  const reports: Report[] = [];
  const app = createServer(async (request, response) => {
    reports.push(...(((await json(request)) as { unreached?: Report[] }).unreached ?? []));
    response.end();
  });
  await new Promise<void>((resolve) => app.listen(0, '127.0.0.1', resolve));
  t.teardown(() => void app.close().closeAllConnections());
  const eventsUrl = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
  const node = await startNode(t, { eventsUrl, eventsSecret: 'a secret for events' });
  // they take several requests
  const numbers = Array.from({ length: 500 }, (_, n) => n);
  await Promise.all(numbers.map((n) => node.publish('@carol', n)));
  await node.close();
  t.deepEqual(
    linesOf(reports),
    numbers.map((n) => `carol ${n}`),
  );
});

test('a node closes although the app is down, and says what it could not send', async (t) => {
  const app = createServer((_request, response) => response.writeHead(503).end());
  await new Promise<void>((resolve) => app.listen(0, '127.0.0.1', resolve));
  t.teardown(() => void app.close().closeAllConnections());
  const eventsUrl = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
  const node = await startNode(t, { eventsUrl, eventsSecret: 'a secret for events' });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  await node.publish('@carol', 1);
  await node.close();
  t.regex(warnings.at(-1)!, /stops with 1 unreached/);
});
