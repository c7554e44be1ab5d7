/** Reading the newest messages, and older ones page by page. Every node returns the same, even after a change of owner. */
import test, { type ExecutionContext } from 'ava';
import type { HistoryResult } from '../../../lib/core/delivery/history/history-answer.js';
import { positionAfter } from '../../../lib/wire/entry/entry.js';
import { historyPlace } from '../../../lib/wire/position/after.js';
import { TestCluster, type TestNode } from '../cluster.js';

const ROOM = 'room';

/** Publishes through all live nodes in turn. */
function publishAll(t: ExecutionContext, cluster: TestCluster, values: readonly unknown[]): void {
  const live = cluster.nodes.filter((node) => node.alive);
  for (const [i, value] of values.entries()) {
    const out = cluster.publish(live[i % live.length]!, ROOM, value);
    cluster.runUntil(() => out.result !== undefined, 5_000);
    t.true(out.result?.ok);
  }
}

/** `place`: '' for the newest messages, or `before-<position>`. */
function historyOf(cluster: TestCluster, node: TestNode, place: string, limit: number): HistoryResult {
  let result: HistoryResult | undefined;
  node.core.history(ROOM, place, limit, (answer) => (result = answer.ok ? answer.value : undefined), cluster.now);
  cluster.runUntil(() => result !== undefined, 5_000);
  return result!;
}

const valuesOf = ({ entries }: Pick<HistoryResult, 'entries'>): unknown[] =>
  entries.map((entry) => JSON.parse(entry.data as string));
const range = (n: number): number[] => Array.from({ length: n }, (_, i) => i);

/** A cluster with messages 0 to 39. The owner that stored the first half has died. */
function clusterWithNewOwner(t: ExecutionContext): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(3);
  publishAll(t, cluster, range(20));
  const { owner } = cluster.nodes[0]!.core.locate(ROOM);
  cluster.kill(cluster.nodes.find(({ core }) => core.id === owner.id)!);
  cluster.runUntil(() => cluster.agreed(2), 10_000);
  publishAll(
    t,
    cluster,
    range(20).map((i) => i + 20),
  );
  cluster.run(500);
  return cluster;
}

test('recent messages are complete on every node, also those that an earlier owner has stamped', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  publishAll(t, cluster, ['old']);
  cluster.run(10_000);
  const since = cluster.now;
  publishAll(t, cluster, [1, 2]);
  const { owner } = cluster.nodes[0]!.core.locate(ROOM);
  cluster.kill(cluster.nodes.find(({ core }) => core.id === owner.id)!);
  cluster.runUntil(() => cluster.agreed(2), 10_000);
  publishAll(t, cluster, [3]);
  for (const node of cluster.nodes.filter(({ alive }) => alive)) {
    const place = `recent-${Math.ceil(cluster.now - since)}`;
    const page = historyOf(cluster, node, place, 100);
    t.deepEqual([valuesOf(page), page.gap, page.hasMore], [[1, 2, 3], false, false]);
    t.true(historyOf(cluster, node, place, 2).hasMore);
  }
});

test('recent messages have a gap if some were removed, or the time reaches back before the start of the cluster', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, { channels: { history: { messages: 1, bytes: 1_000_000, ageMs: 3_600_000 } } });
  const hasGap = (ms: number): boolean => historyOf(cluster, cluster.nodes[0]!, `recent-${ms}`, 100).gap;
  cluster.run(5_000);
  t.deepEqual([hasGap(3_000), hasGap(60_000)], [false, true]);
  publishAll(t, cluster, [1, 2]);
  cluster.run(2_000);
  t.true(hasGap(3_000));
  cluster.run(3_000);
  t.false(hasGap(3_000));
});

test('a reader of the newest messages gets them in order and then the new ones, on every node', (t) => {
  const cluster = clusterWithNewOwner(t);
  const readers = cluster.nodes
    .filter((node) => node.alive)
    .map((node) => {
      const { sink, session } = cluster.connect(node, '', { relay: true });
      session.onMessage({ type: 'subscribe', channel: ROOM, after: 'last-25' }, cluster.now);
      return sink;
    });
  cluster.runUntil(() => readers.every((sink) => sink.entries.length > 0), 1_000);
  publishAll(t, cluster, [40, 41]);
  cluster.run(500);
  for (const sink of readers) {
    t.deepEqual(
      sink.entries.map(({ data }) => data),
      range(42).slice(15),
    );
    t.is(sink.ofType('subscribed')[0]!.recovered, true);
    t.deepEqual(sink.ofType('gap'), []);
  }
});

test('a reader that disconnects before it has received any of the newest messages gets them all when it comes back', (t) => {
  const cluster = clusterWithNewOwner(t);
  const node = cluster.nodes.find(({ alive }) => alive)!;
  const first = cluster.connect(node, '', { relay: true });
  first.session.onMessage({ type: 'subscribe', channel: ROOM, after: 'last-25' }, cluster.now);
  cluster.runUntil(() => first.sink.ofType('subscribed').length > 0, 1_000);
  const { position } = first.sink.ofType('subscribed')[0]!;
  publishAll(t, cluster, [40]);
  const second = cluster.connect(node, '', { relay: true });
  second.session.onMessage({ type: 'subscribe', channel: ROOM, after: position }, cluster.now);
  cluster.run(500);
  t.deepEqual(
    second.sink.entries.map(({ data }) => data),
    range(41).slice(15),
  );
});

test('a reader that asks for more of the newest messages than are kept gets all that are kept, without a gap', (t) => {
  const cluster = new TestCluster();
  const history = { messages: 5, bytes: 1e6, ageMs: 3_600_000 };
  cluster.startAll(1, { channels: { history } });
  publishAll(t, cluster, range(8));
  const { sink, session } = cluster.connect(cluster.nodes[0]!, '');
  session.onMessage({ type: 'subscribe', channel: ROOM, after: 'last-7' }, cluster.now);
  cluster.run(100);
  t.deepEqual(
    sink.entries.map(({ data }) => data),
    [3, 4, 5, 6, 7],
  );
  t.deepEqual(sink.ofType('gap'), []);
});

test('paging backwards returns each message of a channel exactly once, whichever nodes answer', (t) => {
  const cluster = clusterWithNewOwner(t);
  const live = cluster.nodes.filter(({ alive }) => alive);
  const parts: unknown[][] = [];
  let place = '';
  for (let i = 0; i < 20; i++) {
    const part = historyOf(cluster, live[i % live.length]!, place, 7);
    if (part.entries.length === 0) break;
    parts.unshift(valuesOf(part));
    place = historyPlace({ before: positionAfter(part.entries[0]!) });
  }
  t.deepEqual(parts.flat(), range(40));
  t.deepEqual(
    parts.map(({ length }) => length),
    [5, 7, 7, 7, 7, 7],
  );
});

test('history before a message that retention has removed is empty', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, { channels: { history: { messages: 5, bytes: 1e6, ageMs: 3_600_000 } } });
  publishAll(t, cluster, [0]);
  const [first] = historyOf(cluster, cluster.nodes[0]!, '', 1).entries;
  publishAll(t, cluster, range(8));
  t.deepEqual(historyOf(cluster, cluster.nodes[0]!, historyPlace({ before: positionAfter(first!) }), 5).entries, []);
});

test('a new channel read from its start has no gap, although the owner has evicted another channel of the slot', (t) => {
  const cluster = new TestCluster();
  const history = { messages: 5, bytes: 1e6, ageMs: 1_000 };
  cluster.startAll(2, {
    channels: { history, emptyChannelTtlMs: 2_000, publisherTtlMs: 2_000, idTtlMs: 1_000 },
    slots: 16,
  });
  const [node] = cluster.nodes;
  const names = Array.from({ length: 200 }, (_, i) => `answer:${i}`);
  const { slot } = node!.core.locate(ROOM);
  // in the slot of the forgotten channel, so both share a log, whose first entries are gone
  const newChannel = names.find((name) => node!.core.locate(name).slot === slot)!;
  publishAll(t, cluster, range(3));
  const stores = cluster.nodes.map(({ core }) => core.channels.store);
  cluster.runUntil(() => stores.every((store) => store.channel(ROOM) === undefined), 200_000);
  for (const value of range(2)) cluster.publish(node!, newChannel, value);
  cluster.run(100);
  /** For a new reader on each live node: the number of messages, the number of gaps, and `recovered`. */
  const readFromStart = (): unknown[] =>
    cluster.nodes
      .filter(({ alive }) => alive)
      .map((each) => {
        const { sink, session } = cluster.connect(each, '', { relay: true });
        session.onMessage({ type: 'subscribe', channel: newChannel, after: 'start' }, cluster.now);
        cluster.run(300);
        return [sink.entries.length, sink.ofType('gap').length, sink.ofType('subscribed')[0]?.recovered];
      });
  t.deepEqual(readFromStart(), [
    [2, 0, true],
    [2, 0, true],
  ]);
  const { owner } = node!.core.locate(newChannel);
  cluster.kill(cluster.nodes.find(({ core }) => core.id === owner.id)!);
  cluster.runUntil(() => cluster.agreed(1), 10_000);
  t.deepEqual(readFromStart(), [[2, 0, true]]);
});
