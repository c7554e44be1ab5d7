/** With `fsync: 'always'`, what a publisher or a reader has got is on the disks of `acks` nodes. */
import test from 'ava';
import { JournalError } from '../../../../lib/core/runtime/errors.js';
import { MemoryJournal } from '../../../sim/memory-journal.js';
import { SeededRandom } from '../../../sim/world-random.js';
import { TestCluster } from '../../cluster.js';

/** Nodes whose disks finish an fsync only when `sync` is called. */
function startCluster(count: number, acks: number, fsync: 'always' | 'second' = 'always') {
  const cluster = new TestCluster();
  const journals = Array.from({ length: count }, () => new MemoryJournal());
  for (const [i, journal] of journals.entries())
    cluster.start({ journal, seeds: i === 0 ? [] : [0], channels: { fsync, acks, journalBytesMin: 1e9 } });
  cluster.runUntil(() => cluster.agreed(count), 20_000);
  cluster.run(2_000);
  for (const journal of journals) journal.isSlow = true;
  const sync = (index: number): boolean => {
    const hasSynced = journals[index]!.finishSync();
    cluster.nodes[index]!.needsFlush ||= hasSynced;
    return hasSynced;
  };
  return { cluster, journals, sync };
}

/** The messages that a publisher or a reader has, but that a power failure leaves on fewer than `acks` disks. */
function lostInPowerFailure(seed: number, count: number, acks: number, fsync: 'always' | 'second') {
  const random = new SeededRandom(seed);
  const { cluster, journals, sync } = startCluster(count, acks, fsync);
  const readers = cluster.nodes.map((node, i) => cluster.connect(node, `u${i}`, { relay: true }).sink);
  const sent: { readonly text: string; readonly answer: { readonly result?: { readonly ok: boolean } | undefined } }[] =
    [];
  for (let i = 100 + random.below(100); i > 0; i--) {
    const [node, text] = [cluster.nodes[random.below(count)]!, `text ${i}.`];
    sent.push({ text, answer: cluster.publish(node, `@u${random.below(count + 3)}`, text) });
    if (random.chance(0.5)) sync(random.below(count));
    if (count > 1 && random.chance(0.01)) cluster.breakLink(cluster.nodes[0]!, cluster.nodes[1]!);
    cluster.run(random.below(4));
  }
  for (const journal of journals) journal.loseUnsynced();
  const disks = journals.map((journal) => Buffer.concat(journal.records()));
  const acknowledged = sent.filter(({ answer }) => answer.result?.ok).map(({ text }) => text);
  const known = [...acknowledged, ...readers.flatMap(({ entries }) => entries.map(({ data }) => data as string))];
  return { known, lost: known.filter((text) => disks.filter((disk) => disk.includes(text)).length < acks) };
}

for (const [count, acks] of [
  [1, 1],
  [2, 2],
  [3, 1],
  [3, 2],
  [4, 3],
] as const) {
  test(`a power failure of all ${count} nodes with acks ${acks} loses nothing that was acknowledged or delivered`, (t) => {
    for (let seed = 1; seed <= 5; seed++) {
      const { known, lost } = lostInPowerFailure(seed, count, acks, 'always');
      t.true(known.length > 20, `seed ${seed}`);
      t.deepEqual(lost, [], `seed ${seed}`);
    }
  });
}

test('the same power failure loses messages with the default', (t) => {
  t.not(lostInPowerFailure(1, 3, 2, 'second').lost.length, 0);
});

test('one fsync on each node serves all messages that have arrived before it', (t) => {
  const { cluster, sync } = startCluster(3, 2);
  const answers = Array.from({ length: 300 }, (_, i) => cluster.publish(cluster.nodes[i % 3]!, `room:${i}`, i));
  for (let round = 0; round < 2; round++) {
    cluster.run(50);
    t.is(answers.filter(({ result }) => result !== undefined).length, 0);
    for (const index of [0, 1, 2]) sync(index);
  }
  cluster.runUntil(() => answers.every(({ result }) => result !== undefined), 50);
  t.is(answers.filter(({ result }) => result?.ok).length, 300);
});

test('a node whose fsync hangs stops in time for the others to take over within 10 s', (t) => {
  const { cluster, journals } = startCluster(3, 2);
  for (const journal of journals.slice(1)) journal.isSlow = false;
  for (let i = 0; i < 10; i++) cluster.publish(cluster.nodes[0]!, `room:${i}`, i);
  cluster.run(7_900);
  t.throws(() => cluster.run(1_200), { instanceOf: JournalError, message: /^fsync has not finished in 8 s/ });
});

test('a single node whose fsync hangs refuses publishes, and goes on when it finishes', (t) => {
  const { cluster, sync } = startCluster(1, 2);
  const first = cluster.publish(cluster.nodes[0]!, 'room', 1);
  cluster.run(40_000);
  t.like(first.result, { ok: false, code: 'timeout' });
  const second = cluster.publish(cluster.nodes[0]!, 'room', 2);
  cluster.run(10);
  sync(0);
  cluster.runUntil(() => second.result !== undefined, 10);
  t.true(second.result?.ok);
});
