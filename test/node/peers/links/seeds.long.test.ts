/** Real nodes whose seeds and URLs lead to strangers, to several nodes, or nowhere: each gets a cluster, or a reason. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Server } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { WebSocket, WebSocketServer } from 'ws';
import { freePort } from '../../../../bench/harness/servers.js';
import { connect } from '../../../../lib/client/index.js';
import { createNode, type Node } from '../../../../lib/index.js';
import { peerUrlOf } from '../../../../lib/node/peers/links/addresses.js';
import { withOptionNames } from '../../../../lib/node/process/warnings.js';
import { compareSettings, isOtherRelease, refusalReason } from '../../../../lib/wire/peer/handshake.js';
import { balance } from '../../balancer.js';
import { LASTING_TIMEOUT_MS, startNode, until, within } from '../../running.js';
import { startWithoutWaiting } from '../../starting.js';

async function listen(t: ExecutionContext, server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** The URL of a server that accepts any WebSocket. */
function webSocketServer(t: ExecutionContext, onConnection: (socket: WebSocket) => void): Promise<string> {
  const server = createServer();
  new WebSocketServer({ server }).on('connection', (socket) => onConnection(socket.on('error', () => undefined)));
  return listen(t, server);
}

/** A URL at which no node answers. */
const webServer = (t: ExecutionContext): Promise<string> =>
  listen(
    t,
    createServer((_request, response) => void response.writeHead(404).end()),
  );

const helloOf = (version: number): Buffer =>
  Buffer.concat([Buffer.from(`halod peer ${version}\n`), Buffer.alloc(64, 9)]);
const portOf = (node: Node): number => Number(new URL(node.url).port);
const aliveAt = (node: Node): number => node.core.cluster().nodes.filter(({ state }) => state === 'alive').length;

function warningsOf(node: Node): string[] {
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  return warnings;
}

async function warned(warnings: readonly string[], pattern: RegExp): Promise<string> {
  await until(() => warnings.some((text) => pattern.test(text)), String(pattern), LASTING_TIMEOUT_MS);
  return warnings.find((text) => pattern.test(text))!;
}

test('servers that are not nodes do not keep a node with `bootstrap` from starting', async (t) => {
  const web = await webServer(t);
  const echo = await webSocketServer(t, (socket) => socket.on('message', (data) => socket.send(data)));
  const chatty = await webSocketServer(t, (socket) => socket.send('welcome'));
  const { node, warnings } = startWithoutWaiting(t, { seeds: [web, echo, chatty], bootstrap: true });
  t.true((await warned(warnings, /HTTP 404: no node serves there/)).startsWith(web));
  await until(() => node.state === 'serving');
  t.false(warnings.some((text) => text.includes('release')));
});

test('a seed with another handshake is named, and no second cluster is started or advised', async (t) => {
  const seed = await webSocketServer(t, (socket) => socket.send(helloOf(3)));
  const { node, warnings } = startWithoutWaiting(t, { seeds: [seed], bootstrap: true });
  t.true((await warned(warnings, /runs another release of halod \(handshake 3, here 2/)).startsWith(seed));
  await warned(warnings, /waits for the other nodes/);
  t.is(node.state, 'joining');
  t.false(warnings.some((text) => text.includes('bootstrap')));
});

test('a node says so if one with another handshake connects to it', async (t) => {
  const node = await startNode(t);
  const warnings = warningsOf(node);
  const socket = new WebSocket(peerUrlOf(node.url));
  socket.on('open', () => socket.send(helloOf(1)));
  t.regex(await warned(warnings, /runs another release/), /handshake 1, here 2\); upgrade the older one/);
});

test('releases without a common protocol are both named, within the length of a close reason', (t) => {
  const settings = { cluster: 'c', slots: 64, copies: 3, acks: 2, table: 1 };
  const own = { ...settings, wire: 6, oldestWire: 6, release: '2.0.0-dev' };
  for (const [release, wire] of [
    ['1.0.0-rc.5', 5],
    ['30.0.0', 9],
  ] as const) {
    const refusal = compareSettings(own, { ...settings, wire, oldestWire: wire, release })!;
    t.true(isOtherRelease(refusal));
    t.is(
      refusalReason(refusal),
      `differs: the other node runs ${own.release} (protocol 6), this one ${release} (protocol ${wire}); upgrade one release at a time`,
    );
  }
});

test('nodes that advertise one load balancer and have it as their seed form a cluster, and warn', async (t) => {
  const ports: number[] = [];
  const { url } = await balance(t, ports);
  for (let i = 0; i < 3; i++) ports.push(await freePort());
  const started = ports.map((port) => startWithoutWaiting(t, { port, advertise: url, seeds: [url], relay: true }));
  for (const { warnings } of started) t.regex(await warned(warnings, /another node has the URL/), /--advertise/);
  await until(() => started.every(({ node }) => node.state === 'serving' && aliveAt(node) === 3));
  t.true((await started[0]!.node.publish('room', 1)).copies >= 2);
});

test('a node of another cluster at the address of a failed member stays apart, and both sides say why', async (t) => {
  const first = await startNode(t);
  const second = await startNode(t, { port: await freePort(), seeds: [first.url] });
  await second.close({ drain: false });
  const stranger = await startNode(t, { port: portOf(second) });
  const [here, there] = [warningsOf(first), warningsOf(stranger)];
  t.true((await warned(here, /unknown node/)).includes(stranger.url));
  t.true((await warned(there, /looks for a former member/)).includes(first.url));
  t.deepEqual([aliveAt(first), aliveAt(stranger)], [1, 1]);
});

test('a seed that leaves as planned causes no warning', async (t) => {
  const seed = await startNode(t, { port: await freePort() });
  const { node, warnings } = startWithoutWaiting(t, { seeds: [seed.url] });
  await until(() => node.state === 'serving');
  await seed.close();
  let dials = 0;
  const successor = createServer((_request, response) => {
    dials++;
    response.writeHead(404).end();
  }).listen(portOf(seed), '127.0.0.1');
  t.teardown(() => void successor.close());
  await until(() => dials >= 2);
  t.deepEqual(warnings, []);
});

test('a node that advertises the address of all interfaces is warned', async (t) => {
  const { warnings } = startWithoutWaiting(t, { advertise: 'http://0.0.0.0:7400', insecure: true });
  t.regex(await warned(warnings, /no other machine can connect/), /0\.0\.0\.0:7400/);
});

test('a client of a node that waits for its cluster learns why it gets nothing', async (t) => {
  const { node } = startWithoutWaiting(t, { seeds: [await webServer(t)] });
  await until(() => node.state === 'joining');
  const client = connect(node.url);
  t.teardown(() => client.close());
  const errors: string[] = [];
  client.on('error', ({ message }) => errors.push(message));
  client.subscribe('room').on('message', () => undefined);
  t.regex(await warned(errors, /waits/), /other nodes of its cluster/);
});

test('messages for an app name options as the app writes them', (t) => {
  t.is(
    withOptionNames('add --trust-proxy 10.0.0.1, a --seed and --history-age, not --unknown or a--host'),
    'add `trustProxy` 10.0.0.1, a `seeds` and `historyAgeMs`, not --unknown or a--host',
  );
});

test('a node whose seed does not answer warns that it waits, and joins once the seed runs', async (t) => {
  const port = await freePort();
  const { warnings } = startWithoutWaiting(t, { seeds: [`http://127.0.0.1:${port}`] });
  await warned(warnings, /connection refused/);
  await warned(warnings, /waits for the other nodes .*bootstrap/);
  const seed = await startNode(t, { port });
  await t.notThrowsAsync(until(() => seed.core.cluster().nodes.length === 2));
});

test('while a node waits for its seeds, the process emits a warning that says why', async (t) => {
  const [server, other] = [createServer(), createServer()];
  await listen(t, server);
  const port = await freePort();
  const host = `127.0.0.1:${port}`;
  const warning = new Promise<string>((resolve) => {
    process.on('warning', ({ message }) => message.includes(host) && resolve(message));
  });
  const waiting = createNode({ server, seeds: [host], insecure: true });
  t.regex(await within(warning, 'a warning', LASTING_TIMEOUT_MS), /connection refused/);
  await once(other.listen(port, '127.0.0.1'), 'listening');
  t.teardown(() => void other.close());
  for (const node of await Promise.all([createNode({ server: other, insecure: true }), waiting])) {
    t.teardown(() => node.close({ drain: false }));
    t.is(node.state, 'serving');
  }
});
