/** After a partition or an outage, a group gets the jobs of both sides, and repeats none that either has finished. */
import test from 'ava';
import { HalodError } from '../../../../lib/base/errors.js';
import type { WorkBatch } from '../../../../lib/core/features/groups/fetch.js';
import { SeededRandom } from '../../../sim/world-random.js';
import type { TestNode } from '../../cluster.js';
import { matching, PatternCluster, shown } from '../patterns/cluster.js';

const LEASE_MS = 1_000;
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

/** The far side has all holders of a channel with one finished job. */
function withSides(options = {}) {
  const cluster = new PatternCluster(5, options, { hasDisks: true });
  cluster.putGroup('job:*', LEASE_MS);
  const near = cluster.live[0]!;
  const channel = CHANNELS.find((name) => !holdersOf(cluster, name).includes(near))!;
  const send = (job: string, node: TestNode) => cluster.send(job, { channel }, node);
  const workOff = (): unknown[] => workOffAt(cluster, near);
  send('finished', near);
  workOff();
  cluster.run(2_000);
  workOff();
  return { cluster, near, far: holdersOf(cluster, channel), channel, send, workOff };
}

function restartAll(cluster: PatternCluster, nodes: readonly TestNode[]): void {
  for (const node of nodes) cluster.restart(node);
  cluster.runUntil(() => cluster.agreed(cluster.nodes.length), 60_000);
  cluster.run(3_000);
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

for (const fault of ['cut off', 'killed'])
  test(`old jobs beyond the retention are kept while the group reads past them and their holders are ${fault}`, (t) => {
    const { cluster, near, far, send, workOff } = withSides({
      history: { messages: 1, bytes: 1_000_000, ageMs: 3_600_000 },
    });
    const jobs = ['first', 'second', 'third'];
    for (const job of jobs) send(job, near);
    cluster.run(120_000);
    if (fault === 'killed') for (const node of far) cluster.kill(node);
    else cluster.isolate(...far);
    cluster.run(10_000);
    t.deepEqual(workOff(), []);
    cluster.run(2_000);

    if (fault === 'killed') restartAll(cluster, far);
    else cluster.rejoin();
    t.deepEqual(workOff(), jobs);
  });

test('jobs of the far side beyond the retention outlast a restart of all nodes minutes later', (t) => {
  const { cluster, near, far, send, workOff } = withSides({
    history: { messages: 1, bytes: 1_000_000, ageMs: 3_600_000 },
  });
  const jobs = ['first', 'second', 'third'];
  cluster.isolate(...far);
  cluster.run(10_000);
  for (const job of jobs) send(job, far[0]!);
  cluster.run(1_000);
  send('near', near);
  t.deepEqual(workOff(), ['near']);
  cluster.run(1_000);
  cluster.dropsFramesSilently = false;
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(5), 60_000);
  send('near', near);
  cluster.run(2_000);
  cluster.ack(cluster.next(100, 0, near), { done: [] }, near);
  cluster.run(120_000);

  for (const node of cluster.live) cluster.kill(node);
  restartAll(cluster, [...cluster.nodes]);
  const done = workOffAt(cluster, cluster.live[0]!).filter((job) => job !== 'near');
  t.deepEqual([...new Set(done)], jobs);
});

test('a group keeps an open job that turns out to be a duplicate of one from the other side', (t) => {
  const cluster = new PatternCluster(4);
  cluster.putGroup('job:*', LEASE_MS);
  cluster.run(2_000);
  const channel = 'job:0';
  const owner = cluster.ownerOf(channel);
  const far = holdersOf(cluster, channel).slice(0, 2);
  const near = cluster.live.find((node) => !far.includes(node))!;
  cluster.isolate(...far);
  cluster.run(10_000);
  t.true(cluster.send('twice', { channel, explicitId: 'id' }, owner).ok);
  t.deepEqual(workOffAt(cluster, near), []);
  t.true(cluster.send('twice', { channel, explicitId: 'id' }, near).ok);
  t.deepEqual(shown(cluster.next(100, 0, near).items), ['twice']);

  // only the heir can tell that the original is late, and it receives the original last
  const heir = cluster.live.find((node) => !far.includes(node) && node.core.channels.isReadable(channel))!;
  cluster.dropsFramesSilently = false;
  cluster.heal();
  cluster.cut(owner, heir);
  cluster.run(5_000);
  const early = workOffAt(cluster, near);
  cluster.rejoin();
  t.deepEqual([...early, ...workOffAt(cluster, near)], ['twice']);
});

test('a single old instance keeps the jobs that it stored before it noticed the partition', (t) => {
  const cluster = new PatternCluster(1);
  const old = cluster.live[0]!;
  cluster.putGroup('job:*', LEASE_MS);
  const options = { seeds: [0], channels: cluster.channels, slots: 16, deployment: 'v2' };
  const fresh = [cluster.start(options), cluster.start(options), cluster.start(options)];
  cluster.runUntil(() => cluster.agreed(4), 20_000);
  cluster.run(2_000);
  const channel = CHANNELS.find((name) => cluster.ownerOf(name) === old)!;
  cluster.isolate(...fresh);
  cluster.publish(old, channel, 'early');
  cluster.run(100);
  cluster.run(10_000);
  t.is(old.core.membership.members().length, 1);
  t.true(cluster.send('late', { channel }, old).ok);
  t.deepEqual(workOffAt(cluster, fresh[0]!), []);

  cluster.rejoin();
  t.deepEqual(workOffAt(cluster, old).sort(), ['early', 'late']);
});

test('a group gets the jobs of a node that has joined the far side, although the near side has never missed it', (t) => {
  const { cluster, near, far, workOff } = withSides();
  cluster.isolate(...far);
  cluster.run(10_000);
  const joiner = cluster.start({ seeds: [far[0]!.index], channels: cluster.channels, slots: 16 });
  cluster.isolate(...far, joiner);
  cluster.dropsFramesSilently = false;
  cluster.run(5_000);
  const channel = CHANNELS.find((name) => joiner.core.channels.isReadable(name))!;
  t.true(cluster.send('far', { channel }, joiner).ok);
  t.deepEqual(workOff(), []);

  cluster.rejoin();
  t.deepEqual(workOffAt(cluster, near), ['far']);
});

test('a group gets the jobs of a node that is cut off just after its restart', (t) => {
  const { cluster, far, send, workOff } = withSides();
  cluster.kill(far[0]!);
  cluster.run(10_000);
  workOff();
  const owner = cluster.restart(far[0]!);
  cluster.runUntil(() => cluster.agreed(5), 60_000);
  cluster.run(1_000);
  cluster.isolate(owner, ...far.slice(1));
  t.true(send('far', owner).ok);
  cluster.run(4_000);
  t.deepEqual(workOff(), []);

  cluster.rejoin();
  t.deepEqual(workOff(), ['far']);
});

test('a group gets the waiting jobs of nodes that were down, although new nodes have become holders', (t) => {
  const { cluster, near, far, channel, send, workOff } = withSides();
  send('waiting', near);
  cluster.run(2_000);
  cluster.read('job:*', 'now', near);
  for (const node of far) cluster.kill(node);
  cluster.run(10_000);
  for (let i = 0; i < 3; i++) cluster.start({ seeds: [near.index], channels: cluster.channels, slots: 16, weight: 8 });
  cluster.run(10_000);
  t.deepEqual(workOff(), []);

  restartAll(cluster, far);
  t.true(holdersOf(cluster, channel).some(({ index }) => index >= 5));
  t.deepEqual(workOff(), ['waiting']);
});

test('a crash after a partition repeats no job from before it', (t) => {
  const cluster = new PatternCluster(5);
  cluster.putGroup('job:*', LEASE_MS);
  const holders = holdersOf(cluster, 'job:0');
  const far = cluster.live.filter((node) => !holders.includes(node));
  cluster.send('finished', { channel: 'job:0' });
  t.deepEqual(workOffAt(cluster, holders[0]!), ['finished']);
  cluster.run(2_000);
  cluster.isolate(...far);
  cluster.run(10_000);
  for (const node of [far[0]!, holders[0]!]) cluster.read('job:*', 'now', node);
  cluster.rejoin();
  workOffAt(cluster, holders[0]!);

  cluster.kill(holders[1]!);
  cluster.run(10_000);
  t.deepEqual(workOffAt(cluster, holders[0]!), []);
});

test('a group gets the waiting jobs of nodes that were down, and repeats none that it has finished meanwhile', (t) => {
  const { cluster, near, far, send, workOff } = withSides();
  send('waiting', near);
  cluster.run(2_000);
  for (const node of far) cluster.kill(node);
  cluster.run(10_000);
  t.true(send('meanwhile', near).ok);
  t.deepEqual(workOff(), ['meanwhile']);

  restartAll(cluster, far);
  t.deepEqual(workOff(), ['waiting']);
});

test('nodes that return repeat no job if each of their slots had another holder', (t) => {
  const cluster = new PatternCluster(5, {}, { hasDisks: true });
  const [near, ...others] = cluster.live;
  const far = others.slice(0, 2);
  const channels = CHANNELS.slice(0, 40);
  cluster.putGroup('job:*', LEASE_MS);
  for (const channel of channels) cluster.send(channel, { channel });
  // the group reads the jobs, but does not get to them
  cluster.ack(cluster.next(1), { done: [] });
  cluster.run(2_000);
  for (const node of far) cluster.kill(node);
  cluster.run(10_000);
  t.deepEqual(workOffAt(cluster, near!).sort(), channels.sort());

  restartAll(cluster, far);
  t.deepEqual(workOffAt(cluster, near!), []);
});

test('the jobs that were finished while nodes were away are not repeated', (t) => {
  for (const isRestart of [false, true]) {
    const cluster = new PatternCluster(5, {}, { hasDisks: true });
    const [near, ...others] = cluster.live;
    const far = others.slice(0, 2);
    const sent: string[] = [];
    const done: unknown[] = [];
    const work = (): void => {
      for (const channel of CHANNELS.slice(0, 30)) {
        sent.push(`${sent.length}`);
        cluster.send(sent.at(-1), { channel }, near);
        done.push(...workOffAt(cluster, near!));
      }
    };
    cluster.putGroup('job:*', LEASE_MS);
    work();
    cluster.run(2_000);
    if (isRestart) for (const node of far) cluster.kill(node);
    // together they would serve, and all jobs would be late for them
    for (const node of far) cluster.isolate(node);
    cluster.run(10_000);
    work();

    if (isRestart) for (const node of far) cluster.restart(node);
    cluster.run(5_000);
    cluster.dropsFramesSilently = false;
    cluster.heal();
    cluster.runUntil(() => cluster.agreed(5), 60_000);
    cluster.run(3_000);
    t.deepEqual([...done, ...workOffAt(cluster, near!)], sent);
  }
});

test('the jobs that follow the restart of nodes are not repeated', (t) => {
  const cluster = new PatternCluster(5, {}, { hasDisks: true });
  const [near, ...others] = cluster.live;
  cluster.putGroup('job:*', LEASE_MS);
  cluster.run(2_000);
  for (const node of others.slice(0, 2)) cluster.kill(node);
  cluster.run(10_000);
  workOffAt(cluster, near!);

  for (const node of others.slice(0, 2)) cluster.restart(node);
  const done: unknown[] = [];
  for (const channel of CHANNELS) {
    cluster.send(channel, { channel }, near);
    done.push(...workOffAt(cluster, near!));
    cluster.run(10);
  }
  t.true(cluster.agreed(5));
  t.deepEqual(done, CHANNELS);
});

test('thousands of jobs from the far side come once and in order, although their owner is killed', (t) => {
  const { cluster, near, far, channel, workOff } = withSides({
    history: { messages: 100, bytes: 1_000_000, ageMs: 3_600_000 },
  });
  const jobs = Array.from({ length: 12_000 }, (_, i) => i);
  cluster.isolate(...far);
  cluster.run(10_000);
  for (const job of jobs) {
    cluster.publish(far[0]!, channel, job);
    if (job % 500 === 499) cluster.run(100);
  }
  t.deepEqual(workOff(), []);

  cluster.rejoin();
  const got: unknown[] = [];
  for (let batches = 10; batches > 0; batches--) {
    const batch = cluster.next(500, 1_000, near);
    got.push(...shown(batch.items.filter(({ gap }) => gap === undefined)));
    cluster.ack(batch, {}, near);
  }
  cluster.kill(cluster.ownerOf(channel));
  cluster.run(10_000);
  t.deepEqual([...got, ...workOffAt(cluster, near)], jobs);
});

test('the jobs of a side without workers run once, although they come as late entries too', (t) => {
  for (const waitMs of [0, 2_000]) {
    const cluster = new PatternCluster(5);
    cluster.putGroup('job:*', LEASE_MS);
    const near = cluster.live[0]!;
    const far = cluster.live.filter((node) => node !== near).slice(0, 2);
    const jobs = Array.from({ length: 6_000 }, (_, i) => i);
    cluster.isolate(...far);
    cluster.run(10_000);
    for (const job of jobs) {
      cluster.publish(far[0]!, CHANNELS[job % CHANNELS.length]!, job);
      if (job % 500 === 499) cluster.run(100);
    }
    workOffAt(cluster, near);

    cluster.dropsFramesSilently = false;
    cluster.heal();
    cluster.runUntil(() => cluster.agreed(5), 60_000);
    cluster.run(waitMs);
    const done = workOffAt(cluster, near);
    cluster.run(3_000);
    done.push(...workOffAt(cluster, near));
    t.is(new Set(done).size, jobs.length);
    t.is(done.length, jobs.length);
  }
});

test('a group goes on while half of the nodes are down, and then gets their jobs', (t) => {
  const cluster = new PatternCluster(6, {}, { hasDisks: true });
  const channels = CHANNELS.slice(0, 40);
  cluster.putGroup('job:*', LEASE_MS);
  cluster.send('finished', { channel: CHANNELS[0]! });
  workOffAt(cluster, cluster.live[0]!);
  for (const channel of channels) cluster.send(channel, { channel });
  cluster.run(2_000);
  const far = holdersOf(cluster, CHANNELS[0]!);
  for (const node of far) cluster.kill(node);
  cluster.run(10_000);
  const done = workOffAt(cluster, cluster.live[0]!);

  restartAll(cluster, far);
  done.push(...workOffAt(cluster, cluster.live[0]!));
  t.deepEqual(done.sort(), channels.sort());
});

test('a node that crashes twice repeats no job because of a gap from before its absence', (t) => {
  const { cluster, far, send, workOff } = withSides();
  cluster.isolate(...far);
  cluster.run(10_000);
  workOff();
  cluster.rejoin();
  workOff();
  cluster.run(15_000);
  send('once', far[0]!);
  t.deepEqual(workOff(), ['once']);

  for (let crashes = 0; crashes < 2; crashes++) {
    const node = cluster.live.find(({ index }) => index === far[0]!.index)!;
    cluster.kill(node);
    cluster.run(3_000);
    workOff();
    restartAll(cluster, [node]);
  }
  cluster.run(15_000);
  t.deepEqual(workOff(), []);
});

test('a group gets the jobs of nodes that are killed in the moment of their return', (t) => {
  for (const delayMs of [0, 100]) {
    const { cluster, far, send, workOff } = withSides();
    cluster.isolate(...far);
    cluster.run(10_000);
    t.true(send('far', far[0]!).ok);
    t.deepEqual(workOff(), []);
    cluster.run(2_000);

    cluster.dropsFramesSilently = false;
    cluster.heal();
    cluster.runUntil(() => cluster.agreed(5), 60_000);
    cluster.run(delayMs);
    for (const node of far) cluster.kill(node);
    restartAll(cluster, far);
    t.true(workOff().includes('far'));
  }
});

test('the first attempt of a publish does not run after its retry is done and trimmed', (t) => {
  const cluster = new PatternCluster(3, { history: { messages: 1, bytes: 1_000_000, ageMs: 3_600_000 } });
  cluster.putGroup('job:*', LEASE_MS);
  const owner = cluster.ownerOf('job:a');
  const other = cluster.live.find((node) => node !== owner)!;
  cluster.isolate(owner);
  for (const job of ['retried', 'given up']) cluster.publish(owner, 'job:a', job, job);
  cluster.run(8_000);
  for (const job of ['retried', 'later', 'last']) cluster.send(job, { channel: 'job:a', explicitId: job }, other);
  t.deepEqual(workOffAt(cluster, other), ['retried', 'later', 'last']);
  cluster.rejoin();
  t.deepEqual(workOffAt(cluster, other), ['given up']);
});

test('a lease that the far side has let expire does not undo the next one on the near side', (t) => {
  const cluster = new PatternCluster(4, { copies: 4 });
  const [near, , ...far] = cluster.live as [TestNode, TestNode, TestNode, TestNode];
  const take = (node: TestNode, limit: number, leaseMs: number) =>
    cluster.call<WorkBatch>((core, answer, now) => core.nextBatch('work', limit, 0, answer, now, { leaseMs }), node);
  cluster.putGroup('job:*');
  for (const channel of ['job:a', 'job:b']) cluster.send(channel, { channel });
  take(near, 2, LEASE_MS);
  cluster.isolate(...far);
  cluster.run(10_000);
  const batch = take(near, 2, 60_000);
  t.deepEqual(shown(take(far[0], 1, LEASE_MS).items), ['job:a']);
  cluster.rejoin();
  cluster.ack(batch);
  t.false(workOffAt(cluster, near).includes('job:b'));
});

test('a node that was down for days repeats no job whose progress the others have forgotten', (t) => {
  const cluster = new PatternCluster(3, {}, { hasDisks: true });
  const [near, , away] = cluster.live as [TestNode, TestNode, TestNode];
  cluster.putGroup('job:*', LEASE_MS);
  for (const channel of CHANNELS) cluster.send(channel, { channel });
  cluster.run(1_000);
  cluster.kill(away);
  t.is(workOffAt(cluster, near).length, CHANNELS.length);
  for (let days = 0; days < 3; days++) {
    cluster.now += 86_400_000;
    cluster.run(15_000);
    for (const channel of CHANNELS) cluster.send('chat', { channel: `other:${channel}` });
  }
  restartAll(cluster, [away]);
  t.deepEqual(workOffAt(cluster, near), []);
});

test('a job that is deleted after the partition is not handed out', (t) => {
  const { cluster, far, channel, workOff } = withSides();
  cluster.isolate(...far);
  cluster.run(10_000);
  for (const job of ['deleted', 'kept']) cluster.send(job, { channel, explicitId: job }, far[0]!);
  workOff();

  cluster.rejoin();
  t.true(cluster.send('deleted', { channel, kind: 'deletion' }).ok);
  t.deepEqual(workOff(), ['kept']);
});

test('a group that was created again during a partition gets no older jobs', (t) => {
  const { cluster, near, far, send, workOff } = withSides();
  send('given up', near);
  cluster.run(2_000);
  cluster.isolate(...far);
  cluster.run(10_000);
  cluster.call((core, answer, now) => core.deleteGroup('work', answer, now), near);
  cluster.putGroup('job:*', LEASE_MS, near);
  cluster.run(1_000);
  send('far', far[0]!);
  workOff();

  cluster.rejoin();
  t.deepEqual(workOff(), ['far']);
});

/** Cuts off or kills random nodes while jobs are published and worked off everywhere. Returns the jobs that never came. */
function lostInPartition(seed: number): string[] {
  const random = new SeededRandom(seed);
  const cluster = new PatternCluster(4 + random.below(3), { copies: 2 + random.below(2) }, { hasDisks: true });
  cluster.jitterMs = random.pick([0, 5, 50]);
  const lost = new Set<string>();
  const done = new Set<unknown>();
  // no job may become a dead letter because its leases keep expiring
  const settings = { choice: matching('job:*'), leaseMs: LEASE_MS, attempts: 100 };
  const putGroup = (node: TestNode) =>
    cluster.call((core, answer, now) => core.putGroup('work', settings, answer, now), node);
  const act = (sides: readonly TestNode[][], isWorking = sides.map(() => random.chance(0.6))): void => {
    for (let steps = 12; steps > 0; steps--) {
      const side = random.below(sides.length);
      const node = random.pick(sides[side]!);
      // both sides may store the same job
      const number = random.below(100);
      const [job, channel] = [`${number}`, CHANNELS[number % 30]!];
      if (cluster.send(job, { channel, explicitId: job }, node).ok) lost.add(job);
      const burst = Array.from({ length: random.chance(0.1) ? 150 : 0 }, (_, i) => `${job} at ${cluster.now}, ${i}`);
      for (const one of burst) if (cluster.send(one, { channel }, node).ok) lost.add(one);
      cluster.run(random.below(400));
      if (!isWorking[side] || random.chance(0.5)) continue;
      try {
        const batch = cluster.next(1 + random.below(3), 0, node);
        if (batch.items.length === 0 || random.chance(0.3)) continue;
        cluster.ack(batch, {}, node);
        for (const job of shown(batch.items)) done.add(job);
      } catch (error) {
        if (!(error instanceof HalodError)) throw error;
        // like `consume`, create the group if this side lacks it
        if (error.code === 'not-found') putGroup(node);
      }
    }
  };
  putGroup(cluster.live[0]!);
  act([cluster.live]);
  const far = cluster.live.slice(-2 - random.below(cluster.live.length - 3));
  const near = cluster.live.filter((node) => !far.includes(node));
  cluster.isolate(...far);
  cluster.run(10_000);
  act([near, far]);
  const restarted = far.filter(() => random.chance(0.3));
  for (const node of restarted) cluster.kill(node);
  act([near]);
  for (const node of restarted) cluster.restart(node);
  cluster.rejoin();
  act([cluster.live]);
  if (random.chance(0.7)) cluster.kill(random.pick(cluster.live));
  cluster.run(15_000);
  for (const job of workOffAt(cluster, cluster.live[0]!)) done.add(job);
  return [...lost].filter((job) => !done.has(job));
}

test('no acknowledged job is skipped after random partitions', (t) => {
  for (const seed of [...Array(20).keys(), 384]) t.deepEqual(lostInPartition(seed), [], `seed ${seed}`);
});
