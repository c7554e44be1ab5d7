/** Replaces all secrets of a running cluster by restarting one node after the other, while no client is refused. */
import test from 'ava';
import { SignJWT } from 'jose';
import type { Node } from '../../../../lib/node/node.js';
import { call, post, startNode, until } from '../../running.js';

const [OLD, NEW] = ['the old secret, of enough bytes', 'the new secret, of enough bytes'] as const;

/** The same value serves as cluster secret, API key and token secret. */
const optionsWith = (...secrets: string[]) => ({ clusterSecret: secrets, apiKey: secrets, tokenSecret: secrets });

function sign(secret: string): Promise<string> {
  return new SignJWT({ sub: 'alice', channels: ['room'] })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime('1h')
    .sign(new TextEncoder().encode(secret));
}

test('two rolling restarts replace all secrets, and every node accepts apps and clients at all times', async (t) => {
  const nodes: Node[] = [];
  const warnings: string[] = [];
  const start = async (secrets: readonly string[]): Promise<Node> => {
    const node = await startNode(t, { ...optionsWith(...secrets), seeds: nodes.map(({ url }) => url) });
    node.on('warning', (text) => warnings.push(text));
    return node;
  };
  const untilAllAlive = () =>
    until(
      () => nodes.every(({ core }) => core.cluster().nodes.filter(({ state }) => state === 'alive').length === 3),
      'three nodes that know each other',
    );
  const checkAccepted = async (secret: string): Promise<void> => {
    const token = await sign(secret);
    for (const node of nodes) {
      const sent = await post(node, '/v1/publish', { channel: 'room', data: 1 }, { authorization: `Bearer ${secret}` });
      t.is(sent.status, 200, JSON.stringify(sent.body));
      const read = await call(node, '/v1/history/room', { headers: { authorization: `Bearer ${token}` } });
      t.is(read.status, 200, JSON.stringify(read.body));
    }
  };
  for (let i = 0; i < 3; i++) nodes.push(await start([OLD]));
  await untilAllAlive();
  for (const secrets of [[NEW, OLD], [NEW]]) {
    for (let i = 0; i < 3; i++) {
      // apps and clients use the new secret only once all nodes accept it, which is after the first round of restarts
      await checkAccepted(secrets.includes(OLD) ? OLD : NEW);
      const [leaving] = nodes.splice(0, 1);
      await leaving!.close();
      nodes.push(await start(secrets));
      await untilAllAlive();
    }
    await checkAccepted(NEW);
  }
  t.deepEqual(
    warnings.filter((text) => text.includes('secret')),
    [],
  );
});
