/** A reader of a pattern has only a position, and gets each message of each matching channel once. */
import { mock } from 'node:test';
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { entryOf } from '../../../../lib/core/features/patterns/items.js';
import { Patterns } from '../../../../lib/core/features/patterns/patterns.js';
import type { PatternStatePage } from '../../../../lib/core/features/patterns/questions.js';
import type { PatternPage } from '../../../../lib/core/features/patterns/reads.js';
import type { ResultCallback } from '../../../../lib/core/runtime/result.js';
import { decodeFrame } from '../../../../lib/wire/peer/peer-frame.js';
import { formatPlace } from '../../../../lib/wire/position/pattern-position.js';
import { matching, PatternCluster, shown } from './cluster.js';

const numbers = (count: number, from = 0): number[] => Array.from({ length: count }, (_, i) => from + i);
const sorted = (page: PatternPage): unknown[] => shown(page.items).sort((a, b) => Number(a) - Number(b));
const keeping = (messages: number) => ({ history: { messages, bytes: 100_000, ageMs: 3_600_000 } });

function sendAll(cluster: PatternCluster, values: readonly number[]): void {
  for (const n of values) cluster.send(n, { channel: `order:${n % 20}` });
}

test('a reader from now gets the later messages of matching channels, at any node', (t) => {
  const cluster = new PatternCluster(3);
  cluster.send('before', { channel: 'order:1' });
  const { position } = cluster.read('order:*', 'now');
  sendAll(cluster, numbers(50));
  cluster.send('elsewhere', { channel: 'room' });
  for (const node of cluster.live) t.deepEqual(sorted(cluster.readAll('order:*', position, node)), numbers(50));
  t.is(cluster.readAll('order:*', 'start').items.length, 51);
});

test('a position for now is before all later messages, even if the stamps of one node are ahead', (t) => {
  const cluster = new PatternCluster(3);
  const { store } = cluster.live[1]!.core.channels;
  store.closed.raiseFloor(store.stampAt(cluster.now + 900));
  const { position } = cluster.read('order:*', 'now');
  sendAll(cluster, numbers(20));
  t.deepEqual(sorted(cluster.readAll('order:*', position)), numbers(20));
});

test('a reader continues after any message, also between messages with the same stamp', (t) => {
  const cluster = new PatternCluster(3);
  const { position } = cluster.read('order:*', 'now');
  for (const n of numbers(40)) cluster.publish(cluster.live[n % 3]!, `order:${n}`, n);
  cluster.run(100);
  const { items } = cluster.readAll('order:*', position);
  t.true(new Set(items.map(({ stamp }) => stamp)).size < 40);
  for (const [i, item] of items.entries())
    t.deepEqual(
      shown(cluster.readAll('order:*', formatPlace(item), cluster.live[i % 3], 7).items),
      shown(items.slice(i + 1)),
    );
});

test('a read that waits is answered as soon as a message comes, also one that is not kept', (t) => {
  const cluster = new PatternCluster(3, keeping(0));
  let { position } = cluster.read('order:*', 'now');
  for (const kind of [undefined, 'ephemeral'] as const) {
    const pages: PatternPage[] = [];
    const query = { choice: matching('order:*'), after: position, limit: 10, waitMs: 25_000 };
    cluster.live[0]!.core.readPattern(query, (r) => void (r.ok && pages.push(r.value)), cluster.now);
    cluster.run(1_000);
    cluster.publish(cluster.live[1]!, 'order:7', 'hello', undefined, kind);
    cluster.run(50);
    t.deepEqual(shown(pages[0]!.items), ['hello']);
    position = pages[0]!.position;
  }
});

test('a pattern matches private channels only if it begins like them', (t) => {
  const cluster = new PatternCluster(1);
  for (const channel of ['room', '@ann', '#apps', '#source:db']) cluster.send(channel, { channel });
  const read = (pattern: string) => shown(cluster.readAll(pattern, 'start').items);
  t.deepEqual([read('*'), read('@*'), read('#*'), read('*o*')], [['room'], ['@ann'], ['#apps'], ['room']]);
});

test('nothing is missed or repeated through a kill, a join and a drain', (t) => {
  const cluster = new PatternCluster(3);
  let { position } = cluster.read('order:*', 'now');
  const got: unknown[] = [];
  const changes = [
    () => cluster.kill(cluster.live[2]!),
    () => cluster.add(),
    () => cluster.live[1]!.core.drain(cluster.now),
  ];
  for (const [i, change] of changes.entries()) {
    sendAll(cluster, numbers(30, 60 * i));
    change();
    sendAll(cluster, numbers(30, 60 * i + 30));
    const page = cluster.readAll('order:*', position, undefined, 25);
    got.push(...sorted(page));
    position = page.position;
  }
  t.deepEqual(got, numbers(180));
});

test('a gap names the channel whose messages are no longer kept, and precedes those that are', (t) => {
  const cluster = new PatternCluster(3, keeping(1));
  const { position } = cluster.read('order:*', 'now');
  for (const n of numbers(3)) cluster.send(n, { channel: 'order:1' });
  cluster.send('whole', { channel: 'order:2' });
  t.deepEqual(shown(cluster.readAll('order:*', position, cluster.live[1]).items), ['gap in order:1', 2, 'whole']);
});

test('a reader that has passed a missing message gets its gap, also at a node that still has the later ones', (t) => {
  const cluster = new PatternCluster(3, keeping(1));
  const [here, there] = cluster.live;
  const { position } = cluster.read('order:*', 'now', there);
  for (const [text, channel] of [
    ['missing', 'order:1'],
    ['read', 'order:2'],
    ['gone', 'order:1'],
    ['kept', 'order:1'],
  ]) {
    cluster.send(text, { channel: channel! });
    cluster.readAll('order:*', position, there);
  }
  const first = cluster.read('order:*', position, here, 1);
  t.deepEqual(shown(first.items), ['read']);
  t.deepEqual(shown(cluster.readAll('order:*', first.position, there).items), ['gap in order:1', 'kept']);
});

test('a reader gets a gap for all channels after an eviction, and after the cluster has lost its history', (t) => {
  const cluster = new PatternCluster(1, { historyBytesPerNode: 60_000 });
  const { position } = cluster.read('order:*', 'now');
  cluster.run(20_000);
  for (const n of numbers(100)) cluster.send('.'.repeat(2_000), { channel: `order:${n}` });
  const evicted = cluster.readAll('order:*', position);
  t.true(shown(evicted.items).includes('gap in '));
  cluster.kill(cluster.live[0]!);
  cluster.run(1_000);
  cluster.add();
  t.deepEqual(shown(cluster.readAll('order:*', evicted.position).items), ['gap in ']);
});

test('a read after a deletion has none of the text, although its node had fetched it', (t) => {
  const cluster = new PatternCluster(3);
  const { position } = cluster.read('order:*', 'now');
  cluster.send('secret', { channel: 'order:1', explicitId: 'id' });
  t.deepEqual(shown(cluster.read('order:*', position).items), ['secret']);
  cluster.send('id', { channel: 'order:1', kind: 'deletion' });
  t.deepEqual(
    cluster.readAll('order:*', position).items.map((item) => entryOf(item)?.kind),
    ['deletion'],
  );
});

test('a thousand readers that resume together share one stream', (t) => {
  const cluster = new PatternCluster(3);
  sendAll(cluster, numbers(200));
  const { items } = cluster.readAll('order:*', 'start', cluster.live[1]);
  cluster.run(15_000);
  let answered = 0;
  for (const n of numbers(1_000)) {
    const query = { choice: matching('order:*'), after: formatPlace(items[(n * 7) % 199]!), limit: 1_000, waitMs: 0 };
    cluster.live[0]!.core.readPattern(query, ({ ok }) => void (ok && answered++), cluster.now);
  }
  cluster.runUntil(() => answered === 1_000, 5_000);
  t.is(cluster.live[2]!.core.patternStreams, 1);
});

function statePages(cluster: PatternCluster): PatternStatePage[] {
  const pages: PatternStatePage[] = [];
  for (let cursor: string | undefined = ''; cursor !== undefined; cursor = pages.at(-1)!.next) {
    const from: string = cursor;
    pages.push(cluster.call((core, answer, now) => core.readPatternState(matching('order:*'), from, answer, now)));
  }
  return pages;
}

const keysOf = (pages: readonly PatternStatePage[]): string[] =>
  pages.flatMap(({ entries }) => entries.map(({ channel, key }) => `${channel} ${key}`));

const [READ, PATTERN_LIST] = [51, 167];

/** Counts the messages of each number that the nodes send each other from now on, and notes the largest frame. */
function watchFrames(cluster: PatternCluster) {
  const sent = { counts: new Map<unknown, number>(), bytesMax: 0 };
  cluster.onOutput = (_, frame) => {
    if (frame === null) return;
    sent.bytesMax = Math.max(sent.bytesMax, frame.length);
    for (const [type] of decodeFrame(frame).messages) sent.counts.set(type, 1 + (sent.counts.get(type) ?? 0));
  };
  return sent;
}

test('the state of a pattern has the value of each key of each matching channel', (t) => {
  const cluster = new PatternCluster(3);
  for (const n of numbers(400)) cluster.set('status', n, { channel: `order:${n}` });
  for (const n of numbers(30)) cluster.set(`large${n}`, '.'.repeat(50_000), { channel: 'order:5' });
  for (const n of numbers(1_200)) cluster.set(`small${n}`, n, { channel: 'order:6' });
  cluster.set('status', 'other', { channel: 'room' });
  const keys = keysOf(statePages(cluster));
  t.deepEqual([keys.length, new Set(keys).size], [1_630, 1_630]);
});

test('the state of a pattern takes a few requests to each owner, and none for each channel', (t) => {
  const cluster = new PatternCluster(3);
  for (const n of numbers(2_000)) cluster.set('status', n, { channel: `order:${n}` });
  cluster.run(100);
  const { counts } = watchFrames(cluster);
  t.is(new Set(keysOf(statePages(cluster))).size, 2_000);
  t.is(counts.get(READ), undefined);
  t.true(counts.get(PATTERN_LIST)! <= 2 * 4, `${counts.get(PATTERN_LIST)}`);
});

test("an owner's answer about the state of a pattern is bounded in bytes", (t) => {
  const cluster = new PatternCluster(3);
  for (const n of numbers(200)) cluster.set('status', '.'.repeat(30_000), { channel: `order:${n}` });
  cluster.run(100);
  const sent = watchFrames(cluster);
  t.is(new Set(keysOf(statePages(cluster))).size, 200);
  t.true(sent.bytesMax < 2 * LIMITS.statePageBytes, `${sent.bytesMax}`);
});

test('the state of a pattern is complete if an owner sends only names, as one of 1.0.0 does', (t) => {
  const cluster = new PatternCluster(3);
  for (const n of numbers(600)) cluster.set('status', n, { channel: `order:${n}` });
  cluster.run(100);
  const { onMessage } = Patterns.prototype;
  let asked = 0;
  const { mock: older } = mock.method(
    Patterns.prototype,
    'onMessage',
    function (this: Patterns, ...[from, m]: Parameters<typeof onMessage>) {
      const isForOlder = m.type === 'pattern-list' && asked++ % 2 === 0;
      onMessage.call(this, from, isForOlder ? { ...m, bytes: undefined } : m);
    },
  );
  const keys = keysOf(statePages(cluster));
  older.restore();
  t.deepEqual([keys.length, new Set(keys).size], [600, 600]);
});

test('a position of a channel, or one from the future, is refused', (t) => {
  const cluster = new PatternCluster(1);
  for (const position of ['1~', 'm~', 'last-5', 'm~1zzzzzzzzzz'])
    t.throws(() => cluster.read('order:*', position), { code: 'bad-position' }, position);
});

test('many readers of a busy pattern share few rounds, and none waits for long', (t) => {
  const cluster = new PatternCluster(3);
  const { core } = cluster.live[0]!;
  const { position } = cluster.read('order:*', 'now');
  const readers = numbers(50).map(() => ({ after: position, count: 0, askedAt: 0, isWaiting: false }));
  const owner = cluster.live[1]!;
  let rounds = 0;
  const { closeStamps } = owner.core.channels;
  owner.core.channels.closeStamps = (...args) => {
    rounds++;
    return closeStamps.apply(owner.core.channels, args);
  };
  let longestMs = 0;
  const began = cluster.now;
  for (const ms of numbers(2_000)) {
    if (ms % 10 === 0) cluster.publish(owner, `order:${ms}`, ms);
    const reader = readers[ms % readers.length]!;
    const query = { choice: matching('order:*'), after: reader.after, limit: 1_000, waitMs: 4_000 };
    const answer: ResultCallback<PatternPage> = (result) => {
      if (!result.ok) return t.fail(result.error.message);
      longestMs = Math.max(longestMs, cluster.now - reader.askedAt);
      reader.count += result.value.items.length;
      Object.assign(reader, { after: result.value.position, isWaiting: false });
    };
    if (!reader.isWaiting) {
      Object.assign(reader, { askedAt: cluster.now, isWaiting: true });
      core.readPattern(query, answer, cluster.now);
    }
    cluster.run(1);
  }
  t.true(rounds < (cluster.now - began) / 12, `${rounds} rounds in ${cluster.now - began} ms`);
  t.true(longestMs <= 50, `${longestMs} ms`);
  t.true(readers.every(({ count }) => count >= 190));
});

test('the rounds of a single reader are not paced', (t) => {
  const cluster = new PatternCluster(3);
  const { position } = cluster.read('order:*', 'now');
  const began = cluster.now;
  for (const _ of numbers(40)) cluster.read('order:*', position);
  t.true(cluster.now - began < 500, `${cluster.now - began} ms`);
});

test('a reader gets no gap for the message at its own position', (t) => {
  const cluster = new PatternCluster(3, keeping(1));
  cluster.send('read', { channel: 'order:1' });
  const [item] = cluster.read('order:*', 'start').items;
  cluster.send('next', { channel: 'order:1' });
  t.deepEqual(shown(cluster.readAll('order:*', formatPlace(item!), cluster.live[1]).items), ['next']);
});

test("a group's lag counts neither deletions nor deleted messages", (t) => {
  const cluster = new PatternCluster(3);
  cluster.putGroup('order:*');
  for (const n of numbers(300)) cluster.send(n, { channel: 'order:1', explicitId: `id${n}` });
  for (const n of numbers(10)) cluster.send(`id${n}`, { channel: 'order:1', kind: 'deletion' });
  t.is(cluster.status().lag, 290);
});
