/** Deploys that go wrong: new nodes that end before they have replaced the old ones, and canaries that stall. */
import test from 'ava';
import { leaseMsOf, TIMINGS } from '../../lib/core/cluster/membership/options.js';
import { TestCluster, type TestNode } from './cluster.js';

type Options = Partial<typeof OPTIONS>;
const CHANNELS = Array.from({ length: 40 }, (_, i) => `room:${i}`);
const OPTIONS = { slots: 16, timing: TIMINGS.lan, channels: { leaseMs: leaseMsOf(TIMINGS.lan) } };
/** A node that waits because it may itself be cut off takes 36 s. */
const NOTICE_MS = 15_000;

function clusterOf(count: number, options: Options = {}) {
  const cluster = new TestCluster();
  cluster.startAll(count, { ...OPTIONS, ...options, deployment: 'v1' });
  cluster.run(1_000);
  return { cluster, old: [...cluster.nodes] };
}

function start(cluster: TestCluster, count: number, deployment: string, options: Options = {}): TestNode[] {
  const seeds = [cluster.nodes.findIndex(({ alive }) => alive)];
  return Array.from({ length: count }, () => cluster.start({ ...OPTIONS, ...options, seeds, deployment }));
}

/** Returns in the moment in which the last new node is ready. */
function deploy(cluster: TestCluster, count: number, deployment: string, options: Options = {}): TestNode[] {
  const fresh = start(cluster, count, deployment, options);
  cluster.runUntil(() => fresh.every(({ core }) => core.state === 'serving'), 30_000);
  return fresh;
}

/** Returns in the moment in which the first node of the cluster knows all new nodes. */
function beginDeploy(cluster: TestCluster, count: number, deployment: string): TestNode[] {
  const fresh = start(cluster, count, deployment);
  cluster.runUntil(() => fresh.every(({ core }) => cluster.nodes[0]!.core.membership.get(core.id)), 30_000);
  return fresh;
}

/** Returns how many messages were acknowledged. */
function publishAll(cluster: TestCluster, node: TestNode): number {
  const sent = CHANNELS.map((channel) => cluster.publish(node, channel, 1));
  cluster.runUntil(() => sent.every(({ result }) => result !== undefined), 60_000);
  return sent.filter(({ result }) => result!.ok).length;
}

/** Waits until these nodes count no others as members or as lost, and have their leases. */
function untilOnly(cluster: TestCluster, nodes: readonly TestNode[]): void {
  const isWhole = ({ core: { membership, channels } }: TestNode) =>
    [...membership.members(), ...membership.forgotten()].length === nodes.length && channels.health.outage === null;
  cluster.runUntil(() => nodes.every(isWhole), NOTICE_MS);
  cluster.run(1_000);
}

const lacking = (nodes: TestNode[], count: number) =>
  CHANNELS.filter((name) => !nodes.some(({ core }) => core.channels.store.channel(name)?.length === count));

/** The third deploy is a retry, and so is the good one that follows. */
const FAILED_LABELS = ['v2', 'v3', 'v3', 'v4'];
const MOMENTS = { 'while they join': beginDeploy, 'once they are ready': deploy };
const ENDINGS = { 'are killed': 'kill', vanish: 'vanish' } as const;

for (const oldCount of [1, 2, 3])
  for (const newCount of [1, 3])
    for (const [moment, begin] of Object.entries(MOMENTS))
      for (const [ending, end] of Object.entries(ENDINGS)) {
        const failure = `${newCount} new nodes ${ending} ${moment}`;

        test(`a cluster of ${oldCount} keeps working through deploys in which ${failure}`, (t) => {
          const { cluster, old } = clusterOf(oldCount);
          for (const label of FAILED_LABELS) {
            for (const node of begin(cluster, newCount, label)) cluster[end](node);
            untilOnly(cluster, old);
            t.is(publishAll(cluster, old[0]!), CHANNELS.length);
          }
          t.deepEqual(lacking(old, FAILED_LABELS.length), []);
        });

        test(`a good deploy replaces a cluster of ${oldCount} right after deploys in which ${failure}`, (t) => {
          const { cluster, old } = clusterOf(oldCount);
          publishAll(cluster, old[0]!);
          for (const label of FAILED_LABELS) for (const node of begin(cluster, newCount, label)) cluster[end](node);
          const fresh = deploy(cluster, oldCount, 'v4');
          for (const node of old) cluster.kill(node);
          untilOnly(cluster, fresh);
          t.is(publishAll(cluster, fresh[0]!), CHANNELS.length);
          t.deepEqual(lacking(fresh, 2), []);
        });
      }

test('the last old node of a rolling deploy does not continue alone, but the next deploy heals its cluster', (t) => {
  const { cluster, old } = clusterOf(3);
  publishAll(cluster, old[0]!);
  const failed = old.splice(1).flatMap((replaced) => {
    const fresh = deploy(cluster, 1, 'v2');
    cluster.kill(replaced);
    cluster.run(5_000);
    return fresh;
  });
  // this node cannot tell whether it is cut off and about to be killed, which would lose what it has acknowledged alone
  for (const node of failed) cluster.vanish(node);
  cluster.run(60_000);
  t.is(publishAll(cluster, old[0]!), 0);

  const fresh = deploy(cluster, 3, 'v3');
  cluster.kill(old[0]!);
  untilOnly(cluster, fresh);
  t.is(publishAll(cluster, fresh[0]!), CHANNELS.length);
});

for (const count of [2, 3])
  test(`a stalling canary that keeps the label of ${count} running nodes delays only the channels that it owns`, (t) => {
    const { cluster, old } = clusterOf(count);
    const [canary] = deploy(cluster, 1, 'v1') as [TestNode];
    const { placement } = canary.core;
    const ownShare = CHANNELS.filter((name) => placement.ownerOf(placement.slotOf(name)) === canary.core.id);
    for (let round = 0; round < 4; round++) {
      const sent = CHANNELS.map((name) => cluster.publish(old[round % count]!, name, 1));
      cluster.stall([canary], 1_000);
      t.deepEqual(
        CHANNELS.filter((_, i) => !sent[i]!.result?.ok),
        ownShare,
      );
      cluster.runUntil(() => sent.every(({ result }) => result?.ok), 5_000);
    }

    const fresh = deploy(cluster, count, 'v2');
    for (const node of [...old, canary]) cluster.kill(node);
    untilOnly(cluster, fresh);
    t.deepEqual(lacking(fresh, 4), []);
  });

for (const count of [1, 3])
  for (const [ending, end] of Object.entries(ENDINGS))
    test(`a single instance keeps working if ${count} new nodes ${ending} together with its predecessor`, (t) => {
      const { cluster, old } = clusterOf(1);
      const running = deploy(cluster, 1, 'v2');
      publishAll(cluster, running[0]!);
      for (const node of [...old, ...deploy(cluster, count, 'v3')]) cluster[end](node);
      untilOnly(cluster, running);
      t.is(publishAll(cluster, running[0]!), CHANNELS.length);
      t.deepEqual(lacking(running, 2), []);
    });

for (const count of [3, 5])
  test(`a single instance outlives deploys of ${count} nodes that vanish faster than it notices`, (t) => {
    const options = { timing: TIMINGS.wan, channels: { leaseMs: leaseMsOf(TIMINGS.wan) } };
    const { cluster, old } = clusterOf(1, options);
    publishAll(cluster, old[0]!);
    for (const label of FAILED_LABELS) {
      const failing = start(cluster, count, label, options);
      cluster.runUntil(() => failing.every(({ core }) => old[0]!.core.placement.listsAsLive(core.id)), 60_000);
      t.is(old[0]!.core.placement.table.members.length, 1 + count);
      for (const node of failing) cluster.vanish(node);
    }
    const fresh = deploy(cluster, 1, 'v5', options);
    cluster.kill(old[0]!);
    untilOnly(cluster, fresh);
    t.is(publishAll(cluster, fresh[0]!), CHANNELS.length);
    t.deepEqual(lacking(fresh, 2), []);
  });

test('a single instance that was too small to keep every message does not continue alone', (t) => {
  const { cluster, old } = clusterOf(1);
  const fresh = deploy(cluster, 6, 'v2');
  t.is(publishAll(cluster, old[0]!), CHANNELS.length);
  t.notDeepEqual(lacking(old, 1), []);
  for (const node of fresh) cluster.vanish(node);
  cluster.run(60_000);
  t.is(publishAll(cluster, old[0]!), 0);
});

test('a new node takes its slots after 30 seconds if an owner cannot confirm its table', (t) => {
  const { cluster, old } = clusterOf(4);
  cluster.vanish(old.pop()!);
  cluster.run(NOTICE_MS);
  const [node] = start(cluster, 1, 'v2') as [TestNode];
  cluster.cut(node, old[1]!);
  const hasSlots = () => old[0]!.core.placement.listsAsLive(node.core.id);
  // it first waits 15 seconds for that owner's entries
  cluster.run(40_000);
  t.false(hasSlots());
  t.notThrows(() => cluster.runUntil(hasSlots, 10_000));
});
