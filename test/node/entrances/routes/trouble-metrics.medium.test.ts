/** The metrics show a fault for as long as it needs an operator. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { formatStatus } from '../../../../lib/cli/status.js';
import { healthOf } from '../../../../lib/console/health.js';
import type { Node } from '../../../../lib/node/node.js';
import { call, post, startNode, TestSocket, until, untilSettled } from '../../running.js';

const SECRET = 'the secret of a test';

async function metricsOf(node: Node): Promise<string> {
  return (await call(node, '/metrics', { headers: { authorization: `Bearer ${SECRET}` } })).body;
}

test('a full node counts the clients that it refuses, and warns once', async (t) => {
  const node = await startNode(t, { apiKey: [SECRET] });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  while (!node.core.balance.isFull) node.core.balance.addClientWithoutSession();
  t.like(await call(node, '/v1/subscribe?channel=a'), { status: 429 });
  await t.throwsAsync(new TestSocket(t, `${node.url}/v1/ws`).opened(), { message: /429/ });
  const metrics = await metricsOf(node);
  t.regex(metrics, /^halod_refused_total\{why="full"\} 2$/m);
  t.regex(metrics, /^halod_connections_ratio 1$/m);
  t.is(warnings.filter((text) => text.includes('raise ulimit -n')).length, 1);
});

for (const [hook, optionsFor, counter] of [
  ['auth-url', (authUrl: string) => ({ authUrl }), 'authFailures'],
  ['publish-url', (publishUrl: string) => ({ publishUrl, apiKey: false as const }), 'publishHookFailures'],
  ['events-url', (eventsUrl: string) => ({ eventsUrl, eventsSecret: [SECRET] }), 'webhookFailures'],
  ['token-jwks', (tokenJwks: string) => ({ tokenJwks, tokenAudience: ['a'], tokenIssuer: 'i' }), 'keySetFailures'],
] as const) {
  test(`failed calls of --${hook} are counted`, async (t) => {
    const app = createServer((_, response) => response.writeHead(500).end()).listen(0, '127.0.0.1');
    t.teardown(() => void app.close());
    await once(app, 'listening');
    const url = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
    const node = await startNode(t, { apiKey: [SECRET], ...optionsFor(url) });
    new TestSocket(t, `${node.url}/v1/ws?user=ann`);
    await post(node, '/v1/publish', { channel: '@bob', data: 1 });
    await until(() => node.stats[counter] > 0, 'a failed call');
    t.regex(await metricsOf(node), new RegExp(`halod_hook_failures_total\\{hook="${hook}"\\} [1-9]`));
  });
}

test('a node no longer counts as failed once a new one runs at its URL', async (t) => {
  const witness = await startNode(t);
  const options = { port: await freePort(), seeds: [witness.url] };
  const lost = await startNode(t, options);
  await untilSettled([witness, lost]);
  await lost.close({ drain: false });
  await until(() => witness.core.membership.get(lost.id)?.state === 'failed', 'the failure');
  t.regex(await metricsOf(witness), /halod_members\{state="failed"\} 1/);
  await untilSettled([witness, await startNode(t, options)]);
  t.notRegex(await metricsOf(witness), /state="failed"/);
  const { body: cluster } = await call(witness, '/v1/cluster');
  t.regex(formatStatus(cluster)[0]!, /2 of 2 nodes live/);
  t.false(healthOf(cluster).some(({ title }) => title.includes('failed')));
});
