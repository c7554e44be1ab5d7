/** A message that turns up behind a reader's position reaches the reader, or a gap does, whichever nodes are left by then. */

import test from 'ava';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { entryOf } from '../../../../lib/core/features/patterns/items.js';
import type { ChannelsOptions } from '../../../../lib/core/log/options.js';
import { formatPlace, parsePlace } from '../../../../lib/wire/position/pattern-position.js';
import { slotOf } from '../../../../lib/wire/slot.js';
import { PatternCluster, shown } from './cluster.js';

const GAP_OF_ALL = 'gap in ';

/** The owner of `order:1` is cut off with an entry that only it has, and a reader passes that entry's stamp. */
function passLateEntry(nodes: number, retry = false, channels: Partial<ChannelsOptions> = {}) {
  const cluster = new PatternCluster(nodes, channels);
  const owner = cluster.ownerOf('order:1');
  const other = cluster.live.find((node) => node !== owner)!;
  const { position: start } = cluster.read('order:*', 'now', other);
  cluster.isolate(owner);
  cluster.publish(owner, 'order:1', 'late', 'id');
  cluster.run(8_000);
  if (retry) cluster.send('late', { channel: 'order:1', explicitId: 'id' }, other);
  const heir = cluster.live.find((node) => node !== owner && node.core.channels.isReadable('order:1'))!;
  return { cluster, owner, heir, start, during: cluster.readAll('order:*', start, other) };
}

test('an entry that only a cut-off owner had is delivered once, although the reader is past its stamp', (t) => {
  for (const retry of [true, false]) {
    const { cluster, owner, start, during } = passLateEntry(3, retry);
    cluster.rejoin();
    t.deepEqual(shown([...during.items, ...cluster.readAll('order:*', during.position, owner).items]), ['late']);
    t.deepEqual(shown(cluster.readAll('order:*', start, owner).items), ['late']);
  }
});

test('if the node that has seen it arrive is gone, the next owner delivers it to the readers that do not have it yet', (t) => {
  const { cluster, heir, during } = passLateEntry(3);
  cluster.rejoin();
  const { position } = cluster.readAll('order:*', during.position);
  cluster.kill(heir);
  cluster.add();
  t.deepEqual(shown(cluster.readAll('order:*', during.position).items), ['late']);
  t.deepEqual(shown(cluster.readAll('order:*', position).items), []);
});

test('its later place outlasts a restart of all nodes', (t) => {
  const { cluster, owner, during } = passLateEntry(3);
  cluster.rejoin();
  const records = cluster.backupOf(owner);
  for (const node of cluster.live) cluster.kill(node);
  cluster.add(records);
  t.deepEqual(shown(cluster.readAll('order:*', during.position).items), ['late']);
});

test('if the node that would see it arrive dies as the owner returns, the reader gets the entry once, or a gap', (t) => {
  for (const retry of [true, false]) {
    const { cluster, heir, during } = passLateEntry(4, retry);
    cluster.kill(heir);
    cluster.rejoin();
    const got = shown([...during.items, ...cluster.readAll('order:*', during.position).items]);
    t.true(got.includes(GAP_OF_ALL) || got.join() === 'late', got.join());
  }
});

test('a node that has taken the slot over while no pattern was read still recognises the entry as late', (t) => {
  const { cluster, heir, during } = passLateEntry(4);
  heir.core.drain(cluster.now);
  cluster.runUntil(() => heir.core.state === 'left', 30_000);
  cluster.kill(heir);
  cluster.run(5_000);
  cluster.rejoin();
  t.deepEqual(shown(cluster.readAll('order:*', during.position).items), ['late']);
});

/** As `passLateEntry`, but the cluster then forgets the owner, and the next owner leaves. */
function changeAfterForgetting() {
  const cluster = new PatternCluster(5, {}, { timing: { ...TIMINGS.local, forgetAfterMs: 20_000 } });
  const owner = cluster.ownerOf('order:1');
  const findHeir = () => cluster.live.find((node) => node !== owner && node.core.channels.isReadable('order:1'))!;
  const { position: start } = cluster.read('order:*', 'now');
  cluster.isolate(owner);
  cluster.publish(owner, 'order:1', 'late', 'id');
  cluster.run(8_000);
  const heir = findHeir();
  const { position } = cluster.readAll('order:*', start, heir);
  cluster.runUntil(() => heir.core.placement.table.members.length === 4, 60_000);
  heir.core.drain(cluster.now);
  cluster.runUntil(() => heir.core.state === 'left', 30_000);
  cluster.kill(heir);
  cluster.run(5_000);
  return { cluster, position, witness: findHeir() };
}

test('the entry of a forgotten node comes with a gap if the owners have changed since', (t) => {
  const { cluster, position } = changeAfterForgetting();
  cluster.rejoin();
  t.deepEqual(shown(cluster.readAll('order:*', position).items).sort(), [GAP_OF_ALL, 'late']);
});

test('if its witness dies as a forgotten node returns, the reader gets the entry once, or a gap', (t) => {
  const { cluster, position, witness } = changeAfterForgetting();
  cluster.kill(witness);
  cluster.rejoin();
  const got = shown(cluster.readAll('order:*', position).items);
  t.true(got.includes(GAP_OF_ALL) || got.join() === 'late', got.join());
});

test('an entry that two former owners have placed is not missed, and its duplicates can be recognised', (t) => {
  const cluster = new PatternCluster(5, {}, { timing: { ...TIMINGS.local, forgetAfterMs: 20_000 } });
  // this channel moves when its owner fails, and again when the owner is forgotten
  const channel = 'order:14';
  const owner = cluster.ownerOf(channel);
  const findHeir = () => cluster.live.find((node) => node !== owner && node.core.channels.isReadable(channel))!;
  const { position: start } = cluster.read('order:*', 'now');
  cluster.isolate(owner);
  cluster.publish(owner, channel, 'late', 'id');
  cluster.run(8_000);
  const firstHeir = findHeir();
  cluster.run(40_000);
  t.not(findHeir().index, firstHeir.index);
  const { position } = cluster.readAll('order:*', start, firstHeir);
  cluster.rejoin();
  const { items } = cluster.readAll('order:*', position);
  t.deepEqual([...new Set(shown(items))], ['late']);
  t.is(new Set(items.map(entryOf).map((entry) => `${entry!.id} ${entry!.time}`)).size, 1);
  t.deepEqual(shown(cluster.readAll('order:*', start).items), ['late']);
});

test('after a partition in which the other side had all copies of a channel, a reader gets one gap', (t) => {
  const cluster = new PatternCluster(6);
  const { table } = cluster.live[0]!.core.placement;
  const holders = table.holdersOf(cluster.live[0]!.core.placement.slotOf('order:1'));
  const farSide = cluster.live.filter(({ core }) => holders.includes(core.id));
  const reader = cluster.live.find((node) => !farSide.includes(node))!;
  const { position: start } = cluster.read('order:*', 'now', reader);
  cluster.isolate(...farSide);
  cluster.run(30_000);
  t.true(cluster.send('far', { channel: 'order:1' }, farSide[0]).ok);
  const during = cluster.readAll('order:*', start, reader);
  t.deepEqual(shown(during.items), [GAP_OF_ALL]);
  cluster.rejoin();
  t.deepEqual(shown(cluster.readAll('order:*', during.position, reader).items), [GAP_OF_ALL]);
});

test('a cluster in which no pattern is read keeps notes only about repairs', (t) => {
  const cluster = new PatternCluster(4);
  cluster.isolate(...cluster.live.slice(0, 2));
  cluster.run(30_000);
  for (const node of cluster.live) cluster.send('hello', { channel: 'order:1' }, node);
  cluster.rejoin();
  for (const { core } of cluster.live) t.true(core.channels.store.faults.hasOnlyRepairs);
});

test('a reader gets it also while the node that has seen it arrive is cut off', (t) => {
  const { cluster, owner, heir, during } = passLateEntry(3);
  cluster.rejoin();
  cluster.isolate(heir);
  cluster.run(8_000);
  t.deepEqual(shown(cluster.readAll('order:*', during.position, owner).items), ['late']);
});

test('two nodes that fail together cause one gap, also if another joins, and two that fail minutes apart none', (t) => {
  for (const [apartMs, expected] of [
    [0, [GAP_OF_ALL]],
    [120_000, []],
  ] as const) {
    const cluster = new PatternCluster(5);
    const { position } = cluster.read('order:*', 'now');
    for (const node of cluster.live.slice(3)) {
      cluster.kill(node);
      cluster.run(apartMs);
    }
    cluster.run(5_000);
    const page = cluster.readAll('order:*', position);
    t.deepEqual(shown(page.items), [...expected]);
    cluster.add();
    t.deepEqual(shown(cluster.readAll('order:*', page.position).items), []);
  }
});

/** Four nodes are split in two, and 1 to `count` are published to one channel at the two sides in turn. */
function afterSplit(count: number) {
  const cluster = new PatternCluster(4);
  cluster.putGroup('order:*');
  const { position } = cluster.read('order:*', 'now');
  const sent = Array.from({ length: count }, (_, i) => i + 1);
  cluster.isolate(...cluster.live.slice(2));
  cluster.run(15_000);
  for (const n of sent) cluster.send(n, { channel: 'order:1' }, cluster.live[2 * (n % 2)]);
  cluster.rejoin();
  return { cluster, position, sent };
}

test("a reader that comes after a split gets the channel's order, even if it changes its node after each message", (t) => {
  const { cluster, position: before, sent } = afterSplit(6);
  for (let position of ['start', before]) {
    for (const n of sent) {
      const { items } = cluster.read('order:*', position, cluster.live[n % 4]);
      t.deepEqual(shown(items), sent.slice(n - 1));
      position = formatPlace(items[0]!);
    }
    const rest = cluster.readAll('order:*', position);
    t.deepEqual([rest.items, parsePlace(rest.position).via], [[], undefined]);
  }
});

test('so does a group, also if an owner is killed while messages are open', (t) => {
  const { cluster, sent } = afterSplit(6);
  const first = cluster.next(4);
  t.deepEqual(shown(first.items), sent.slice(0, 4));
  cluster.ack(first, { done: [0, 1] });
  cluster.kill(cluster.ownerOf(first.items[2]!.channel));
  cluster.run(5_000);
  t.deepEqual(shown(cluster.next().items), sent.slice(2));
});

/**
 * A cut-off owner stores more entries than notes can place, and a reader passes their stamps. `heir` serves the channel
 * meanwhile. Afterwards, only it knows the later places of some entries.
 */
function passManyLateEntries(groupPattern: string) {
  const cluster = new PatternCluster(4);
  cluster.putGroup(groupPattern);
  const heir = cluster.live[0]!;
  const isNextOwnerOf = (name: string) => heir.core.placement.table.holdersOf(slotOf(name, 16))[1] === heir.core.id;
  const channel = Array.from({ length: 50 }, (_, i) => `order:${i}`).find(isNextOwnerOf)!;
  const owner = cluster.ownerOf(channel);
  const { position } = cluster.read('order:*', 'now', heir);
  const sent = Array.from({ length: 150 }, (_, i) => i + 1);
  cluster.isolate(owner);
  for (const n of sent) cluster.publish(owner, channel, n);
  cluster.run(8_000);
  cluster.read('order:*', 'now', heir);
  cluster.rejoin();
  const notes = [...heir.core.channels.store.faults.encoded.keys()];
  if (!notes.some((name) => name.startsWith('late'))) throw new Error('notes have the places of all entries');
  return { cluster, heir, position, sent };
}

test('late entries beyond those in notes keep their order too, and cause a gap once their node is gone', (t) => {
  const { cluster, heir, position, sent } = passManyLateEntries('order:*');
  t.deepEqual(shown(cluster.readAll('order:*', position).items), sent);
  cluster.kill(heir);
  cluster.run(15_000);
  t.true(shown(cluster.readAll('order:*', position).items).includes(GAP_OF_ALL));
});

test('a reader that gets such entries after their node has left does not get them again from an older stream', (t) => {
  const { cluster, heir, position, sent } = passManyLateEntries('order:*');
  const [withOldStream, other] = cluster.live.filter((node) => node !== heir);
  cluster.readAll('order:*', position, withOldStream);
  heir.core.drain(cluster.now);
  cluster.runUntil(() => heir.core.state === 'left', 30_000);
  cluster.kill(heir);
  const first = cluster.read('order:*', position, other, sent.length - 10);
  const rest = cluster.readAll('order:*', first.position, withOldStream);
  t.deepEqual(shown([...first.items, ...rest.items]), [...sent, GAP_OF_ALL]);
});

test('an idle group that has passed such entries gets no gap for them when it moves', (t) => {
  const { cluster, heir } = passManyLateEntries('other:*');
  t.deepEqual(shown(cluster.next().items), []);
  cluster.run(500);
  cluster.kill(heir);
  cluster.run(5_000);
  t.deepEqual(shown(cluster.next().items), []);
});

test('late entries that are older than the history cause a gap in their channel only, whichever nodes are left', (t) => {
  const cluster = new PatternCluster(3, { history: { messages: 1, bytes: 100_000, ageMs: 3_600_000 } });
  const owner = cluster.ownerOf('order:1');
  const other = cluster.live.find((node) => node !== owner)!;
  cluster.isolate(owner);
  for (const n of [1, 2, 3]) cluster.publish(owner, 'order:1', n);
  cluster.run(8_000);
  for (const n of [4, 5]) cluster.send(n, { channel: 'order:1' }, other);
  const { position } = cluster.read('order:*', 'now', other);
  const heir = cluster.ownerOf('order:1');
  cluster.rejoin();
  cluster.kill(heir);
  cluster.run(15_000);
  t.deepEqual(shown(cluster.readAll('order:*', position).items), ['gap in order:1']);
});

test('a late deletion resets the readers that have passed it, and is not reported as a loss', (t) => {
  const cluster = new PatternCluster(3);
  const owner = cluster.ownerOf('order:1');
  const other = cluster.live.find((node) => node !== owner)!;
  const { position: start } = cluster.read('order:*', 'now', other);
  cluster.isolate(owner);
  cluster.publish(owner, 'order:1', 'id', undefined, 'deletion');
  cluster.run(8_000);
  cluster.send('newer', { channel: 'order:1', explicitId: 'id' }, other);
  const { position } = cluster.readAll('order:*', start, other);
  cluster.rejoin();
  const gapsAfter = (after: string) => cluster.readAll('order:*', after).items.flatMap(({ gap }) => gap ?? []);
  t.deepEqual(gapsAfter(position), ['reset']);
  t.deepEqual(gapsAfter(start), []);
});

for (const [what, id, before, after] of [
  ['a deletion', 'id', 0, 0],
  ['a clearing', null, 0, 0],
  ["a deletion beyond the owner's first page", 'id', 900, 0],
  ['a clearing that retention has removed', null, 0, 2],
] as const) {
  test(`a new reader does not get a late entry from a copy that has not yet received ${what}`, (t) => {
    const history = { messages: before + 2, bytes: 1_000_000, ageMs: 3_600_000 };
    const { cluster, owner, heir } = passLateEntry(3, false, { history, deferMs: 200 });
    cluster.rejoin();
    // the node that forwards a publish gets its entry at once, and the other copy after `deferMs`
    const forwarder = cluster.live.find((node) => node !== owner && node !== heir)!;
    for (let n = 0; n < before; n++) cluster.send(n, { channel: 'order:1' }, forwarder);
    cluster.run(1_000);
    t.true(cluster.send(id, { channel: 'order:1', kind: 'deletion' }, forwarder).ok);
    for (let n = 0; n < after; n++) cluster.send(n, { channel: 'order:1' }, forwarder);
    // the owner learns of the commit after the forwarder
    cluster.run(10);
    t.false(heir.core.channels.store.channel('order:1')!.hasDeletions);
    t.false(shown(cluster.readAll('order:*', 'start', forwarder).items).includes('late'));
  });
}

test('a returning owner gives no gap for an expired job that it has delivered', (t) => {
  const cluster = new PatternCluster(3, { history: { messages: 100, bytes: 100_000, ageMs: 2_000 }, idTtlMs: 2_000 });
  const owner = cluster.ownerOf('order:1');
  const other = cluster.live.find((node) => node !== owner)!;
  cluster.putGroup('order:*', 300_000);
  cluster.send('old', { channel: 'order:1' });
  const batch = cluster.next();
  // jobs from just before a failure are kept for longer
  cluster.run(100_000);
  cluster.isolate(owner);
  cluster.run(8_000);
  // the owner does not learn that the job is done, and so keeps it past its age limit
  cluster.ack(batch, {}, other);
  cluster.run(20_000);
  const { position } = cluster.read('order:*', 'now', other);
  cluster.send('new', { channel: 'order:1' }, other);
  cluster.rejoin();
  t.deepEqual(shown(cluster.readAll('order:*', position).items), ['new']);
  t.deepEqual(shown(cluster.next().items), ['new']);
});

test('a first attempt whose channel was forgotten is a gap for readers, and a job for a group', (t) => {
  const history = { messages: 100, bytes: 100_000, ageMs: 2_000 };
  const cluster = new PatternCluster(3, { history, idTtlMs: 2_000, publisherTtlMs: 2_000, emptyChannelTtlMs: 60_000 });
  const owner = cluster.ownerOf('order:1');
  const other = cluster.live.find((node) => node !== owner)!;
  cluster.putGroup('order:*');
  cluster.isolate(owner);
  cluster.publish(owner, 'order:1', 'job', 'id');
  cluster.run(8_000);
  cluster.send('job', { channel: 'order:1', explicitId: 'id' }, other);
  for (let round = 0; round < 36; round++) {
    cluster.ack(cluster.next(10, 0, other), {}, other);
    cluster.run(15_000);
    cluster.send('next', { channel: 'order:2' }, other);
  }
  t.true(other.core.channels.store.channel('order:1') === undefined);
  const { position } = cluster.read('order:*', 'now', other);
  cluster.rejoin();
  t.deepEqual([...new Set(shown(cluster.readAll('order:*', position).items))], ['gap in order:1']);
  // nothing shows that it was repeated, and it may as well have been acknowledged
  t.deepEqual(shown(cluster.next().items).sort(), ['job', 'next']);
});
