/** Workers share the messages of a group: each channel with one worker at a time, in order, and at least once. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import type { WorkBatch } from '../../../../lib/core/features/groups/fetch.js';
import { slotOf as slotIn } from '../../../../lib/wire/slot.js';
import { matching, PatternCluster, shown } from '../patterns/cluster.js';

/** Each message is `<channel><number>`. */
function withGroup(messages: readonly string[], leaseMs?: number, cluster = new PatternCluster(3)) {
  cluster.send('before', { channel: 'order:a' });
  cluster.putGroup('order:*', leaseMs);
  for (const text of messages) cluster.send(text, { channel: `order:${text[0]}` });
  return cluster;
}

test('messages wait for a worker, and are gone once it has acknowledged them', (t) => {
  const cluster = withGroup(['a1', 'b1', 'a2']);
  cluster.run(120_000);
  t.like(cluster.status(), { lag: 3, leased: 0 });
  const batch = cluster.next(100, 0, cluster.live[1]);
  t.deepEqual(shown(batch.items), ['a1', 'b1', 'a2']);
  t.like(cluster.status(), { lag: 3, leased: 3 });
  cluster.ack(batch, {}, cluster.live[2]);
  t.like(cluster.status(), { lag: 0, leased: 0 });
  cluster.run(120_000);
  t.deepEqual(cluster.next().items, []);
});

test('a channel is with one worker at a time', (t) => {
  const cluster = withGroup(['a1', 'a2', 'b1']);
  const first = cluster.next(1);
  t.deepEqual([shown(first.items), shown(cluster.next().items), cluster.next().items], [['a1'], ['b1'], []]);
  cluster.ack(first);
  t.deepEqual(shown(cluster.next().items), ['a2']);
});

test('what is not acknowledged within the lease goes to a worker that waits', (t) => {
  const cluster = withGroup(['a1'], 5_000);
  const late = cluster.next();
  const beganAt = cluster.now;
  const again = cluster.next(100, 25_000);
  t.deepEqual(shown(again.items), ['a1']);
  t.true(cluster.now - beganAt > 4_900);
  cluster.ack(late);
  t.is(cluster.status().lag, 1);
});

test('a lease that has run out no longer counts as work in progress, but its acknowledgement counts until a worker asks', (t) => {
  const cluster = withGroup(['a1'], 5_000);
  const late = cluster.next();
  cluster.run(6_000);
  t.like(cluster.status(), { lag: 1, leased: 0 });
  cluster.ack(late);
  t.is(cluster.status().lag, 0);
});

test('a worker that names no lease leaves that of the group as it is', (t) => {
  const cluster = withGroup([], 0);
  t.like(cluster.status(), { leaseMs: 30_000 });
  for (const leaseMs of [5_000, 0]) cluster.putGroup('order:*', leaseMs);
  t.like(cluster.status(), { leaseMs: 5_000 });
});

test('a message that fails comes again before the later ones of its channel, and finally becomes a dead letter', (t) => {
  const cluster = withGroup(['a1', 'a2', 'b1']);
  const batches: unknown[][] = [];
  while (cluster.status().lag > 0) {
    const batch = cluster.next(100, 30_000);
    batches.push(shown(batch.items));
    cluster.ack(batch, { failed: batches.at(-1)![0] === 'a1' ? [0] : [] });
  }
  t.deepEqual(batches, [['a1', 'a2', 'b1'], ['a1', 'a2'], ['a1'], ['a1'], ['a1'], ['a2']]);
  t.is(cluster.status().setAside, 1);
  t.like(shown(cluster.readAll('#failed:work', 'start').items), [{ channel: 'order:a', data: 'a1' }]);
});

test('a message that crashes its workers takes no others with it', (t) => {
  const cluster = withGroup(['a1', 'b1', 'b2'], 1_000);
  const done: unknown[] = [];
  for (let i = 0; cluster.status().lag > 0; i++) {
    t.true(i < 3 * LIMITS.groupTriesMax);
    const batch = cluster.next(100, 3_000);
    if (shown(batch.items).includes('b1')) continue;
    done.push(...shown(batch.items));
    cluster.ack(batch);
  }
  t.deepEqual([done, cluster.status().setAside], [['a1', 'b2'], 1]);
});

for (const how of ['killed', 'drained'] as const) {
  test(`leases and acknowledgements hold when the owner of a job is ${how}`, (t) => {
    const cluster = withGroup(['a1', 'b1', 'c1', 'a2', 'b2']);
    const open = cluster.next(2);
    cluster.ack(cluster.next(1));
    const owner = cluster.ownerOf('order:a');
    if (how === 'drained') {
      owner.core.drain(cluster.now);
      cluster.runUntil(() => owner.core.state === 'left', 30_000);
    }
    cluster.kill(owner);
    t.deepEqual(shown(open.items), ['a1', 'a2']);
    t.deepEqual(shown(cluster.next().items), ['c1', 'b2']);
    cluster.ack(open);
    t.like(cluster.status(), { lag: 2, leased: 2 });
  });
}

test('the indexes of an acknowledgement hold although a leased message is deleted and its owner is killed', (t) => {
  const cluster = withGroup([]);
  for (const text of ['a1', 'b1', 'c1']) cluster.send(text, { channel: `order:${text[0]}`, explicitId: text });
  const batch = cluster.next();
  cluster.send('a1', { channel: 'order:a', kind: 'deletion' });
  cluster.kill(cluster.ownerOf('order:a'));
  cluster.ack(batch, { done: [0, 1] });
  t.deepEqual(shown(cluster.next().items), ['c1']);
});

for (let tries = 1; tries <= LIMITS.groupTriesMax; tries++) {
  for (const end of ['fails', 'crashes', ...(tries < LIMITS.groupTriesMax ? ['has failed'] : [])]) {
    test(`a message that is deleted when its worker ${end} in try ${tries} is neither handed out nor dead-lettered`, (t) => {
      const cluster = withGroup([], 3_000);
      cluster.send('a1', { channel: 'order:a', explicitId: 'a1' });
      for (let i = 1; i < tries; i++) cluster.ack(cluster.next(100, 30_000), { failed: [0] });
      const batch = cluster.next(100, 30_000);
      t.deepEqual(shown(batch.items), ['a1']);
      if (end === 'has failed') cluster.ack(batch, { failed: [0] });
      cluster.run(end === 'has failed' ? 30_000 : 0);
      cluster.send('a1', { channel: 'order:a', kind: 'deletion' });
      cluster.run(1_500);
      if (end === 'fails') cluster.ack(batch, { failed: [0] });
      t.deepEqual(cluster.next(100, 30_000).items, []);
      t.like(cluster.status(), { lag: 0, setAside: 0 });
    });
  }
}

test('a deleted message is not handed out although several pages lie before its deletion', (t) => {
  const cluster = withGroup([]);
  cluster.send('a1', { channel: 'order:a', explicitId: 'a1' });
  cluster.ack(cluster.next(), { failed: [0] });
  cluster.run(10_000);
  for (let i = 0; i < 240; i++) cluster.send('x'.repeat(30_000), { channel: `order:${i}` });
  cluster.send('a1', { channel: 'order:a', kind: 'deletion' });
  cluster.run(1_500);
  t.like(cluster.next(1).items, [{ channel: 'order:0' }]);
});

test('the deletion of a message that a worker has holds up no other channel of its slot', (t) => {
  const cluster = withGroup([]);
  const slotOf = (channel: string) => slotIn(channel, 64);
  const neighbour = Array.from({ length: 2_000 }, (_, i) => `order:${i}`).find((c) => slotOf(c) === slotOf('order:a'))!;
  cluster.send('a1', { channel: 'order:a', explicitId: 'a1' });
  cluster.next();
  cluster.send('a1', { channel: 'order:a', kind: 'deletion' });
  cluster.send('other', { channel: neighbour });
  t.deepEqual(shown(cluster.next(100, 1_000).items), ['other']);
});

/** Fails every message that the group hands out, until there are no more. Returns the number of attempts. */
function failAll(cluster: PatternCluster, group = 'work'): number {
  for (let attempts = 0; ; attempts++) {
    const { items, receipt } = cluster.call<WorkBatch>((core, answer, now) =>
      core.nextBatch(group, 1, 10_000, answer, now),
    );
    if (items.length === 0) return attempts;
    cluster.call((core, answer, now) => core.acknowledgeBatch(group, { receipt, failed: [0] }, answer, now));
  }
}

test('dead letters keep the largest text and bytes, and omit only data that is nested too deeply', (t) => {
  const cluster = withGroup([]);
  const [text, bytes] = ['x'.repeat(LIMITS.dataBytesMax - 2), Buffer.alloc(LIMITS.dataBytesMax, 7)];
  const deep = '['.repeat(LIMITS.jsonDepthMax) + ']'.repeat(LIMITS.jsonDepthMax);
  for (const data of [JSON.stringify(text), bytes, deep]) cluster.send('', { channel: 'order:a', data });
  failAll(cluster);
  cluster.kill(cluster.ownerOf('#failed:work'));
  t.like(shown(cluster.readAll('#failed:work', 'start').items), [
    { data: text },
    { data: bytes.toString('base64') },
    { channel: 'order:a', data: undefined },
  ]);
});

test('a run of dead letters causes one warning of a node, which says how long they are kept', (t) => {
  const cluster = withGroup(['a1', 'b1'], undefined, new PatternCluster(1));
  failAll(cluster);
  const warnings = cluster.live.flatMap((node) => node.warnings);
  t.is(warnings.length, 1);
  t.regex(warnings[0]!, /#failed:work.* 604800 s.*halod groups retry work/);
});

for (const size of [1, 2, 3]) {
  test(`a dead letter goes only once around a ring of ${size} failing groups`, (t) => {
    const cluster = new PatternCluster(1);
    const groups = ['a', 'b', 'c'].slice(0, size);
    for (const [i, group] of groups.entries()) {
      const choice = { names: [`jobs:${group}`, `#failed:${groups.at(i - 1)}`], isLiteral: true };
      cluster.call((core, answer, now) => core.putGroup(group, { choice, leaseMs: 0 }, answer, now));
    }
    cluster.send('job', { channel: 'jobs:a' });
    for (const group of groups) t.is(failAll(cluster, group), LIMITS.groupTriesMax);
    t.is(failAll(cluster, 'a'), 0);
  });
}

test('a group gets a gap for messages that the history no longer has', (t) => {
  const cluster = new PatternCluster(3, { history: { messages: 1, bytes: 100_000, ageMs: 3_600_000 } });
  cluster.putGroup('order:*');
  cluster.run(20_000);
  for (const text of ['a1', 'a2']) cluster.send(text, { channel: 'order:a' });
  const { store } = cluster.ownerOf('order:a').core.channels;
  store.removeFirst(store.channel('order:a')!, 'size', 0);
  t.deepEqual(shown(cluster.next().items), ['gap in order:a', 'a2']);
});

test('a group goes on while keys fill their memory', (t) => {
  const cluster = withGroup(['a1'], undefined, new PatternCluster(1, { historyBytesPerNode: 200_000 }));
  let keys = 0;
  for (const length of [10_000, 1])
    while (cluster.send('x'.repeat(length), { channel: 'board', key: `key${keys}` }).ok) keys++;
  for (let i = 0; i < 100; i++) cluster.send('b', { channel: 'order:b' });
  const batch = cluster.next(1_000);
  t.is(batch.items.length, 101);
  cluster.ack(batch);
  t.is(cluster.status().lag, 0);
});

test('the same group again changes nothing, another one with its name is refused, and a deleted one is gone', (t) => {
  const cluster = withGroup(['a1']);
  cluster.putGroup('order:*');
  t.is(cluster.status().lag, 1);
  t.throws(() => cluster.putGroup('room:*'), { code: 'exists' });
  t.deepEqual(
    cluster.call((core, answer, now) => core.groupNames(answer, now)),
    ['work'],
  );
  cluster.call((core, answer, now) => core.deleteGroup('work', answer, now));
  t.throws(() => cluster.next(), { code: 'not-found' });
  t.deepEqual(
    cluster.call((core, answer, now) => core.groupNames(answer, now)),
    [],
  );
});

test('each call about a group is answered if its node stops in the same turn', (t) => {
  const cluster = withGroup(['a1'], undefined, new PatternCluster(1));
  const { core } = cluster.live[0]!;
  const answered: string[] = [];
  core.putGroup('other', { choice: matching('order:*'), leaseMs: 0 }, () => answered.push('put'), cluster.now);
  core.nextBatch('work', 1, 1_000, () => answered.push('next'), cluster.now);
  core.groupStatus('work', () => answered.push('status'), cluster.now);
  core.deleteGroup('work', () => answered.push('delete'), cluster.now);
  core.stop();
  t.deepEqual(answered.sort(), ['delete', 'next', 'put', 'status']);
});

test('a worker that starts does not make the nodes read the waiting messages', (t) => {
  const cluster = withGroup([]);
  for (let i = 0; i < 50; i++) cluster.send('.'.repeat(50_000), { channel: 'order:a' });
  let reads = 0;
  for (const { core } of cluster.live) {
    const { store } = core.channels;
    const entryAt = store.entryAt.bind(store);
    store.entryAt = (channel, address) => {
      if (channel.name === 'order:a') reads++;
      return entryAt(channel, address);
    };
  }
  cluster.putGroup('order:*');
  t.is(reads, 0);
  cluster.next();
  t.not(reads, 0);
});
