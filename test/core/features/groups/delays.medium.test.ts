/** Jobs that wait for their group's delay, or for a retry, hold up nothing but their own channel. */
import test from 'ava';
import type { GroupChange } from '../../../../lib/core/features/groups/calls.js';
import { matching, PatternCluster, shown } from '../patterns/cluster.js';

const MINUTE = 60_000;

class WaitingCluster extends PatternCluster {
  put(change: Partial<GroupChange>, group = 'work'): this {
    const settings = { choice: matching('job:*'), leaseMs: 0, ...change };
    this.call((core, answer, now) => core.putGroup(group, settings, answer, now));
    return this;
  }

  /** Publishes each job in a channel of its own. */
  burst(name: string, count: number, padding = ''): void {
    for (let from = 0; from < count; from += 100) {
      const numbers = Array.from({ length: Math.min(100, count - from) }, (_, i) => from + i);
      const sent = numbers.map((n) => this.publish(this.live[0]!, `job:${name}${n}`, name + padding));
      this.runUntil(() => sent.every(({ result }) => result?.ok), 12_000);
    }
  }

  /** Returns the number of jobs that were due. */
  workOff({ fails = false } = {}): number {
    let count = 0;
    for (let batch = this.next(1_000); batch.items.length > 0; batch = this.next(1_000)) {
      count += batch.items.length;
      this.ack(batch, { failed: fails ? [...batch.items.keys()] : [] });
    }
    return count;
  }
}

test('a job comes when its delay is over, and is no lag before that', (t) => {
  const cluster = new WaitingCluster(3).put({ delayMs: 10_000 });
  const sentAt = cluster.now;
  cluster.send('a1', { channel: 'job:a' });
  cluster.run(4_000);
  cluster.send('a2', { channel: 'job:a' });
  t.like(cluster.status(), { lag: 0, delayed: 2, delayMs: 10_000 });
  const secondsOf = (job: string): number => {
    const batch = cluster.next(100, 25_000);
    t.deepEqual([shown(batch.items), cluster.status().lag], [[job], 1]);
    cluster.ack(batch);
    return Math.floor((cluster.now - sentAt) / 1_000);
  };
  t.deepEqual([secondsOf('a1'), secondsOf('a2')], [10, 14]);
});

test('a channel is not ready while its first job runs or waits for a retry, although it has lag', (t) => {
  const cluster = new WaitingCluster(3).put({ backoffMs: MINUTE });
  for (const job of [1, 2]) cluster.send(job, { channel: 'job:a' });
  t.like(cluster.status(), { lag: 2, ready: 1 });
  const batch = cluster.next(1);
  t.like(cluster.status(), { lag: 2, ready: 0 });
  cluster.ack(batch, { failed: [0] });
  t.like(cluster.status(), { lag: 2, leased: 0, ready: 0 });
  cluster.run(MINUTE + 1_000);
  t.like(cluster.status(), { lag: 2, ready: 1 });
});

test('a delay applies only to its own group, and a new one to the jobs that are waiting', (t) => {
  const cluster = new WaitingCluster(3).put({}).put({ delayMs: 10 * MINUTE }, 'later');
  cluster.burst('a', 10);
  t.is(cluster.workOff(), 10);
  cluster.put({ delayMs: 10 * MINUTE }).burst('b', 10);
  t.is(cluster.workOff(), 0);
  t.is(cluster.put({ delayMs: 0 }).workOff(), 10);
});

test('a setting that a worker omits returns to its default, except the lease', (t) => {
  const settings = { delayMs: MINUTE, attempts: 1, backoffMs: MINUTE, whenFull: 'drop', leaseMs: MINUTE } as const;
  const cluster = new WaitingCluster(3).put(settings);
  cluster.burst('a', 10);
  t.like(cluster.status(), { ...settings, lag: 0, delayed: 10 });
  cluster.put({});
  t.like(cluster.status(), { delayMs: 0, attempts: 5, backoffMs: 1_000, whenFull: 'refuse', leaseMs: MINUTE });
  t.is(cluster.workOff(), 10);
});

test('a job that is deleted during its delay never runs', (t) => {
  const cluster = new WaitingCluster(3).put({ delayMs: MINUTE });
  for (const job of ['read', 'unread']) cluster.send(job, { channel: 'job:a', explicitId: job });
  cluster.run(MINUTE / 2);
  cluster.send('read', { channel: 'job:a', kind: 'deletion' });
  t.deepEqual(shown(cluster.next(100, MINUTE).items), ['unread']);
});

test('delayed jobs outlast their retention, a restart of all nodes and a crash, and come no sooner', (t) => {
  const history = { messages: 0, bytes: 10_000, ageMs: 5_000 };
  const cluster = new WaitingCluster(3, { history }, { hasDisks: true }).put({ delayMs: 2 * MINUTE });
  const sentAt = cluster.now;
  cluster.burst('a', 50);
  cluster.run(30_000);
  for (const node of cluster.live) cluster.kill(node);
  for (const node of [...cluster.nodes]) cluster.restart(node);
  cluster.run(30_000);
  cluster.kill(cluster.live[2]!);
  cluster.run(sentAt + 2 * MINUTE - 1_000 - cluster.now);
  t.is(cluster.workOff(), 0);
  cluster.run(2_000);
  t.is(cluster.workOff(), 50);
});

test('a retried dead letter is not delayed again', (t) => {
  const cluster = new WaitingCluster(1).put({ delayMs: MINUTE, attempts: 1 });
  cluster.burst('a', 1);
  cluster.run(MINUTE);
  t.is(cluster.workOff({ fails: true }), 1);
  cluster.run(1_000);
  cluster.call((core, answer, now) => core.retryDeadLetters('work', '', answer, now));
  t.is(cluster.workOff(), 1);
});

for (const [count, bytes] of [
  [6_000, 0],
  [300, 60_000],
] as const) {
  test(`${count} jobs of ${bytes} bytes that wait for a retry hold up no other job, also after a crash`, (t) => {
    const cluster = new WaitingCluster(3).put({ backoffMs: 10 * MINUTE });
    cluster.burst('failing', count, 'x'.repeat(bytes));
    t.is(cluster.workOff({ fails: true }), count);
    for (const fault of [() => {}, () => cluster.kill(cluster.live[2]!)]) {
      fault();
      cluster.burst('healthy', 10);
      t.is(cluster.workOff(), 10);
    }
    t.like(cluster.status(), { lag: count, leased: 0 });
    cluster.run(10 * MINUTE);
    t.is(cluster.workOff(), count);
  });
}

test('thousands of running jobs hold up no other job', (t) => {
  const cluster = new WaitingCluster(3).put({ leaseMs: 10 * MINUTE });
  cluster.burst('slow', 5_000);
  for (let i = 0; i < 1_000; i++) cluster.next(5);
  cluster.burst('quick', 10);
  t.deepEqual([cluster.workOff(), cluster.status().leased], [10, 5_000]);
});
