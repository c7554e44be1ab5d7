/** A true single node cannot tell that it is not a restarted first node (first-node.medium.test.ts). Its groups must not suffer. */
import test from 'ava';
import { importOf, MemoryJournal } from '../../../sim/memory-journal.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

const ANY_GAP = 'gap in ';

/** A node whose group has a finished, a running and a waiting job. */
function single({ hasDisks = false } = {}) {
  const cluster = new PatternCluster(1, {}, { hasDisks });
  const send = (job: string) => cluster.send(job, { channel: `order:${job}` });
  const work = (): unknown[] => {
    const done: unknown[] = [];
    for (let batch = cluster.next(); batch.items.length > 0; batch = cluster.next()) {
      done.push(...shown(batch.items));
      cluster.ack(batch);
    }
    return done;
  };
  cluster.putGroup('order:*', 300_000);
  send('finished');
  work();
  send('running');
  const running = cluster.next();
  send('waiting');
  return { cluster, node: cluster.nodes[0]!, send, work, running };
}

const namesIn = (cluster: PatternCluster) => cluster.call((core, answer, now) => core.groupNames(answer, now));

test('the group is listed and counted', (t) => {
  const { cluster } = single();
  t.deepEqual(namesIn(cluster), ['work']);
  t.like(cluster.status(), { lag: 2, leased: 1 });
});

for (const how of ['stop', 'crash'])
  for (const afterMs of [1_000, 61_000])
    test(`the group continues from disk after a ${how} at ${afterMs} ms`, (t) => {
      const { cluster, node, work, running } = single({ hasDisks: true });
      cluster.run(afterMs);
      if (how === 'stop') {
        node.core.drain(cluster.now);
        cluster.runUntil(() => node.core.state === 'left', 20_000);
      }
      cluster.kill(node);
      cluster.restart(node);
      t.deepEqual(work(), ['waiting']);
      cluster.ack(running);
      t.like(cluster.status(), { lag: 0, leased: 0 });
    });

test('the group continues from a backup', (t) => {
  const { cluster, node, work } = single({ hasDisks: true });
  const backup = importOf(cluster.backupOf(node));
  cluster.kill(node);
  const journal = new MemoryJournal(backup);
  cluster.start({ channels: cluster.channels, slots: 16, journal, records: journal.records() });
  t.deepEqual(work().sort(), [ANY_GAP, 'waiting']);
});

for (const target of ['the same node', 'a running cluster'])
  test(`an older backup that is merged into ${target} does not set the group back`, (t) => {
    const { cluster, node, send, work, running } = single();
    const records = cluster.backupOf(node);
    cluster.ack(running);
    work();
    send('new');
    if (target === 'the same node') {
      records.unshift(...cluster.backupOf(node));
      cluster.kill(node);
    } else cluster.add();
    cluster.add(records);
    t.deepEqual(
      work().filter((job) => job !== ANY_GAP),
      ['new'],
    );
  });

test("an earlier cluster's backup does not set back the group of a node with a disk", (t) => {
  const { cluster, node, send, work } = single({ hasDisks: true });
  cluster.add();
  work();
  const backup = cluster.backupOf(node);
  for (const lost of cluster.live) cluster.kill(lost);
  const fresh = cluster.add();
  cluster.putGroup('order:*');
  send('later');
  t.deepEqual(work(), ['later']);
  cluster.run(61_000);
  cluster.kill(fresh);
  cluster.restart(fresh, [...cluster.filesOf(fresh), ...importOf(backup)]);
  t.deepEqual(work(), []);
});

test('a group that is deleted and created again gets only new jobs', (t) => {
  const { cluster, send, work } = single();
  cluster.call((core, answer, now) => core.deleteGroup('work', answer, now));
  t.deepEqual(namesIn(cluster), []);
  send('unwanted');
  cluster.putGroup('order:*');
  send('new');
  t.deepEqual(work(), ['new']);
  cluster.add();
  t.deepEqual(work(), []);
});

for (const count of [2, 3])
  test(`running and waiting jobs survive when the cluster grows to ${count} nodes and the first one leaves`, (t) => {
    const { cluster, node, work, running } = single();
    while (cluster.live.length < count) cluster.add();
    node.core.drain(cluster.now);
    cluster.runUntil(() => node.core.state === 'left', 20_000);
    cluster.kill(node);
    t.deepEqual(work(), ['waiting']);
    cluster.ack(running);
    t.like(cluster.status(), { lag: 0, leased: 0 });
  });

test('the group continues after a joining node has died', (t) => {
  const { cluster, node, work, running } = single();
  const joiner = cluster.start({ seeds: [node.index], channels: cluster.channels, slots: 16 });
  cluster.runUntil(() => node.core.membership.get(joiner.core.id)?.state === 'joining', 5_000);
  cluster.kill(joiner);
  t.deepEqual(work(), ['waiting']);
  cluster.add();
  cluster.ack(running);
  t.like(cluster.status(), { lag: 0, leased: 0 });
});
