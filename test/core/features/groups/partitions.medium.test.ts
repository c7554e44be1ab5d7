/** After a partition, a group continues with the ledger of one side, and must still get the jobs of both. */
import test from 'ava';
import { GROUP_PREFIX } from '../../../../lib/core/features/groups/names.js';
import type { TestNode } from '../../cluster.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

const LEASE_MS = 1_000;
const GROUP_CHANNEL = `${GROUP_PREFIX}work`;
const CHANNELS = Array.from({ length: 200 }, (_, i) => `job:${i}`);

function holdersOf({ live }: PatternCluster, channel: string): TestNode[] {
  const { placement } = live[0]!.core;
  return placement.table.holdersOf(placement.slotOf(channel)).map((id) => live.find(({ core }) => core.id === id)!);
}

/** Acknowledges all that the group hands out, and returns the jobs. */
function workOffAt(cluster: PatternCluster, node: TestNode): unknown[] {
  const jobs: unknown[] = [];
  for (let batch = cluster.next(100, 0, node); batch.items.length > 0; batch = cluster.next(100, 0, node)) {
    jobs.push(...shown(batch.items.filter(({ gap }) => gap === undefined)));
    cluster.ack(batch, {}, node);
  }
  return jobs;
}

/** The far side has all holders of a channel with one finished job, and the near side has the group's owner. */
function withSides() {
  const cluster = new PatternCluster(5);
  cluster.putGroup('job:*', LEASE_MS);
  const near = cluster.ownerOf(GROUP_CHANNEL);
  const channel = CHANNELS.find((name) => !holdersOf(cluster, name).includes(near))!;
  const send = (job: string, node: TestNode) => cluster.send(job, { channel }, node);
  const workOff = (): unknown[] => workOffAt(cluster, near);
  send('finished', near);
  workOff();
  cluster.run(2_000);
  workOff();
  return { cluster, near, far: holdersOf(cluster, channel), send, workOff };
}

test('a group gets the jobs of a side that had all copies of their channel, but no finished ones', (t) => {
  const { cluster, far, send, workOff } = withSides();
  cluster.isolate(...far);
  cluster.run(10_000);
  t.true(send('far', far[0]!).ok);
  t.deepEqual(workOff(), []);

  cluster.rejoin();
  t.deepEqual(workOff(), ['far']);
});

test('a group gets the jobs that were waiting when all their copies were cut off', (t) => {
  const { cluster, near, far, send, workOff } = withSides();
  send('waiting', near);
  cluster.run(2_000);
  cluster.isolate(...far);
  cluster.run(10_000);
  t.deepEqual(workOff(), []);

  cluster.rejoin();
  t.deepEqual(workOff(), ['waiting']);
});

test('a group keeps an open job that turns out to be a duplicate of one from the other side', (t) => {
  const cluster = new PatternCluster(4);
  cluster.putGroup('job:*', LEASE_MS);
  cluster.run(2_000);
  const owner = cluster.ownerOf(GROUP_CHANNEL);
  const { placement } = owner.core;
  const channel = CHANNELS.find((name) => placement.slotOf(name) === placement.slotOf(GROUP_CHANNEL))!;
  const far = holdersOf(cluster, channel).slice(0, 2);
  const near = cluster.live.find((node) => !far.includes(node))!;
  cluster.isolate(...far);
  cluster.run(10_000);
  t.true(cluster.send('twice', { channel, explicitId: 'id' }, owner).ok);
  t.deepEqual(workOffAt(cluster, near), []);
  t.true(cluster.send('twice', { channel, explicitId: 'id' }, near).ok);
  t.deepEqual(shown(cluster.next(100, 0, near).items), ['twice']);

  // only the heir can tell that the original is late, and it receives the original after the group is loaded again
  const heir = cluster.live.find((node) => !far.includes(node) && node.core.channels.isReadable(channel))!;
  cluster.dropsFramesSilently = false;
  cluster.heal();
  cluster.cut(owner, heir);
  cluster.run(5_000);
  const early = workOffAt(cluster, near);
  cluster.rejoin();
  t.deepEqual([...early, ...workOffAt(cluster, near)], ['twice']);
});
