/** A real node gets corrupted frames from authenticated members. */
import test, { type ExecutionContext } from 'ava';
import { signedBytes } from '../../../../lib/core/cluster/membership/record.js';
import { linkSecrets, localNode } from '../../../../lib/node/lifecycle/core-options.js';
import type { Node } from '../../../../lib/node/node.js';
import { loadIdentity } from '../../../../lib/node/peers/identity.js';
import { PeerLinks } from '../../../../lib/node/peers/links/peer-links.js';
import { encodeMembership } from '../../../../lib/wire/peer/membership.js';
import { TestCluster } from '../../../core/cluster.js';
import { honestFrames } from '../../../core/hostile-frames.js';
import { frameOf, mutateFrame } from '../../../core/mutations.js';
import { SeededRandom } from '../../../sim/world-random.js';
import { post, startNode, until } from '../../running.js';

const ROGUES = 12;
const FRAMES_PER_ROGUE = 300;
const SEED = 7;

/** Joins `node` as a new member, and sends it these frames until it closes the link. */
async function attack(t: ExecutionContext, node: Node, frames: Iterable<Uint8Array>): Promise<void> {
  const identity = await loadIdentity({ data: '', keyFile: '' });
  const { options } = node;
  // the member's URL, where nothing listens
  const url = 'http://127.0.0.1:1';
  let isUp = false;
  let isClosed = false;
  const links = new PeerLinks(
    localNode(options, identity, url, linkSecrets(options)),
    {
      tls: () => ({}),
      onUp: () => {
        isUp = true;
      },
      onDown: () => {
        isClosed = true;
      },
      onDialFailed: () => undefined,
      onFrame: () => undefined,
      onQuiet: () => undefined,
      onHandshakeFailed: () => undefined,
      belongs: () => true,
      countAtUrlOf: () => 0,
      onOriginalFound: () => undefined,
      proofOfSuccessor: () => null,
    },
    () => undefined,
  );
  t.teardown(() => links.stop());
  links.dial(node.url);
  await until(() => isUp, 'the link to come up');
  const fields = {
    id: identity.id,
    key: identity.publicKey,
    generation: identity.generation,
    incarnation: 0,
    state: 'alive',
    url,
    weight: 1,
    zone: '',
    version: '0',
  } as const;
  const record = { ...fields, signature: identity.sign(signedBytes(options.cluster, fields)) };
  links.sendFrame(
    node.id,
    node.url,
    // without digests of its state
    frameOf('', '', [encodeMembership({ type: 'news', records: [record], claims: [] })]),
  );
  for (const frame of frames) if (!isClosed) links.sendFrame(node.id, node.url, frame);
  // invalid, so the node closes the link even if all changes were harmless
  links.sendFrame(node.id, node.url, new Uint8Array(1));
  await until(() => isClosed, 'the link to be closed');
  links.stop();
}

test('members that send corrupted frames lose their links, and the node continues', async (t) => {
  const node = await startNode(t, { clusterSecret: 'of the cluster', copies: 1, preset: 'local' });
  const random = new SeededRandom(SEED);
  const cluster = new TestCluster(SEED);
  cluster.startAll(3);
  // valid, from a simulated cluster
  const frames = honestFrames(cluster, cluster.nodes[2]!, random);
  for (let i = 0; i < ROGUES; i++) {
    await attack(
      t,
      node,
      Array.from({ length: FRAMES_PER_ROGUE }, () => mutateFrame(random.pick(frames), random)),
    );
  }
  t.is(node.state, 'serving');
  await until(() => node.core.cluster().nodes.filter(({ state }) => state !== 'failed').length === 1);
  t.is((await post(node, '/v1/publish', { channel: 'room', data: 1 })).status, 200);
});
