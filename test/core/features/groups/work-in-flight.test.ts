/** An owner cannot see the jobs that other owners have in flight. A group that refuses must have room for all of them. */
import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import type { TestNode } from '../../cluster.js';
import { codeOf } from '../../log/keyed-cluster.js';
import { matching, PatternCluster, shown } from '../patterns/cluster.js';

const MEMORY = 512 * 1024;
const PADDING = 'x'.repeat(4_000);
/** This many jobs take more than the memory of a node. */
const FLOOD = 150;

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

class RefusingCluster extends PatternCluster {
  constructor(nodes: number, options: ConstructorParameters<typeof PatternCluster>[1] = {}) {
    super(nodes, { historyBytesPerNode: MEMORY, ...options });
    const settings = { choice: matching('job:*'), leaseMs: 30_000, whenFull: 'refuse' } as const;
    this.call((core, answer, now) => core.putGroup('work', settings, answer, now));
  }

  channelOf(owner: TestNode): string {
    return upTo(100)
      .map((i) => `job:${i}`)
      .find((channel) => this.ownerOf(channel) === owner)!;
  }

  /** Publishes the jobs `<name>0`, `<name>1` and so on, all at once. */
  sendJobs(node: TestNode, channel: string, name: string, count: number) {
    return upTo(count)
      .map((i) => `${name}${i}`)
      .map((id) => ({ id, sent: this.publish(node, channel, [id, PADDING], id) }));
  }

  /** Waits for all answers, and returns the ids of the jobs that were acknowledged. */
  acknowledgedOf(jobs: ReturnType<RefusingCluster['sendJobs']>): string[] {
    this.runUntil(() => jobs.every(({ sent }) => sent.result !== undefined), 30_000);
    return jobs.filter(({ sent }) => sent.result!.ok).map(({ id }) => id);
  }

  /** The ids of all jobs that the group hands out, and its gaps. */
  workOff(): string[] {
    const done: string[] = [];
    for (let batch = this.next(); batch.items.length > 0; batch = this.next()) {
      done.push(...shown(batch.items).map((data) => (Array.isArray(data) ? data[0] : data)));
      this.ack(batch);
    }
    return done;
  }
}

for (const [kind, name] of [
  ['were also stored elsewhere', 'job'],
  ['no publisher has repeated', 'other'],
] as const) {
  test(`a full group loses no job when a node returns with uncommitted jobs that ${kind}`, (t) => {
    const cluster = new RefusingCluster(3);
    const [node, , cutOff] = cluster.live as [TestNode, TestNode, TestNode];
    const channel = cluster.channelOf(cutOff);
    const before = cluster.acknowledgedOf(cluster.sendJobs(node, channel, 'early', 5));
    cluster.isolate(cutOff);
    t.deepEqual(cluster.acknowledgedOf(cluster.sendJobs(cutOff, channel, 'job', FLOOD)), []);
    const acknowledged = [...before, ...cluster.acknowledgedOf(cluster.sendJobs(node, channel, name, FLOOD))];
    t.true(acknowledged.length * PADDING.length > MEMORY / 2);
    cluster.rejoin();
    t.true(cluster.live.every(({ core }) => core.channels.store.bytes <= MEMORY));
    const done = cluster.workOff();
    const lost = acknowledged.filter((id) => !done.includes(id));
    t.deepEqual(lost, []);
  });
}

for (const nodes of [3, 5]) {
  test(`a group loses no job when ${nodes} owners are flooded at the same moment`, (t) => {
    const cluster = new RefusingCluster(nodes);
    const jobs = cluster.live.flatMap((node, i) => cluster.sendJobs(node, cluster.channelOf(node), `${i}-`, FLOOD));
    const acknowledged = cluster.acknowledgedOf(jobs);
    t.true(acknowledged.length * PADDING.length > MEMORY / 2);
    t.deepEqual(cluster.workOff().sort(), acknowledged.sort());
  });
}

test('a burst that fits into the group is accepted whole, and keeps its order', (t) => {
  const cluster = new RefusingCluster(3);
  const channel = cluster.channelOf(cluster.live[2]!);
  const jobs = cluster.sendJobs(cluster.live[0]!, channel, 'job', 60);
  const ids = jobs.map(({ id }) => id);
  t.deepEqual(cluster.acknowledgedOf(jobs), ids);
  t.deepEqual(cluster.workOff(), ids);
});

test('jobs that wait for earlier commits time out like those commits', (t) => {
  const cluster = new RefusingCluster(3, { ackTimeoutMs: 100, leaseMs: TIMEOUTS.routeMs });
  const [owner, ...copies] = cluster.live as [TestNode, TestNode, TestNode];
  const jobs = cluster.sendJobs(owner, cluster.channelOf(owner), 'job', 60);
  cluster.stall(copies, 500);
  t.deepEqual(new Set(jobs.map(({ sent }) => sent.result && codeOf(sent.result))), new Set(['timeout']));
});

for (const [nodes, cutOff] of [
  [2, 1],
  [4, 2],
  [5, 2],
] as const) {
  test(`a group that both sides fill loses no job when ${cutOff} of ${nodes} nodes are cut off`, (t) => {
    const cluster = new RefusingCluster(nodes);
    const sides = [cluster.live[0]!, cluster.live.at(-1)!];
    cluster.run(2_000);
    cluster.isolate(...cluster.live.slice(-cutOff));
    cluster.run(10_000);
    const acknowledged = sides.map((node, side) =>
      upTo(FLOOD).flatMap((i) => cluster.acknowledgedOf(cluster.sendJobs(node, `job:${i}`, `${side} ${i} `, 1))),
    );
    for (const ofSide of acknowledged) t.true(ofSide.length * PADDING.length > MEMORY / 5);
    const bytesOfAllCopies = acknowledged.flat().length * PADDING.length * Math.min(3, nodes);
    t.true(bytesOfAllCopies / nodes <= (3 / 4) * MEMORY);
    cluster.rejoin();
    const done = cluster.workOff();
    const lost = acknowledged.flat().filter((id) => !done.includes(id));
    t.deepEqual(lost, []);
  });
}
