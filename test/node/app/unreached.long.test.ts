/** The event `unreached`, in the process and at `--events-url`. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import test from 'ava';
import type { NodeEvents } from '../../../lib/node/process/events.js';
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
  await call(nodeOf('polling', false), '/v1/poll?user=polling&relay=1&after=start');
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
