/** The first node has no seed and no disk. After its restart it is a cluster of its own, until the others find it. */
import test from 'ava';
import type { ChannelsOptions } from '../../../../lib/core/log/options.js';
import type { TestNode } from '../../cluster.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

const CHANNELS = [...'abcdefghijklmnopqrst'].map((name) => `order:${name}`);

function running(count: number, options: Partial<ChannelsOptions> = {}) {
  const cluster = new PatternCluster(count, options);
  const [first, other] = cluster.nodes as [TestNode, TestNode];
  const send = (label: string, node: TestNode): string[] =>
    CHANNELS.map((channel) => {
      if (!cluster.send(`${label} ${channel}`, { channel }, node).ok) throw new Error(`${label} was refused`);
      return `${label} ${channel}`;
    });
  const work = (node: TestNode): unknown[] => {
    const done: unknown[] = [];
    for (let batch = cluster.next(100, 0, node); batch.items.length > 0; batch = cluster.next(100, 0, node)) {
      done.push(...shown(batch.items));
      cluster.ack(batch, {}, node);
    }
    return done.sort();
  };
  const restartFirst = (): TestNode => {
    cluster.kill(first);
    cluster.runUntil(() => cluster.agreed(count - 1), 60_000);
    const lone = cluster.start({ channels: cluster.channels, slots: 16, url: first.url });
    for (const node of cluster.nodes) if (node !== lone) cluster.cut(lone, node);
    cluster.run(2_000);
    return lone;
  };
  return { cluster, other, send, work, restartFirst };
}

for (const [count, options] of [
  [2, {}],
  [3, {}],
  [3, { acks: 1 }],
  [3, { copies: 2 }],
  [6, {}],
  [6, { copies: 2 }],
] as const) {
  const name = `${count} nodes with ${JSON.stringify(options)}`;

  test(`${name}: groups and readers get only what they lack after the merge`, (t) => {
    const { cluster, other, send, work, restartFirst } = running(count, options);
    cluster.putGroup('order:*');
    send('old', other);
    const lone = restartFirst();
    const stored = send('lone', lone);
    send('meanwhile', other);
    work(other);
    const { position } = cluster.readAll('order:*', 'start', other);
    const expected = [...stored, ...send('waiting', other)].sort();
    cluster.rejoin();
    t.deepEqual(work(other), expected);
    t.deepEqual(shown(cluster.readAll('order:*', position, other).items).sort(), expected);
  });

  for (const last of ['the lone node', 'the cluster'])
    test(`${name}: a group that was created again skips and repeats no job, if ${last} has worked last`, (t) => {
      const { cluster, other, send, work, restartFirst } = running(count, options);
      cluster.putGroup('order:*');
      const sent = send('old', other);
      const done = work(other);
      sent.push(...send('waiting', other));
      const lone = restartFirst();
      sent.push(...send('before the group', lone));
      cluster.putGroup('order:*', 30_000, lone);
      sent.push(...send('meanwhile', other));
      const finishedAlone = send('lone', lone);
      cluster.run(count === 3 ? 120_000 : 1_000);
      t.deepEqual(work(lone), finishedAlone);
      sent.push(...send('unfinished', lone));
      cluster.next(5, 0, lone);
      if (last === 'the cluster') done.push(...work(other));
      cluster.rejoin();
      cluster.run(30_000);
      t.deepEqual([...done, ...work(other)].sort(), sent.sort());
    });
}

test('a group that only the lone node has gets each job since its creation', (t) => {
  const { cluster, other, send, work, restartFirst } = running(3);
  send('old', other);
  const lone = restartFirst();
  cluster.putGroup('order:*', 30_000, lone);
  cluster.run(10);
  const missed = send('meanwhile', other);
  const finishedAlone = send('lone', lone);
  t.deepEqual(work(lone), finishedAlone);
  cluster.readAll('order:*', 'start', other);
  cluster.rejoin();
  t.deepEqual(
    work(other).filter((job) => !finishedAlone.includes(job as string)),
    missed,
  );
});

test('a reader that has moved to the lone node gets what the cluster stored meanwhile, but nothing older', (t) => {
  const { cluster, other, send, restartFirst } = running(3);
  send('old', other);
  const before = cluster.readAll('order:*', 'start', other);
  const lone = restartFirst();
  const missed = send('meanwhile', other);
  send('lone', lone);
  const { position } = cluster.readAll('order:*', before.position, lone);
  cluster.rejoin();
  t.deepEqual(shown(cluster.readAll('order:*', position, lone).items).sort(), missed);
});

/** Jobs wait beyond their retention, and the restarted first node has created their group again while it is alone. */
function withGroupCreatedAgain() {
  const { cluster, other, send, work, restartFirst } = running(3, {
    history: { messages: 1, bytes: 1e6, ageMs: 5_000 },
  });
  cluster.putGroup('order:*');
  const waiting = [...send('1', other), ...send('2', other)];
  cluster.run(120_000);
  cluster.putGroup('order:*', 30_000, restartFirst());
  return { cluster, other, work, waiting };
}

test('a group that was created again does not release the jobs that wait beyond retention', (t) => {
  const { cluster, other, work, waiting } = withGroupCreatedAgain();
  cluster.rejoin();
  t.deepEqual(work(other), waiting);
});

test('an unused group from before the cluster grew wins against the one that was created again', (t) => {
  const cluster = new PatternCluster(1);
  const first = cluster.nodes[0]!;
  cluster.putGroup('order:*');
  cluster.send('waiting', { channel: 'order:a' });
  cluster.add();
  cluster.add();
  cluster.kill(first);
  cluster.run(1_000);
  cluster.putGroup('order:*', 30_000, cluster.start({ channels: cluster.channels, slots: 16, url: first.url }));
  cluster.rejoin();
  t.deepEqual(shown(cluster.next().items), ['waiting']);
});

for (const where of ['in the cluster', 'at the lone node'])
  test(`a group that was deleted ${where} and then created at the lone node gets the new jobs of both`, (t) => {
    const { cluster, other, send, work, restartFirst } = running(3);
    cluster.putGroup('order:*');
    send('old', other);
    const lone = restartFirst();
    const node = where === 'in the cluster' ? other : lone;
    cluster.putGroup('order:*', 30_000, node);
    cluster.call((core, answer, now) => core.deleteGroup('work', answer, now), node);
    cluster.run(10);
    cluster.putGroup('order:*', 30_000, lone);
    cluster.run(10);
    const missed = send('meanwhile', other);
    t.deepEqual(work(lone), []);
    const stored = send('lone', lone);
    cluster.rejoin();
    t.deepEqual(work(other), [...stored, ...missed]);
  });

test("with one copy, a reader gets the lone node's messages although their former owners never receive them", (t) => {
  const { cluster, other, send, restartFirst } = running(3, { copies: 1, acks: 1 });
  const stored = send('lone', restartFirst());
  cluster.run(1_000);
  const { position } = cluster.readAll('order:*', 'start', other);
  cluster.rejoin();
  t.deepEqual(shown(cluster.readAll('order:*', position, other).items).sort(), stored);
});

test("the cluster's hold does not release the lone node's jobs that wait beyond retention", (t) => {
  const { cluster, other, send, work, restartFirst } = running(3, {
    history: { messages: 1, bytes: 1e6, ageMs: 5_000 },
  });
  cluster.putGroup('order:*');
  const lone = restartFirst();
  cluster.putGroup('order:*', 30_000, lone);
  const waiting = [...send('1', lone), ...send('2', lone)];
  cluster.run(120_000);
  send('meanwhile', other);
  work(other);
  cluster.run(1_000);
  cluster.rejoin();
  t.deepEqual(work(other), waiting);
});

test("a group that was created again releases no waiting job if the cluster's hold arrives long before the merge", (t) => {
  const { cluster, other, work, waiting } = withGroupCreatedAgain();
  cluster.delayMs = 300;
  cluster.heal();
  cluster.run(5_000);
  cluster.delayMs = 1;
  cluster.rejoin();
  t.deepEqual(work(other), waiting);
});

test("with one acknowledgement, a merged node serves no reads until it has heard from its slots' former owner", (t) => {
  const { cluster, other, send, restartFirst } = running(2, { acks: 1 });
  send('old', other);
  const { channels } = restartFirst().core;
  const readable = (): string[] => CHANNELS.filter((channel) => channels.isReadable(channel));
  cluster.heal();
  cluster.runUntil(() => channels.store.lone.hasMerged, 10_000);
  cluster.stall([other], 2_000);
  t.deepEqual(readable(), [], 'it would answer without the history of the cluster');
  cluster.rejoin();
  t.not(readable().length, 0);
});
