/** What the first of five nodes concludes about the cluster's health in each situation. Questions that a row omits are answered no. */
import test from 'ava';
import type { ClusterHealth } from '../../../lib/core/log/health.js';
import type { ChannelsOptions } from '../../../lib/core/log/options.js';
import { TestCluster } from '../cluster.js';

const SLOTS = Array.from({ length: 64 }, (_, slot) => slot);
const SETTLED_MS = 20_000;

const QUESTIONS = {
  hasLease: (health, { now }) => health.lease.isValid(now),
  isLinkedToAll: (health, { now }) => health.isLinkedToAll(now),
  hasAllEntries: (health, { now }) => health.hasAllEntries(now),
  isWhole: (health, { now }) => health.isWholeFor(5_000, now),
  expectsNoReturn: (health) => health.expectsNoReturn,
  hadFault: (health, { now }) => health.hadFaultWithin(5_000, now),
  mayLackEntries: (health) => health.mayLackEntries,
  hasLostHolders: (health) => SLOTS.some((slot) => health.hasLostHolders(slot)),
  hasLostOnlyHolder: (health) => SLOTS.some((slot) => health.hasLostOnlyHolder(slot)),
  mayBeSplitting: (health) => health.mayBeSplitting,
  mayBeSplit: (health) => health.mayBeSplit,
  mayBeOutdated: (health, { now }) => health.mayBeOutdated(now, now),
  mayBeOutdatedFromLast: (health, { now, nodes }) => health.mayBeOutdatedFrom(nodes[4]!.core.id, now),
} satisfies Record<string, (health: ClusterHealth, cluster: TestCluster) => boolean>;

type Fault = (cluster: TestCluster) => void;

const kill =
  (count: number): Fault =>
  (cluster) => {
    for (const node of cluster.nodes.slice(-count)) cluster.kill(node);
    cluster.run(SETTLED_MS);
  };

/** Their links stay open, and nothing comes from them. */
const silence =
  (count: number, until: 'suspect' | 'failed'): Fault =>
  (cluster) => {
    const silent = cluster.nodes.slice(-count);
    cluster.dropsFramesSilently = true;
    for (const node of silent) node.alive = false;
    const { membership } = cluster.nodes[0]!.core;
    cluster.runUntil(() => silent.every(({ core }) => membership.get(core.id)?.state === until), 60_000);
    if (until === 'failed') cluster.run(SETTLED_MS);
  };

const join: Fault = (cluster) => {
  cluster.start({ seeds: [0] });
  cluster.runUntil(() => cluster.agreed(6), 20_000);
};

const stall: Fault = (cluster) => {
  cluster.now += 10_000;
  cluster.nodes[0]!.core.tick(cluster.now);
};

const SITUATIONS: [string, Fault, string, Partial<ChannelsOptions>?][] = [
  ['all is well', () => {}, 'hasLease isLinkedToAll hasAllEntries isWhole expectsNoReturn'],
  ['a node has just joined', join, 'hasLease isLinkedToAll expectsNoReturn'],
  ['one node was killed', kill(1), 'hasLease hasAllEntries mayBeOutdatedFromLast'],
  ['two nodes were killed', kill(2), 'hasLease mayLackEntries mayBeOutdatedFromLast'],
  ['three nodes were killed', kill(3), 'hasLease mayLackEntries hasLostHolders mayBeOutdatedFromLast'],
  [
    'one node was killed, and there are no copies',
    kill(1),
    'hasLease hasAllEntries hasLostHolders hasLostOnlyHolder mayBeOutdatedFromLast',
    { copies: 1, acks: 1 },
  ],
  ['one node is silent and has failed', silence(1, 'failed'), 'hasLease hasAllEntries hadFault mayBeOutdatedFromLast'],
  [
    'two nodes are suspected',
    silence(2, 'suspect'),
    'hasLease isLinkedToAll hasAllEntries isWhole hadFault mayBeSplitting',
  ],
  [
    'two nodes are silent and have failed',
    silence(2, 'failed'),
    'hasLease hadFault mayLackEntries mayBeSplitting mayBeSplit mayBeOutdatedFromLast',
  ],
  [
    'this node wakes from a stall',
    stall,
    'hasAllEntries isWhole expectsNoReturn hadFault mayBeOutdated mayBeOutdatedFromLast',
  ],
];

for (const [situation, cause, expected, channels = {}] of SITUATIONS) {
  test(`when ${situation}, these hold: ${expected}`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(5, { channels });
    cluster.run(SETTLED_MS);
    cause(cluster);
    const { health } = cluster.nodes[0]!.core.channels;
    const holding = Object.entries(QUESTIONS).filter(([, ask]) => ask(health, cluster));
    t.is(holding.map(([question]) => question).join(' '), expected);
  });
}
