/** The counts of `npm run bench -- traffic`, on clusters so small that they can be calculated. */
import test from 'ava';
import { LoadedCluster } from '../../bench/traffic/cluster.js';
import { type CopyVariant, risksOf, VARIANTS } from '../../bench/traffic/variants.js';

const LIGHT = { perSecond: 1_000, turnMs: 0.25, messages: 1_000 };
const HEAVY = { perSecond: 10_000, turnMs: 5, messages: 3_000 };
const MESSAGES_PER_HEAVY_TURN = 50;
const DATA_BYTES = 128;

function clusterOf(nodes: number, variant: CopyVariant = VARIANTS.halod): LoadedCluster {
  return new LoadedCluster({ seed: 1, nodes, slots: 256, usersPerNode: 100, variant });
}

test('a message at a light load costs a push and a confirmation, and the third copy travels with other frames', (t) => {
  const { frames } = clusterOf(3).measure(LIGHT, 'owner');
  t.true(frames > 1.7 && frames < 2.3, `${frames} frames`);
});

test('the third copy confirms with another frame, and no publish waits for that', (t) => {
  const cluster = clusterOf(12);
  const { frames } = cluster.measure({ ...LIGHT, messages: 3_000 }, 'owner');
  t.true(frames < 2.2, `${frames} frames`);
  t.true(cluster.longestWaitMs < 10, `${cluster.longestWaitMs} ms`);
});

test('a busy node sends one frame a turn to each peer, and each message to two copies', (t) => {
  for (const nodes of [3, 6]) {
    const { frames, bytes } = clusterOf(nodes).measure(HEAVY, 'owner');
    t.is(Math.round(frames * MESSAGES_PER_HEAVY_TURN), nodes - 1);
    t.true(bytes > 2 * DATA_BYTES && bytes < 3 * DATA_BYTES, `${bytes} bytes`);
  }
});

test('messages that enter at any node cost more bytes than those that enter at their owner', (t) => {
  const cluster = clusterOf(3);
  t.true(cluster.measure(HEAVY, 'any').bytes > cluster.measure(HEAVY, 'owner').bytes + DATA_BYTES / 2);
});

test('nodes send frames only to the peers that a variant gives them', (t) => {
  const twoNeighbours: CopyVariant = { copies: (_order, within) => within(1) };
  const { frames } = clusterOf(6, twoNeighbours).measure(HEAVY, 'owner');
  t.is(Math.round(frames * MESSAGES_PER_HEAVY_TURN), 2);
  // 6 of the 20 sets of three nodes are a node with its two neighbours
  t.is(risksOf(twoNeighbours, 6, 256).fatalShare, 6 / 20);
});

test('a message takes little more work in a larger cluster, because a turn leaves idle peers alone', (t) => {
  const [small, large] = [6, 24].map((nodes) => clusterOf(nodes).measure(LIGHT, 'owner').calls) as [number, number];
  t.true(large < 1.2 * small, `${small} and ${large} calls`);
});

test('the same seed gives the same counts', (t) => {
  // the clusters share the head of the last frame, which may save the second one a call
  const { calls, ...sent } = clusterOf(3).measure(LIGHT, 'any');
  t.like(clusterOf(3).measure(LIGHT, 'any'), sent);
});
