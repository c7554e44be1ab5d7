/** A group decides how long it tries a job. Its dead letters are kept for a week, and can be run again. */
import test from 'ava';
import type { GroupChange } from '../../../../lib/core/features/groups/calls.js';
import type { RetriedPage } from '../../../../lib/core/features/groups/dead-letter-retry.js';
import type { WorkBatch } from '../../../../lib/core/features/groups/fetch.js';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import { LongestLimits } from '../../../../lib/core/log/storage/longest-limits.js';
import { workMessageOf } from '../../../../lib/node/services/groups/work-messages.js';
import { matching, PatternCluster } from '../patterns/cluster.js';

const DAY = 86_400_000;
const FAILED = '#failed:work';
const dataOf = ({ items }: WorkBatch): unknown[] => items.map((item) => item.gap ?? workMessageOf(item).data);

class FailingCluster extends PatternCluster {
  put(change: Partial<GroupChange>): void {
    const settings = { choice: matching('job:*'), leaseMs: 0, ...change };
    this.call((core, answer, now) => core.putGroup('work', settings, answer, now));
  }

  burst(channel: string, jobs: readonly unknown[]): void {
    const sent = jobs.map((data) => this.publish(this.live[0]!, channel, data));
    this.runUntil(() => sent.every(({ result }) => result?.ok), 12_000);
  }

  /** Returns the data of all jobs that the group hands out. */
  workOff({ fails = false } = {}): unknown[] {
    const got: unknown[] = [];
    for (let batch = this.next(1_000); batch.items.length > 0; batch = this.next(1_000, 200)) {
      got.push(...dataOf(batch));
      this.ack(batch, { failed: fails ? [...batch.items.keys()] : [] });
    }
    return got;
  }

  withDeadLetters(jobs: readonly unknown[]): this {
    this.put({ attempts: 1 });
    this.burst('job:a', jobs);
    this.workOff({ fails: true });
    return this;
  }

  retry(cursor = ''): RetriedPage {
    return this.call((core, answer, now) => core.retryDeadLetters('work', cursor, answer, now));
  }

  failOver(channel: string): void {
    this.kill(this.ownerOf(channel));
    this.runUntil(() => this.agreed(this.live.length), 60_000);
  }

  restartAll(laterMs = 0): void {
    const nodes = this.live;
    for (const node of nodes) this.kill(node);
    this.clockSkewMs += laterMs;
    for (const node of nodes) this.restart(node);
    this.run(15_000);
  }

  get letters(): { kept: number; dropped: number } {
    const { store } = this.ownerOf(FAILED).core.channels;
    return {
      kept: store.channel(FAILED)?.messages ?? 0,
      dropped: store.holds.ofDeadLetters(FAILED)!.droppedDeadLetters,
    };
  }
}

test('attempts and the waits between them outlast a restart and a failover', (t) => {
  const cluster = new FailingCluster(3, {}, { hasDisks: true });
  cluster.put({ attempts: 3, whenFull: 'refuse', backoffMs: 20_000 });
  cluster.burst('job:a', ['a1']);
  let batch = cluster.next();
  const waits = [() => cluster.restartAll(), () => cluster.failOver('job:a')].map((fault) => {
    const failedAt = cluster.now;
    cluster.ack(batch, { failed: [0] });
    fault();
    batch = cluster.next(1, 60_000);
    return Math.floor((cluster.now - failedAt) / 2_000) * 2;
  });
  t.deepEqual(waits, [20, 40]);
  cluster.ack(batch, { failed: [0] });
  cluster.run(1_000);
  t.like(cluster.status(), { attempts: 3, backoffMs: 20_000, whenFull: 'refuse', lag: 0, setAside: 1 });
});

test('lower settings apply to a job that is already waiting', (t) => {
  const cluster = new FailingCluster(1);
  cluster.put({ backoffMs: DAY });
  cluster.burst('job:a', ['a1']);
  cluster.workOff({ fails: true });
  cluster.put({ backoffMs: 1_000 });
  const batch = cluster.next(1, 2_000);
  t.deepEqual(batch.attempts, [2]);
  cluster.ack(batch, { failed: [0] });
  cluster.put({ attempts: 2 });
  t.deepEqual([cluster.next(1, 5_000).items, cluster.status().setAside], [[], 1]);
});

test('dead letters are kept for a week, and only those that expire count as dropped', (t) => {
  const cluster = new FailingCluster(1, {}, { hasDisks: true }).withDeadLetters(['a1', 'a2']);
  cluster.restartAll(6 * DAY);
  t.is(cluster.retry().retried, 2);
  t.deepEqual(cluster.workOff({ fails: true }), ['a1', 'a2']);
  cluster.restartAll(7 * DAY - 60_000);
  t.deepEqual(cluster.letters, { kept: 2, dropped: 0 });
  cluster.run(60_000);
  t.deepEqual(cluster.letters, { kept: 0, dropped: 2 });
  t.regex(cluster.live[0]!.warnings.join(), /dead letters of the group work were dropped/);
});

test('a rule for dead letters replaces their limits, and a rule for all channels can only raise them', (t) => {
  const history = { messages: 5, bytes: 1_024, ageMs: 30 * DAY };
  const limitsWith = (pattern: string) =>
    new LongestLimits({ ...CHANNELS_DEFAULTS, rules: [{ pattern, ...history }] }).of(FAILED);
  t.like(limitsWith('#failed:*'), history);
  t.like(limitsWith('*'), { messages: 100_000, ageMs: 30 * DAY });
});

test('dead letters outlast other traffic and a restart on a full node', (t) => {
  const jobs = Array(100).fill('x'.repeat(10_000));
  const cluster = new FailingCluster(1, { historyBytesPerNode: 2 * 1024 * 1024 }, { hasDisks: true });
  cluster.withDeadLetters(jobs).run(2_000);
  for (let i = 0; i < 15; i++) cluster.burst(`room:${i}`, jobs.slice(0, 30));
  t.deepEqual(cluster.letters, { kept: 100, dropped: 0 });
  cluster.restartAll();
  t.is(cluster.letters.kept, 100);
});

test('dead letters fill the share of their group, which has room again once they are run', (t) => {
  const cluster = new FailingCluster(3, { historyBytesPerNode: 2 * 1024 * 1024 });
  cluster.put({ attempts: 1 });
  const send = (i: number) => cluster.send([i, 'x'.repeat(10_000)], { channel: `job:${i % 7}` }).ok;
  let accepted = 0;
  for (; accepted < 1_000 && send(accepted); accepted++) if (accepted % 20 === 0) cluster.workOff({ fails: true });
  cluster.workOff({ fails: true });
  cluster.run(2_000);
  t.true(accepted > 100 && accepted < 200);
  t.deepEqual([cluster.letters, cluster.status().lag], [{ kept: accepted, dropped: 0 }, 0]);

  const done: unknown[] = [];
  for (let cursor: string | null = '', pages = 0; cursor !== null && pages < 100; pages++) {
    cursor = cluster.retry(cursor).next;
    done.push(...cluster.workOff());
  }
  cluster.run(1_000);
  t.deepEqual([done.length, cluster.letters.kept, send(0)], [accepted, 0, true]);
});

test('retried jobs wait for a worker through a failover and a restart, and run once', (t) => {
  const cluster = new FailingCluster(3, { history: { messages: 1, bytes: 10_000, ageMs: 5_000 } }, { hasDisks: true });
  cluster.withDeadLetters(['a1', 'a2', 'a3']);
  cluster.live[1]!.core.retryDeadLetters('work', '', () => {}, cluster.now);
  cluster.retry();
  t.deepEqual([cluster.retry().retried, cluster.status().lag], [0, 3]);
  cluster.restartAll(2 * DAY);
  const first = cluster.next(1);
  cluster.failOver('job:a');
  cluster.ack(first);
  t.deepEqual([...dataOf(first), ...cluster.workOff()], ['a1', 'a2', 'a3']);
  t.deepEqual(cluster.letters, { kept: 0, dropped: 0 });
});

test('a retry ends although its jobs fail again meanwhile', (t) => {
  const jobs = [...Array(600).keys()];
  const cluster = new FailingCluster(1).withDeadLetters(jobs);
  const got: unknown[] = [];
  for (let cursor: string | null = ''; cursor !== null && got.length <= jobs.length;) {
    cursor = cluster.retry(cursor).next;
    got.push(...cluster.workOff({ fails: true }));
  }
  t.deepEqual([got, cluster.letters.kept], [jobs, jobs.length]);
});

test('a retried job never runs beside another job of its channel', (t) => {
  const cluster = new FailingCluster(1).withDeadLetters(['a1']);
  cluster.burst('job:a', ['a2']);
  const running = cluster.next();
  cluster.retry();
  t.deepEqual(cluster.next().items, []);
  cluster.ack(running);
  t.deepEqual(dataOf(cluster.next()), ['a1']);
  cluster.burst('job:a', ['a3']);
  t.deepEqual(cluster.next().items, []);
});

test('a retry leaves what is not a job of the group, and refuses a wrong cursor', (t) => {
  const cluster = new FailingCluster(1).withDeadLetters([]);
  const job = { id: 'i', channel: 'job:a', data: 1 };
  cluster.burst(FAILED, [
    null,
    { channel: 'job:a', gap: 'size' },
    { ...job, channel: 'b' },
    { ...job, encoding: 'base64' },
  ]);
  cluster.send(job, { channel: FAILED, user: 'bob' });
  t.deepEqual(cluster.retry(), { retried: 0, skipped: 5, next: null });
  t.throws(() => cluster.retry('start'), { code: 'bad-position' });
});

test('a group looks back no further than the start of the cluster, or its own deletion', (t) => {
  const cluster = new FailingCluster(3);
  for (const job of ['a1', 'a2']) {
    cluster.burst('job:a', [job]);
    cluster.put({ lookbackMs: DAY });
    t.deepEqual(cluster.workOff(), [job]);
    cluster.call((core, answer, now) => core.deleteGroup('work', answer, now));
  }
});
