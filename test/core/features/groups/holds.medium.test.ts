/** What a group has not acknowledged is kept beyond the limits of its channels, on every copy, and within a share of the memory. */
import test from 'ava';
import type { ChannelsOptions } from '../../../../lib/core/log/options.js';
import type { AppendResult } from '../../../../lib/wire/entry/entry.js';
import { MemoryJournal } from '../../../sim/memory-journal.js';
import type { TestNode } from '../../cluster.js';
import { codeOf } from '../../log/keyed-cluster.js';
import { matching, PatternCluster, shown } from '../patterns/cluster.js';

const HOUR = 3_600_000;
const SHORT = { history: { messages: 5, bytes: 10_000, ageMs: 5_000 } };
const MEMORY = 2 * 1024 * 1024;
const SMALL = { historyBytesPerNode: MEMORY };
const PADDING = 'x'.repeat(2_000);

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

class WorkCluster extends PatternCluster {
  put(group: string, pattern: string, whenFull: 'drop' | 'refuse' = 'drop'): void {
    const settings = { choice: matching(pattern), leaseMs: HOUR, whenFull };
    this.call((core, answer, now) => core.putGroup(group, settings, answer, now));
  }

  /** Publishes all at once. */
  burst(channel: string, messages: readonly unknown[], user = ''): AppendResult[] {
    const sent = messages.map((data) => this.publish(this.live[0]!, channel, data, undefined, undefined, { user }));
    this.runUntil(() => sent.every(({ result }) => result !== undefined), 12_000);
    return sent.map(({ result }) => result!);
  }

  /** Publishes twice as much as the memory holds, in 100 channels. */
  flood(prefix: string, user = ''): AppendResult[] {
    const results = upTo(100).flatMap((i) => this.burst(`${prefix}:${i}`, Array(20).fill(PADDING), user));
    this.run(1_500);
    return results;
  }

  /** Fills the memory with messages, and clears each channel right away. */
  fillWithCleared(): void {
    for (const channel of upTo(40).map((i) => `board:${i}`)) {
      this.burst(channel, Array(3).fill(PADDING.repeat(10)));
      this.send(null, { channel, kind: 'deletion' });
    }
    this.run(2_000);
  }

  /** Cuts off an owner with the job `late`, and publishes 20 later jobs on the other nodes. Returns their channel. */
  strandJob(): string {
    const channel = upTo(20)
      .map((i) => `job:${i}`)
      .find((name) => this.ownerOf(name) === this.live[2])!;
    this.isolate(this.live[2]!);
    this.publish(this.live[2]!, channel, 'late');
    this.run(8_000);
    this.burst(channel, upTo(20));
    return channel;
  }

  /** Everything that the group `work` hands out, with its gaps. */
  workOff(): unknown[] {
    const done: unknown[] = [];
    for (let batch = this.next(1_000); batch.items.length > 0; batch = this.next(1_000)) {
      done.push(...shown(batch.items));
      this.ack(batch);
    }
    return done;
  }

  lengths(channel: string): number[] {
    return this.live.map(({ core }) => core.channels.store.channel(channel)?.length ?? 0);
  }

  lost(group: string): number {
    const backlogs = this.live.flatMap(({ core }) => [...core.channels.store.holds.backlogs]);
    return backlogs.reduce((sum, { hold, lost }) => sum + (hold.group === group ? lost : 0), 0);
  }

  addWith(channels: Partial<ChannelsOptions>, journal = new MemoryJournal()): TestNode {
    const seeds = this.live.slice(0, 1).map(({ index }) => index);
    const node = this.start({ seeds, channels: { ...this.channels, ...channels }, slots: 16, journal });
    this.runUntil(() => this.agreed(this.live.length), 60_000);
    return node;
  }

  stop(node: TestNode): void {
    this.kill(node);
    if (this.live.length > 0) this.runUntil(() => this.agreed(this.live.length), 60_000);
  }

  restartWithClock(skewMs: number, nodes = this.live): void {
    for (const node of nodes) this.kill(node);
    this.clockSkewMs = skewMs;
    for (const node of nodes) this.restart(node);
    this.run(15_000);
  }

  skip(ms: number): void {
    this.now += ms;
    this.run(20_000);
  }
}

function withJobs(nodes: number, options: Partial<ChannelsOptions> = SHORT): WorkCluster {
  const cluster = new WorkCluster(nodes, options);
  cluster.put('work', 'job:*');
  cluster.burst('job:a', upTo(300));
  return cluster;
}

test('jobs stay on every copy beyond the limits of number, bytes and age, and are trimmed once they are done', (t) => {
  const cluster = withJobs(3);
  cluster.burst('chat', upTo(300));
  cluster.run(100);
  t.deepEqual(cluster.lengths('chat'), [5, 5, 5]);
  cluster.run(30_000);
  t.deepEqual(cluster.lengths('job:a'), [300, 300, 300]);
  t.deepEqual(cluster.workOff(), upTo(300));
  cluster.run(3_000);
  t.true(cluster.lengths('job:a').every((length) => length <= 1));
  t.is(cluster.lost('work'), 0);
});

test('a channel without history keeps its jobs too', (t) => {
  t.deepEqual(withJobs(3, { history: { ...SHORT.history, messages: 0 } }).workOff(), upTo(300));
});

test('jobs outlast the replacement of every node', (t) => {
  const cluster = withJobs(3);
  for (const node of cluster.live) {
    cluster.add();
    cluster.stop(node);
    // three failures within a minute would count as the loss of all copies
    cluster.run(61_000);
  }
  t.deepEqual(cluster.lengths('job:a'), [300, 300, 300]);
  t.deepEqual(cluster.workOff(), upTo(300));
});

test('jobs outlast a restart from a journal with snapshots', (t) => {
  const cluster = new WorkCluster(1, SHORT);
  cluster.stop(cluster.live[0]!);
  const journal = new MemoryJournal();
  const node = cluster.addWith({ journalBytesMin: 20_000 }, journal);
  cluster.put('work', 'job:*');
  for (const i of upTo(40)) {
    cluster.burst(`job:${i}`, upTo(20));
    cluster.burst('chat', Array(20).fill(PADDING));
    cluster.run(1_000);
  }
  t.true(journal.files.some(({ kind }) => kind === 'snapshot'));
  cluster.stop(node);
  cluster.add(journal.records());
  t.is(cluster.workOff().filter((data) => typeof data === 'number').length, 800);
});

test('a backup that is restored after a month has the jobs', (t) => {
  const cluster = withJobs(3);
  cluster.run(100);
  const backup = cluster.backupOf(cluster.live[1]!);
  for (const node of cluster.live) cluster.kill(node);
  cluster.skip(30 * 24 * HOUR);
  cluster.add(backup);
  cluster.add();
  cluster.run(20_000);
  t.deepEqual(cluster.workOff(), upTo(300));
});

test('a snapshot has the jobs of a group that is created while it is written', (t) => {
  const cluster = new WorkCluster(1, { history: { messages: 50, bytes: 1_000_000, ageMs: HOUR } });
  const node = cluster.live[0]!;
  cluster.burst('job:a', Array(50).fill(PADDING));
  const records: Buffer[] = [];
  for (const record of node.core.channels.backup()) {
    if (records.push(Buffer.from(record)) > 1) continue;
    cluster.put('work', 'job:*');
    cluster.burst('job:a', upTo(300));
  }
  cluster.stop(node);
  cluster.add(records);
  t.deepEqual(cluster.lengths('job:a'), [300]);
});

test('a long job holds back only its own slot, and causes no gap at the next owner', (t) => {
  const cluster = new WorkCluster(3, SHORT);
  cluster.put('work', 'job:*');
  cluster.burst('job:long', ['long']);
  const long = cluster.next();
  cluster.burst('job:a', upTo(300));
  t.deepEqual(cluster.workOff(), upTo(300));
  cluster.run(1_000);
  t.deepEqual(cluster.lengths('job:a'), [5, 5, 5]);
  cluster.run(30_000);
  cluster.stop(cluster.ownerOf('job:long'));
  cluster.ack(long, { done: [] });
  t.deepEqual(cluster.workOff(), ['long']);
});

test('jobs that a cut-off owner could not commit reach the worker late, although later ones are done', (t) => {
  const cluster = new WorkCluster(3, { history: { ...SHORT.history, ageMs: HOUR } });
  cluster.put('work', 'job:*');
  const channel = cluster.strandJob();
  t.deepEqual(cluster.workOff(), upTo(20));
  cluster.run(2_000);
  cluster.rejoin();
  t.deepEqual(cluster.workOff(), ['late']);
  for (const _ of upTo(5)) cluster.next(1, 25_000);
  t.deepEqual(cluster.lengths(channel), [5, 5, 5]);
});

/** The owner of the channel is cut off with the job `late`, and the group has done 20 later jobs. */
function withStrandedJob(prepare?: (cluster: WorkCluster) => void): { cluster: WorkCluster; channel: string } {
  const options = { ...SMALL, history: { messages: 10, bytes: MEMORY, ageMs: HOUR } };
  const cluster = new WorkCluster(3, options, { hasDisks: true });
  cluster.put('work', 'job:*');
  prepare?.(cluster);
  const channel = cluster.strandJob();
  cluster.workOff();
  return { cluster, channel };
}

test('a late job reaches the worker after any amount of traffic that leaves memory free', (t) => {
  const { cluster } = withStrandedJob();
  for (const _ of upTo(20)) cluster.burst('chat', Array(5).fill(PADDING.repeat(20)));
  cluster.run(2_000);
  cluster.rejoin();
  t.deepEqual(cluster.workOff(), ['late']);
});

for (const restarts of [0, 2]) {
  test(`a late job reaches the worker although cleared messages fill the memory (restarts: ${restarts})`, (t) => {
    const { cluster } = withStrandedJob();
    cluster.fillWithCleared();
    t.true(cluster.live[0]!.core.channels.store.bytes > (MEMORY * 7) / 8);
    if (restarts > 0) cluster.restartWithClock(0, cluster.live.slice(0, restarts));
    cluster.rejoin();
    t.deepEqual(cluster.workOff(), ['late']);
  });
}

for (const skewMs of [-HOUR, HOUR]) {
  test(`a late job reaches the worker after the cluster's clock has moved by ${skewMs} ms`, (t) => {
    const { cluster, channel } = withStrandedJob((each) => each.restartWithClock(skewMs));
    cluster.run(2_000);
    cluster.rejoin();
    t.deepEqual(cluster.workOff(), ['late']);
    for (const _ of upTo(15)) {
      cluster.run(5_000);
      cluster.burst(channel, ['next']);
      cluster.workOff();
    }
    t.deepEqual(cluster.lengths(channel), [10, 10, 10]);
  });
}

test('a late job causes no gap if its node restarts with a clock that is behind', (t) => {
  const { cluster } = withStrandedJob();
  cluster.run(2_000);
  cluster.restartWithClock(-HOUR, [cluster.live[2]!]);
  cluster.rejoin();
  t.deepEqual(cluster.workOff(), ['late']);
});

const CHANGES: Record<string, (cluster: WorkCluster) => void> = {
  'another node restarts': (cluster) => cluster.restartWithClock(0, cluster.live.slice(0, 1)),
  'both other nodes restart': (cluster) => cluster.restartWithClock(0, cluster.live.slice(0, 2)),
  'new nodes join': (cluster) => {
    for (const _ of upTo(3)) {
      cluster.start({ seeds: [0], channels: cluster.channels, slots: 16 });
      cluster.isolate(cluster.nodes[2]!);
      cluster.run(8_000);
    }
  },
};

for (const [name, change] of Object.entries(CHANGES)) {
  test(`a late job reaches the worker if ${name} before it arrives`, (t) => {
    const { cluster, channel } = withStrandedJob();
    cluster.run(2_000);
    change(cluster);
    cluster.rejoin();
    t.deepEqual(cluster.workOff(), ['late']);
    for (const _ of upTo(5)) cluster.next(1, 25_000);
    t.is(Math.max(...cluster.lengths(channel)), 10);
  });
}

for (const bursts of [30, 60]) {
  test(`${bursts} bursts of finished jobs in the journal push out no other history at a restart`, (t) => {
    const options = { ...SMALL, history: { messages: 10, bytes: MEMORY, ageMs: HOUR } };
    const cluster = new WorkCluster(3, { ...options, historyBytesPerNode: 100 * MEMORY }, { hasDisks: true });
    cluster.put('work', 'job:*');
    cluster.burst('chat', upTo(10));
    for (const _ of upTo(bursts)) {
      cluster.burst('job:a', Array(4).fill(PADDING.repeat(10)));
      cluster.ack(cluster.next(4));
      cluster.run(250);
    }
    const node = cluster.live[0]!;
    cluster.kill(node);
    const records = new MemoryJournal(cluster.filesOf(node)).records();
    cluster.start({ seeds: [1], channels: options, slots: 16, records }, node.index);
    t.deepEqual(cluster.lengths('chat'), [10, 10, 10]);
    t.true(cluster.live[0]!.core.channels.store.bytes < MEMORY / 2);
  });
}

test('finished jobs are trimmed although a node fails in every minute', (t) => {
  const cluster = new WorkCluster(3, SHORT, { hasDisks: true });
  cluster.put('work', 'job:*');
  cluster.burst('job:old', upTo(20));
  for (const _ of upTo(8)) {
    const node = cluster.live[2]!;
    cluster.stop(node);
    cluster.restart(node);
    cluster.run(25_000);
    cluster.burst('job:new', ['next']);
    cluster.workOff();
  }
  t.deepEqual(cluster.lengths('job:old').slice(0, 2), [0, 0]);
});

test('finished jobs expire if the cluster is suspended after a failure, and the workers then stop', (t) => {
  const cluster = new WorkCluster(4, SHORT);
  cluster.put('work', 'job:*');
  cluster.burst('job:old', upTo(20));
  cluster.stop(cluster.live[3]!);
  cluster.workOff();
  // until the hold has followed the acknowledgements, the next delay would take the jobs for waiting ones
  cluster.run(1_000);
  cluster.skip(2 * HOUR);
  cluster.stop(cluster.live[2]!);
  cluster.workOff();
  cluster.run(90_000);
  t.deepEqual(cluster.lengths('job:old'), [0, 0]);
});

test('finished jobs that are kept for the sake of a late job push out no other history', (t) => {
  const { cluster, channel } = withStrandedJob();
  cluster.burst('chat', upTo(10));
  for (const _ of upTo(40)) {
    cluster.burst(channel, Array(4).fill(PADDING.repeat(10)));
    cluster.workOff();
    cluster.run(250);
  }
  t.deepEqual(cluster.lengths('chat').slice(0, 2), [10, 10]);
});

test('finished jobs that take the place of cleared messages push out no other history', (t) => {
  const { cluster, channel } = withStrandedJob();
  cluster.burst('chat', upTo(10));
  cluster.fillWithCleared();
  for (const _ of upTo(40)) {
    cluster.burst(channel, Array(4).fill(PADDING.repeat(10)));
    cluster.workOff();
    cluster.run(250);
  }
  t.deepEqual(cluster.lengths('chat').slice(0, 2), [10, 10]);
  t.deepEqual(cluster.lengths(channel).slice(0, 2), [10, 10]);
});

test('a message stays until the last group is done with it, or is deleted', (t) => {
  const cluster = new WorkCluster(3, SHORT);
  for (const group of ['work', 'audit']) cluster.put(group, 'job:*');
  cluster.burst('job:a', upTo(300));
  cluster.workOff();
  cluster.run(1_000);
  t.deepEqual(cluster.lengths('job:a'), [300, 300, 300]);
  cluster.call((core, answer, now) => core.deleteGroup('audit', answer, now));
  cluster.run(1_000);
  t.deepEqual(cluster.lengths('job:a'), [5, 5, 5]);
});

test('a full node evicts newer messages before jobs, and only their readers get a gap', (t) => {
  const cluster = withJobs(3, { ...SMALL, emptyChannelTtlMs: HOUR });
  const { position } = cluster.read('chat:*', 'now');
  cluster.flood('chat');
  for (const node of cluster.live) {
    t.true(node.core.channels.store.bytes <= MEMORY);
    cluster.addWith({ historyBytesPerNode: 2 * MEMORY });
    cluster.stop(node);
    cluster.run(61_000);
  }
  t.deepEqual(cluster.workOff(), upTo(300));
  t.true(shown(cluster.readAll('chat:*', position).items).includes('gap in '));
});

test('a deep channel is worked off without a gap, over days and while other channels are evicted', (t) => {
  const cluster = new WorkCluster(1, SMALL);
  cluster.put('work', 'job:*');
  for (const i of upTo(9)) cluster.burst('job:a', upTo(9_000).slice(i * 1_000, (i + 1) * 1_000));
  cluster.flood('chat');
  const done: unknown[] = [];
  for (const _ of upTo(4)) {
    const batch = cluster.next(1_000);
    done.push(...shown(batch.items));
    cluster.ack(batch);
    cluster.run(1_000);
    cluster.skip(72 * HOUR);
  }
  t.deepEqual([...done, ...cluster.workOff()], upTo(9_000));
});

test('the loss of jobs is counted when it happens, and the worker gets a gap', (t) => {
  const cluster = new WorkCluster(3, SMALL);
  cluster.put('work', 'job:*');
  const { length } = cluster.flood('job');
  t.true(cluster.lost('work') > 0);
  t.true(cluster.live.some(({ warnings }) => warnings.some((text) => /group work has lost \d+/.test(text))));
  const done = cluster.workOff();
  t.is(done.filter((data) => data === PADDING).length, length - cluster.lost('work'));
  t.true(done.includes('gap in '));
});

test('what only a copy has evicted counts as lost when that copy takes over', (t) => {
  const cluster = new WorkCluster(1);
  cluster.addWith(SMALL);
  cluster.put('work', 'job:*');
  const { length } = cluster.flood('job');
  const before = cluster.lost('work');
  cluster.stop(cluster.live[0]!);
  cluster.run(3_000);
  t.true(cluster.lost('work') > before);
  t.is(cluster.workOff().filter((data) => data === PADDING).length, length - cluster.lost('work'));
});

for (const whenFull of ['drop', 'refuse'] as const) {
  test(`groups without workers that ${whenFull} leave room for other groups and for history`, (t) => {
    const cluster = withJobs(3, SMALL);
    cluster.burst('chat', upTo(100));
    for (const group of ['first', 'second']) cluster.put(group, 'old:*', whenFull);
    cluster.put('strict', 'order:*', 'refuse');
    cluster.flood('old');
    t.true(cluster.burst('order:a', upTo(100)).every(({ ok }) => ok));
    t.true(cluster.live.every(({ core }) => core.channels.store.bytes <= MEMORY));
    t.deepEqual(cluster.lengths('chat'), [100, 100, 100]);
    t.deepEqual(cluster.workOff(), upTo(300));
  });
}

test('a user who floods a group loses the own messages first', (t) => {
  const cluster = withJobs(3, SMALL);
  cluster.flood('job', 'loud');
  t.true(cluster.lost('work') > 0);
  t.deepEqual(cluster.lengths('job:a'), [300, 300, 300]);
});

test('a group that refuses loses nothing, even if only a copy is full, and accepts again when its worker has caught up', (t) => {
  const cluster = new WorkCluster(1);
  cluster.addWith(SMALL);
  cluster.put('work', 'job:*', 'refuse');
  const results = cluster.flood('job');
  const accepted = results.filter(({ ok }) => ok).length;
  t.true(accepted * PADDING.length > MEMORY / 2);
  t.regex(JSON.stringify(results.at(-1)), /overloaded.*the group work is full/);
  t.true(cluster.flood('chat').every(({ ok }) => ok));
  cluster.stop(cluster.live[0]!);
  t.is(cluster.workOff().filter((data) => data === PADDING).length, accepted);
  cluster.run(1_000);
  t.deepEqual([cluster.burst('job:a', [1]).map(codeOf), cluster.lost('work')], [['ok'], 0]);
});

test('a full group that refuses loses nothing if the copies of failed nodes do not fit on the others', (t) => {
  const cluster = new WorkCluster(5, SMALL);
  cluster.put('work', 'job:*', 'refuse');
  const accepted = cluster.flood('job').filter(({ ok }) => ok).length;
  for (const node of cluster.live.slice(-2)) {
    cluster.stop(node);
    cluster.run(61_000);
  }
  const stores = cluster.live.map(({ core }) => core.channels.store);
  t.true(stores.every(({ bytes }) => bytes <= MEMORY));
  t.true(cluster.live.some(({ warnings }) => warnings.some((text) => /history-memory .* is full/.test(text))));
  t.is(cluster.lost('work'), 0);
  t.deepEqual(cluster.workOff(), Array(accepted).fill(PADDING));
});

for (const ending of ['drains', 'is killed'])
  test(`a full group loses nothing if five nodes shrink to three, and each then ${ending} and restarts`, (t) => {
    const cluster = new WorkCluster(5, SMALL, { hasDisks: true });
    cluster.put('work', 'job:*', 'refuse');
    const accepted = cluster.flood('job').filter(({ ok }) => ok).length;
    const drain = (node: TestNode): void => {
      node.core.drain(cluster.now);
      cluster.runUntil(() => node.core.state === 'left', 60_000);
      cluster.stop(node);
    };
    for (const node of cluster.live.slice(-2)) drain(node);
    for (const node of cluster.live) {
      cluster.run(5_000);
      if (ending === 'drains') drain(node);
      else cluster.stop(node);
      cluster.restart(node);
      cluster.runUntil(() => cluster.agreed(3), 60_000);
    }
    cluster.run(5_000);
    t.true(cluster.live.every(({ core }) => core.channels.store.bytes <= MEMORY));
    t.is(cluster.workOff().filter((job) => job === PADDING).length, accepted);
  });

for (const nodes of [1, 6])
  test(`keys that come after the jobs of a full group push none of them out (nodes: ${nodes})`, (t) => {
    const cluster = new WorkCluster(nodes, SMALL);
    cluster.putGroup('job:*');
    const accepted = upTo(50)
      .flatMap(() => cluster.burst('job:a', Array(20).fill(PADDING)))
      .filter(({ ok }) => ok);
    const codes = upTo(2_000).map((i) => {
      cluster.run(20);
      return codeOf(cluster.send(PADDING, { channel: `board:${i % 50}`, key: `${i}` }));
    });
    t.deepEqual(new Set(codes), new Set(['ok', 'keys-full']));
    t.deepEqual(cluster.workOff(), Array(accepted.length).fill(PADDING));
  });

test('jobs wait for a worker for any time', (t) => {
  const cluster = withJobs(1);
  for (const _ of upTo(3)) cluster.skip(30 * 24 * HOUR);
  t.deepEqual([cluster.workOff(), cluster.lost('work')], [upTo(300), 0]);
});
