/** A position outlasts restarts and clocks that go back. Its reader gets a gap if the cluster has lost something, and only then. */
import test from 'ava';
import { formatPlace } from '../../../../lib/wire/position/pattern-position.js';
import { formatPosition } from '../../../../lib/wire/position/position.js';
import { importOf, type MemoryFile } from '../../../sim/memory-journal.js';
import { follow, PatternCluster, shown } from './cluster.js';

const GAP_OF_ALL = 'gap in ';
const ORDER = { channel: 'order:1' };

/** A cluster with journals, and the position of a reader that has its one message. */
function afterFirstMessage(nodes: number, channels = {}) {
  const cluster = new PatternCluster(nodes, channels, { hasDisks: true });
  const start = cluster.read('order:*', 'now').position;
  cluster.send('first', ORDER);
  cluster.run(500);
  return { cluster, start, position: cluster.readAll('order:*', start).position };
}

function restartAll(cluster: PatternCluster, files?: readonly MemoryFile[][], apartMs = 0): void {
  for (const node of cluster.live) cluster.kill(node);
  cluster.run(1_000);
  for (const node of [...cluster.nodes]) {
    cluster.restart(node, files?.[node.index]);
    cluster.run(apartMs);
  }
  cluster.runUntil(() => cluster.agreed(cluster.nodes.length), 60_000);
}

test('nodes that are killed in turn and restarted cause no gap', (t) => {
  for (const [nodes, apartMs] of [
    [1, 0],
    [2, 1_000],
    [3, 0],
    [3, 1_000],
    [4, 1_000],
    [5, 0],
  ] as const) {
    const { cluster } = afterFirstMessage(nodes);
    const reader = follow(cluster, cluster.live.at(-1)!);
    for (const node of cluster.live) {
      cluster.kill(node);
      cluster.run(apartMs);
    }
    restartAll(cluster, undefined, apartMs);
    cluster.send('second', ORDER);
    const { items } = cluster.readAll('order:*', reader.position);
    t.deepEqual([...reader.got, ...shown(items)], ['second'], `${nodes} nodes, ${apartMs} ms apart`);
  }
});

test('one node of two that is killed and returns while messages flow causes no gap', (t) => {
  const { cluster } = afterFirstMessage(2);
  const survivor = cluster.nodes[0]!;
  const reader = follow(cluster, survivor);
  const sent: number[] = [];
  for (const apartMs of [1, 30]) {
    const other = cluster.live.find((node) => node !== survivor)!;
    cluster.kill(other);
    cluster.run(3_000);
    cluster.restart(other);
    for (let i = 0; i < 20; i++) {
      cluster.publish(survivor, ORDER.channel, sent.length);
      sent.push(sent.length);
      cluster.run(apartMs);
    }
    cluster.run(3_000);
  }
  t.deepEqual(reader.got, sent);
});

test('nodes without disks that are killed and replaced in turn cause no gap', (t) => {
  for (const nodes of [2, 3]) {
    const cluster = new PatternCluster(nodes);
    let { position } = cluster.read('order:*', 'now');
    for (const node of cluster.live) {
      cluster.send(node.index, ORDER);
      cluster.kill(node);
      cluster.add();
      const page = cluster.readAll('order:*', position);
      t.deepEqual(shown(page.items), [node.index]);
      position = page.position;
    }
  }
});

test('an entry that only a failed node had is delivered after a restart of all nodes', (t) => {
  const { cluster, position } = afterFirstMessage(3);
  const owner = cluster.ownerOf('order:1');
  cluster.isolate(owner);
  cluster.publish(owner, 'order:1', 'late');
  cluster.run(8_000);
  cluster.kill(owner);
  const passed = cluster.readAll('order:*', position).position;
  cluster.rejoin();
  restartAll(cluster);
  t.deepEqual(shown(cluster.readAll('order:*', passed).items), ['late']);
});

test('a node that returns while another stays down does not take what was stored meanwhile for late entries', (t) => {
  const { cluster } = afterFirstMessage(4, { fsync: 'always' });
  const reader = follow(cluster, cluster.nodes[0]!);
  cluster.kill(cluster.nodes[3]!);
  cluster.run(10_000);
  cluster.read('order:*', 'now');
  cluster.kill(cluster.nodes[2]!);
  const channels = Array.from({ length: 40 }, (_, i) => `order:${i}`);
  for (const channel of channels) cluster.send(channel, { channel });
  cluster.run(2_000);
  cluster.restart(cluster.nodes[2]!);
  cluster.rejoin();
  t.deepEqual(reader.got, channels);
});

test('the first node to return from a lost zone does not take the history that it copies for late entries', (t) => {
  const cluster = new PatternCluster(1, {}, { hasDisks: true });
  const join = (options: { zone?: string; url?: string } = {}) => {
    const node = cluster.start({ seeds: [0], channels: cluster.channels, slots: 16, ...options });
    cluster.rejoin();
    return node;
  };
  // a replaced member stays in the table as failed, and other nodes inherit its slots
  const replaced = join({ zone: 'west' });
  const zone = [cluster.nodes[0]!, join(), join(), join()];
  cluster.read('order:*', 'now');
  cluster.kill(replaced);
  cluster.run(3_000);
  const survivor = join({ zone: 'west', url: replaced.url });
  for (let i = 0; i < 60; i++) cluster.send(i, { channel: `order:${i}` });
  const { position } = cluster.read('order:*', 'now');
  cluster.run(1_000);

  for (const node of zone) cluster.kill(node);
  cluster.run(3_000);
  cluster.delayMs = 20;
  const [first, ...slow] = zone.map((node) => cluster.restart(node));
  cluster.runUntil(() => slow.every(({ core }) => survivor.core.membership.get(core.id)?.state === 'joining'), 5_000);
  cluster.stall(slow, 1_500);
  t.deepEqual(
    [first, ...slow].map((node) => node!.core.state),
    ['serving', 'joining', 'joining', 'joining'],
  );
  cluster.rejoin();

  cluster.send('new', ORDER);
  t.deepEqual(shown(cluster.readAll('order:*', position).items), ['new']);
});

test('a member that was replaced does not make the absence of one more node a partition', (t) => {
  for (const [fault, isSuccessor] of [
    ['kill', false],
    ['kill', true],
    ['isolate', false],
  ] as const) {
    const { cluster } = afterFirstMessage(3);
    const reader = follow(cluster, cluster.nodes[0]!);
    const replaced = cluster.nodes[1]!;
    cluster.kill(replaced);
    cluster.run(2_000);
    const successor = cluster.start({ seeds: [0], channels: cluster.channels, slots: 16, url: replaced.url });
    const other = isSuccessor ? successor : cluster.nodes[2]!;
    cluster.rejoin();
    cluster[fault](other);
    cluster.run(8_000);
    cluster.send('meanwhile', ORDER);
    cluster.run(500);
    if (fault === 'kill') cluster.restart(other);
    cluster.rejoin();
    cluster.send('afterwards', ORDER);
    cluster.run(500);
    t.deepEqual(reader.got, ['meanwhile', 'afterwards'], `${fault} node ${other.index}`);
  }
});

test('a partition with readers on both sides gives a gap, also if all nodes restart before it heals', (t) => {
  const { cluster, position } = afterFirstMessage(4);
  const [near, , far, farToo] = cluster.nodes;
  cluster.isolate(far!, farToo!);
  // real sides do not notice the partition in the same millisecond
  cluster.stall([far!, farToo!], 2_000);
  cluster.run(10_000);
  for (const node of [near, far]) cluster.readAll('order:*', position, node);
  cluster.run(1_000);
  for (let i = 0; i < 20; i++) t.true(cluster.send(i, { channel: `order:${i}` }, far).ok);
  cluster.run(5_000);
  const during = cluster.readAll('order:*', position, near).position;
  cluster.readAll('order:*', position, far);

  for (const node of cluster.live) cluster.kill(node);
  for (const node of [...cluster.nodes]) cluster.restart(node);
  cluster.rejoin();

  t.true(shown(cluster.readAll('order:*', during).items).includes(GAP_OF_ALL));
});

test('a partition with a reader on one side gives a gap, also if all nodes restart before it heals', (t) => {
  for (const nodes of [2, 4]) {
    const { cluster, position } = afterFirstMessage(nodes);
    const [near] = cluster.nodes;
    const far = cluster.nodes.slice(nodes / 2);
    cluster.isolate(...far);
    cluster.run(10_000);
    for (let i = 0; i < 20; i++) t.true(cluster.send(i, { channel: `order:${i}` }, far[0]).ok);
    cluster.run(5_000);
    const first = cluster.readAll('order:*', position, near).position;
    cluster.run(1_000);
    const during = cluster.readAll('order:*', first, near).position;

    for (const node of cluster.live) cluster.kill(node);
    for (const node of [...cluster.nodes]) cluster.restart(node);
    cluster.rejoin();

    t.true(shown(cluster.readAll('order:*', during).items).includes(GAP_OF_ALL), `${nodes} nodes`);
  }
});

test('if all journals lose their ends, only the readers that were in those ends get a gap', (t) => {
  for (const nodes of [1, 3, 5]) {
    const { cluster, position } = afterFirstMessage(nodes);
    cluster.send('kept', ORDER);
    cluster.run(500);
    const files = cluster.nodes.map((node) => structuredClone(cluster.filesOf(node)));
    cluster.send('lost', ORDER);
    const ahead = cluster.readAll('order:*', position).position;
    restartAll(cluster, files);
    cluster.send('new', ORDER);
    t.deepEqual(shown(cluster.readAll('order:*', ahead).items), [GAP_OF_ALL, 'new']);
    t.deepEqual(shown(cluster.readAll('order:*', position, undefined, 1).items), ['kept', 'new']);
  }
});

test('the reader of a channel soon gets the gap of a rollback, even if another fault follows', (t) => {
  for (const isLost of [true, false]) {
    const { cluster } = afterFirstMessage(3);
    const files = cluster.nodes.map((node) => structuredClone(cluster.filesOf(node)));
    cluster.send('last', { channel: '@ann' });
    const after = formatPosition(cluster.page(cluster.nodes[0]!, 'start', '@ann').position);
    cluster.run(500);
    restartAll(cluster, isLost ? files : files.slice(0, 1));
    cluster.run(2_000);
    const owner = cluster.ownerOf('@ann');
    cluster.isolate(cluster.live.find((node) => node !== owner)!);
    const { sink } = cluster.connect(owner, 'ann', { after });
    cluster.run(5_000);
    t.is(sink.ofType('gap').length, isLost ? 1 : 0);
  }
});

test('one journal that loses its end causes no gap', (t) => {
  const { cluster, position } = afterFirstMessage(3);
  const files = structuredClone(cluster.filesOf(cluster.nodes[0]!));
  cluster.send('copied', ORDER);
  cluster.run(500);
  const ahead = cluster.readAll('order:*', position).position;
  restartAll(cluster, [files]);
  t.deepEqual(shown(cluster.readAll('order:*', ahead).items), []);
});

test('readers and groups get a gap after a restore', (t) => {
  const { cluster, position } = afterFirstMessage(3);
  cluster.putGroup('order:*');
  cluster.run(500);
  const backup = importOf(cluster.backupOf(cluster.nodes[0]!));
  cluster.send('lost', ORDER);
  const ahead = cluster.readAll('order:*', position).position;
  restartAll(cluster, [backup, [], []]);
  t.deepEqual(shown(cluster.readAll('order:*', ahead).items), [GAP_OF_ALL]);
  t.deepEqual(shown(cluster.next().items), [GAP_OF_ALL]);
});

test('a reader misses nothing after the clock has gone back, also on a node that joins then', (t) => {
  for (const fsync of [{}, { fsync: 'always' }]) {
    const { cluster, position } = afterFirstMessage(2, fsync);
    cluster.clockSkewMs = -300_000;
    restartAll(cluster);
    cluster.add();
    const channels = Array.from({ length: 12 }, (_, i) => `order:${i}`);
    for (const channel of channels) cluster.send(channel, { channel });
    t.deepEqual(shown(cluster.readAll('order:*', position).items).sort(), channels.sort());
  }
});

test('a reader gets the gap of a rollback if the clock goes back to between the last read and the last entry', (t) => {
  for (const to of ['backup', 'journals']) {
    const { cluster, position } = afterFirstMessage(3);
    cluster.run(60_000);
    cluster.send('kept', { channel: 'other' });
    cluster.run(500);
    const files =
      to === 'backup'
        ? [importOf(cluster.backupOf(cluster.nodes[0]!)), [], []]
        : cluster.nodes.map((node) => structuredClone(cluster.filesOf(node)));
    cluster.send('lost', ORDER);
    const ahead = cluster.readAll('order:*', position).position;
    cluster.clockSkewMs = -30_000;
    restartAll(cluster, files);
    cluster.send('new', ORDER);
    // the position is no longer in the future when its reader returns
    cluster.run(40_000);
    t.deepEqual(shown(cluster.readAll('order:*', ahead).items), [GAP_OF_ALL, 'new'], to);
  }
});

test('a reader gets the gap of a rollback although the stamp of its position was used again', (t) => {
  for (const to of ['backup', 'journals'])
    for (const backMs of [20_000, 50_000]) {
      const { cluster, position } = afterFirstMessage(3);
      const files =
        to === 'backup'
          ? [importOf(cluster.backupOf(cluster.nodes[0]!)), [], []]
          : cluster.nodes.map((node) => structuredClone(cluster.filesOf(node)));
      cluster.run(30_000);
      cluster.send('lost', ORDER);
      const undone = cluster.readAll('order:*', position).position;
      cluster.clockSkewMs = -backMs;
      restartAll(cluster, files);
      cluster.send('missed', ORDER);
      cluster.run(backMs);
      cluster.send('new', ORDER);
      t.deepEqual(shown(cluster.readAll('order:*', undone).items), [GAP_OF_ALL, 'new'], `${to}, ${backMs} ms`);
      restartAll(cluster);
      t.deepEqual(shown(cluster.readAll('order:*', undone).items), [GAP_OF_ALL, 'new'], 'after another restart');
    }
});

test('the position of each message is valid at every node after several restarts', (t) => {
  const { cluster, start } = afterFirstMessage(3);
  for (const data of ['second', 'third']) {
    restartAll(cluster);
    cluster.send(data, ORDER);
    cluster.read('order:*', 'now');
  }
  cluster.add();
  const { items } = cluster.readAll('order:*', start);
  t.deepEqual(shown(items), ['first', 'second', 'third']);
  for (const [i, item] of items.entries())
    for (const node of cluster.live)
      t.deepEqual(shown(cluster.readAll('order:*', formatPlace(item), node).items), shown(items.slice(i + 1)));
});

test('if the history is gone too, the reader gets a gap and goes on', (t) => {
  const { cluster, position } = afterFirstMessage(1);
  cluster.clockSkewMs = -300_000;
  restartAll(cluster, [[]]);
  const page = cluster.readAll('order:*', position);
  cluster.send('new', ORDER);
  t.deepEqual(shown([...page.items, ...cluster.readAll('order:*', page.position).items]), [GAP_OF_ALL, 'new']);
});

test('the files of an earlier release are not taken for a backup, although they have the notes of upgraded peers', (t) => {
  const { cluster, position } = afterFirstMessage(3);
  const node = cluster.nodes[2]!;
  node.core.channels.store.faults.delete({ kind: 'closed', node: node.core.id });
  const files = importOf(cluster.backupOf(node));
  cluster.kill(node);
  cluster.run(1_000);
  cluster.restart(node, files);
  cluster.rejoin();
  t.deepEqual(shown(cluster.readAll('order:*', position).items), []);
});

test('a node that is restored beside running ones causes a gap only if those have begun empty', (t) => {
  for (const areEmptied of [false, true]) {
    const { cluster, position } = afterFirstMessage(3);
    const [last, ...others] = cluster.nodes.toReversed();
    const backup = importOf(cluster.backupOf(last!));
    for (const node of areEmptied ? cluster.nodes : [last!]) cluster.kill(node);
    cluster.run(1_000);
    for (const node of areEmptied ? others : []) cluster.restart(node, []);
    cluster.rejoin();
    const during = cluster.readAll('order:*', position);
    cluster.restart(last!, backup);
    cluster.rejoin();
    t.is(shown(cluster.readAll('order:*', during.position).items).includes(GAP_OF_ALL), areEmptied);
  }
});

for (const [backMs, isKilled] of [
  [300_000, false],
  [20_000, false],
  [300_000, true],
  [0, true],
] as const)
  test(`a restore beside empty nodes causes one gap with clocks ${backMs} ms back${isKilled ? ', although the node is killed as it joins' : ''}`, (t) => {
    const { cluster, position } = afterFirstMessage(3);
    cluster.run(30_000);
    cluster.read('order:*', 'now');
    const [last, ...others] = cluster.nodes.toReversed();
    const backup = importOf(cluster.backupOf(last!));
    cluster.send('lost', ORDER);
    const ahead = cluster.readAll('order:*', position).position;
    for (const node of cluster.live) cluster.kill(node);
    cluster.run(1_000);
    cluster.clockSkewMs = -backMs;
    for (const node of others) cluster.restart(node, []);
    cluster.rejoin();
    cluster.read('order:*', 'now');
    const notesOfEmptyNodes = [...cluster.live[0]!.core.channels.store.faults.encoded];

    cluster.delayMs = 20;
    const restored = cluster.restart(last!, backup);
    if (isKilled) {
      const notes = restored.core.channels.store.faults.encoded;
      cluster.runUntil(() => notesOfEmptyNodes.every(([name, stamp]) => (notes.get(name) ?? 0) >= stamp), 5_000);
      cluster.run(20);
      t.is(restored.core.state, 'joining');
      cluster.kill(restored);
      cluster.restart(restored);
    }
    cluster.rejoin();
    cluster.run(2_000);
    const page = cluster.readAll('order:*', ahead);
    t.true(shown(page.items).includes(GAP_OF_ALL));
    cluster.add();
    t.deepEqual(shown(cluster.readAll('order:*', page.position).items), []);
  });

test('after a restore on every node, new messages follow the restored ones although the clocks are behind and a node is late', (t) => {
  const { cluster } = afterFirstMessage(3);
  const [late, ...others] = cluster.nodes.toReversed();
  const backup = cluster.backupOf(late!);
  const restoredUpTo = late!.core.channels.store.channel(ORDER.channel)!.lastStamp;
  for (const node of cluster.live) cluster.kill(node);
  cluster.run(1_000);
  cluster.clockSkewMs = -300_000;
  for (const node of others) cluster.restart(node, importOf(backup));
  cluster.rejoin();
  cluster.send('early', ORDER);
  cluster.restart(late!, importOf(backup));
  cluster.rejoin();
  for (const { core } of cluster.live) t.true(core.channels.store.channel(ORDER.channel)!.lastStamp > restoredUpTo);
});

test('readers get the messages of a merged backup or else a gap, and its group gets its waiting jobs', (t) => {
  const lost = new PatternCluster(1);
  const channels = Array.from({ length: 24 }, (_, i) => `order:${i}`).sort();
  lost.putGroup('order:*');
  for (const channel of channels) lost.send(channel, { channel });
  const [backup] = importOf(lost.backupOf(lost.nodes[0]!));
  for (const [nodes, stopped, copies, expected] of [
    [1, 1, 3, 'gap'],
    [2, 1, 3, 'messages'],
    [3, 3, 3, 'gap'],
    [3, 1, 1, 'gap'],
    [3, 1, 3, 'messages'],
    [5, 1, 3, 'messages'],
  ] as const) {
    const cluster = new PatternCluster(nodes, { copies, acks: Math.min(2, copies) }, { hasDisks: true });
    cluster.run(1_000);
    // a new process does not reuse the log names of the backup
    restartAll(cluster);
    cluster.putGroup('order:*');
    const { position } = cluster.read('order:*', 'now');
    const down = cluster.nodes.slice(0, stopped);
    for (const node of down) cluster.kill(node);
    cluster.run(3_000);
    const files = cluster.filesOf(down[0]!);
    files.push({ ...backup!, number: files.at(-1)!.number + 1 });
    for (const node of down) cluster.restart(node);
    cluster.rejoin();
    const title = `${stopped} of ${nodes} nodes stopped, ${copies} copies`;
    const { items } = cluster.readAll('order:*', position);
    if (expected === 'gap') t.true(shown(items).includes(GAP_OF_ALL), title);
    else t.deepEqual(shown(items).sort(), channels, title);
    // with one copy, the node that has the backup does not own all of its slots
    const jobs = shown(cluster.next().items).filter((job) => job !== GAP_OF_ALL);
    if (copies > 1) t.deepEqual(jobs.sort(), channels, title);
  }
});

test('the entries of a turn and its closed stamp share one write to the journal', (t) => {
  const { cluster, position } = afterFirstMessage(3);
  const owner = cluster.ownerOf(ORDER.channel);
  const flush = owner.core.flush.bind(owner.core);
  const writesPerFlush: number[] = [];
  let writes = 0;
  cluster.onWriting = (index) => {
    if (index === owner.index) writes++;
  };
  // as on a slow disk, a new message has arrived before each flush
  owner.core.flush = (now) => {
    cluster.publish(owner, ORDER.channel, 'next');
    writes = 0;
    flush(now);
    writesPerFlush.push(writes);
  };
  for (const node of cluster.live) t.is(shown(cluster.read('order:*', position, node, 1, 1_000).items)[0], 'next');
  t.is(Math.max(...writesPerFlush), 1);
});
