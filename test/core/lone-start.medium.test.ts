/** The first node has neither seeds nor a disk, so after a restart it is alone until the others dial it. */
import test from 'ava';
import type { TestNode } from './cluster.js';
import { matching, PatternCluster, shown } from './features/patterns/cluster.js';

const CHANNEL = 'room';

/** A reader, a pattern and a group have got `a1`, but not `a2`, when the first node is restarted. */
function restartFirst(count: number, how: 'drain' | 'crash', downMs = 1_000) {
  const cluster = new PatternCluster(count);
  const first = cluster.nodes[0]!;
  const reader = subscribe(cluster, first, 'start');
  cluster.send('a1', { channel: CHANNEL });
  cluster.runUntil(() => reader.entries.length > 0, 1_000);
  cluster.putGroup('order:*');
  for (const name of 'abcdefghijklmnop') cluster.send('a1', { channel: `order:${name}` });
  cluster.ack(cluster.next());
  const place = cluster.read('order:*', 'now').position;
  for (const channel of [CHANNEL, 'order:a']) cluster.send('a2', { channel });
  if (how === 'drain') {
    first.core.drain(cluster.now);
    cluster.runUntil(() => first.core.state === 'left', 20_000);
  }
  cluster.kill(first);
  cluster.run(downMs);
  const node = cluster.start({ url: first.url, slots: first.core.placement.table.owners.length });
  return { cluster, node, place, position: reader.entries[0]!.position };
}

function subscribe(cluster: PatternCluster, node: TestNode, after: string) {
  const { sink, session } = cluster.connect(node, 'ann', { relay: true });
  session.onMessage({ type: 'subscribe', channel: CHANNEL, after }, cluster.now);
  return sink;
}

for (const how of ['drain', 'crash'] as const)
  for (const downMs of [1_000, 70_000]) {
    const when = `${downMs / 1_000} s after a ${how}`;

    test(`a reader resumes without a gap at a first node that returns ${when}`, (t) => {
      const { cluster, node, position } = restartFirst(3, how, downMs);
      const sink = subscribe(cluster, node, position);
      cluster.runUntil(() => sink.entries.length > 0, 3_000);
      cluster.run(5_000);
      t.deepEqual(
        sink.entries.map(({ data }) => data),
        ['a2'],
      );
      t.notRegex(JSON.stringify(sink.sent), /"gap"/);
    });

    test(`a pattern resumes without a gap at a first node that returns ${when}`, (t) => {
      const { cluster, node, place } = restartFirst(3, how, downMs);
      const { items, position } = cluster.read('order:*', place, node);
      t.deepEqual(shown(items), ['a2']);
      cluster.run(5_000);
      t.deepEqual(shown(cluster.readAll('order:*', position, node).items), []);
    });

    for (const action of ['finds', 'creates'])
      test(`a worker that ${action} its group repeats no job at a first node that returns ${when}`, (t) => {
        const { cluster, node } = restartFirst(3, how, downMs);
        if (action === 'creates') cluster.putGroup('order:*', 30_000, node);
        const batch = cluster.next(100, 3_000, node);
        t.deepEqual(shown(batch.items), ['a2']);
        cluster.ack(batch, {}, node);
        t.deepEqual(shown(cluster.next(100, 5_000, node).items), []);
      });
  }

test('only the node that was found by a running cluster warns, and only once', (t) => {
  const { cluster, node } = restartFirst(3, 'drain');
  cluster.runUntil(() => cluster.agreed(3), 1_000);
  t.regex(node.warnings[0]!, /cluster of its own.*--seed/);
  t.is(cluster.nodes.flatMap(({ warnings }) => warnings).length, 1);
});

test('a true single node serves new clients at once', (t) => {
  const { cluster, node } = restartFirst(1, 'crash');
  const startedAt = cluster.now;
  const sink = subscribe(cluster, node, 'start');
  const { position } = cluster.read('order:*', 'now');
  cluster.putGroup('order:*');
  for (const channel of [CHANNEL, 'order:a']) cluster.publish(node, channel, 'b1');
  t.deepEqual(shown(cluster.next(100, 3_000).items), ['b1']);
  t.deepEqual(shown(cluster.read('order:*', position).items), ['b1']);
  t.is(sink.entries.length, 1);
  t.true(cluster.now - startedAt < 200);
});

test('a true single node reports the loss to a reader before it sends new messages', (t) => {
  const { cluster, node, position } = restartFirst(1, 'crash');
  const sink = subscribe(cluster, node, position);
  cluster.publish(node, CHANNEL, 'b1');
  cluster.runUntil(() => sink.entries.length > 0, 1_500);
  t.regex(JSON.stringify(sink.sent), /"gap"/);
  t.deepEqual(node.warnings, []);
});

test('a true single node reports the loss to patterns and workers', (t) => {
  const { cluster, place } = restartFirst(1, 'crash');
  t.is(cluster.read('order:*', place).items[0]?.gap, 'unknown');
  t.throws(() => restartFirst(1, 'crash').cluster.next(), { code: 'not-found' });
  const renewal = { receipt: 'r.1' };
  const renew = () =>
    restartFirst(1, 'crash').cluster.call((core, answer, now) => core.renewLease('work', renewal, answer, now));
  t.throws(renew, { code: 'not-found' });
});

test('a delayed read of a pattern is answered when the node stops, unless it was withdrawn', (t) => {
  const { cluster, node, place } = restartFirst(1, 'crash');
  const query = { choice: matching('order:*'), after: place, limit: 1, waitMs: 0 };
  const answers: unknown[] = [];
  const read = () =>
    node.core.readPattern(query, (result) => answers.push(result.ok || result.error.code), cluster.now);
  read();
  const withdraw = read();
  withdraw();
  node.core.stop();
  t.deepEqual(answers, ['draining']);
});
