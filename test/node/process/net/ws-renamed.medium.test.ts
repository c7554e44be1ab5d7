/** Nodes with a version of ws in which the private parts that halod uses have other names. */
import { once } from 'node:events';
import { Module } from 'node:module';
import { sep } from 'node:path';
import test from 'ava';

const PRIVATE_NAMES =
  /\b(_socket|_receiver|_maxPayload|_loop|_bufferedBytes|_messageLength|_state|_fragmented|setSocket)\b/g;

type Compile = (source: string, file: string, ...rest: unknown[]) => unknown;
const loader = Module.prototype as unknown as { _compile: Compile };
const compile = loader._compile;

// each file of tests has its own modules, so this affects no other file
loader._compile = function (source, file, ...rest) {
  const isWs = file.includes(`${sep}node_modules${sep}ws${sep}`);
  return compile.call(this, isWs ? source.replace(PRIVATE_NAMES, '$1Renamed') : source, file, ...rest);
};

const { bypassesWs, unreadInputBytes } = await import('../../../../lib/node/process/net/ws-internals.js');
const { startCluster, startNode, TestSocket, within } = await import('../../running.js');

test('a node says that it does not recognize ws', async (t) => {
  const warned = new Promise((resolve) =>
    process.on(
      'warning',
      ({ message }) => /does not recognize the installed version of ws/.test(message) && resolve(true),
    ),
  );
  await startNode(t);
  t.true(await within(warned, 'the warning'));
});

test('nodes form a cluster, and serve WebSocket clients with messages of any size', async (t) => {
  const [first, second] = await startCluster(t, 2);
  const client = await new TestSocket(t, `${second!.url}/v1/ws?relay=1&channel=room`).opened();
  await client.waitFor('subscribed');
  // the names have really changed
  t.false(bypassesWs || '_socket' in client.ws || '_receiver' in client.ws);
  t.is(unreadInputBytes(client.ws), 0);
  const texts = ['short', 'é'.repeat(30_000)];
  for (const text of texts) t.is((await first!.publish('room', text)).copies, 2);
  await client.waitFor('message', 2);
  t.deepEqual(
    client.of('message').map(({ data }) => data),
    texts,
  );
  client.ws.ping('there?');
  t.is(String((await once(client.ws, 'pong'))[0]), 'there?');
});
