/** Empty nodes start a cluster and accept jobs, before the only node that knows the group is back. */
import test from 'ava';
import { importOf, MemoryJournal } from '../../../sim/memory-journal.js';
import type { TestNode } from '../../cluster.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

const HOUR_MS = 3_600_000;
const MEMORY = 512 * 1024;
const JOBS = ['a', 'b', 'c'];

function duringRestore(history = { messages: 0, bytes: 1e6, ageMs: HOUR_MS }) {
  const cluster = new PatternCluster(3, { history, historyBytesPerNode: MEMORY });
  const old = [...cluster.nodes] as [TestNode, TestNode, TestNode];
  cluster.putGroup('order:*');
  const backup = importOf(old.flatMap((node) => cluster.backupOf(node)));
  for (const node of old) cluster.kill(node);
  cluster.hasDisks = true;
  const options = { channels: cluster.channels, slots: 16, seeds: [0, 1, 2] };
  const startEmpty = ({ url }: TestNode): TestNode => cluster.start({ ...options, url });
  for (const node of old.slice(1)) startEmpty(node);
  cluster.runUntil(() => cluster.agreed(2), 20_000);
  const startThird = (from: 'the backup' | 'nothing'): void => {
    const records = new MemoryJournal(from === 'the backup' ? backup : []).records();
    cluster.start({ ...options, url: old[0].url, records });
    cluster.runUntil(() => cluster.agreed(3), 20_000);
    cluster.run(1_000);
  };
  const send = (channel: string, messages: readonly string[] = JOBS): void => {
    for (const data of messages) if (!cluster.send(data, { channel }).ok) throw new Error('a message was refused');
  };
  const keptIn = (channel: string): number => cluster.ownerOf(channel).core.channels.store.channel(channel)!.length;
  return { cluster, startThird, send, keptIn };
}

for (const [limit, history] of Object.entries({
  number: { messages: 0, bytes: 1e6, ageMs: HOUR_MS },
  size: { messages: 100, bytes: 1, ageMs: HOUR_MS },
  age: { messages: 100, bytes: 1e6, ageMs: 1_000 },
}))
  test(`the group gets jobs that exceeded the limit for their ${limit} before its hold arrived`, (t) => {
    const { cluster, startThird, send } = duringRestore(history);
    send('order:1');
    cluster.run(5_000);
    startThird('the backup');
    const got: unknown[] = [];
    for (let batch = cluster.next(); batch.items.length > 0; batch = cluster.next()) {
      got.push(...shown(batch.items));
      cluster.ack(batch);
    }
    // every group gets a gap for all channels after a restore
    t.deepEqual(
      got.filter((item) => item !== 'gap in '),
      JOBS,
    );
  });

test('a node keeps the jobs through a restart, although its journal had them before their hold', (t) => {
  const { cluster, startThird, send } = duringRestore({ messages: 1, bytes: 1e6, ageMs: HOUR_MS });
  send('order:1');
  startThird('the backup');
  cluster.run(2_000);
  const node = cluster.live[0]!;
  cluster.kill(node);
  t.is(cluster.restart(node).core.channels.store.channel('order:1')!.length, JOBS.length);
});

for (const from of ['the backup', 'nothing'] as const)
  test(`a channel without a group is trimmed once the last seed has started from ${from}`, (t) => {
    const { startThird, send, keptIn } = duringRestore();
    send('chat');
    t.is(keptIn('chat'), JOBS.length);
    startThird(from);
    t.is(keptIn('chat'), 0);
  });

test('the nodes wait only a minute for a seed that stays away', (t) => {
  const { cluster, send, keptIn } = duringRestore();
  send('chat');
  cluster.run(61_000);
  t.is(keptIn('chat'), 0);
});

test('the nodes stop waiting when their memory is nearly full', (t) => {
  const { cluster, send, keptIn } = duringRestore();
  send('chat', Array(64).fill('x'.repeat(MEMORY / 64)));
  cluster.run(1_000);
  t.is(keptIn('chat'), 0);
});

test('a seed that fails after the nodes have met delays no trimming', (t) => {
  const { cluster, startThird, send, keptIn } = duringRestore();
  startThird('nothing');
  cluster.kill(cluster.live.at(-1)!);
  cluster.runUntil(() => cluster.agreed(2), 20_000);
  send('chat');
  t.is(keptIn('chat'), 0);
});
