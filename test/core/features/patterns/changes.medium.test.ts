/** A reader that keeps up is served through changes of the table and of links, or learns why not. */

import test from 'ava';
import { TestCluster } from '../../cluster.js';
import { follow, matching, PatternCluster, shown } from './cluster.js';

const CHANNELS = Array.from({ length: 12 }, (_, i) => `order:${i}`);
const keeping = (messages: number) => ({ history: { messages, bytes: 100_000, ageMs: 3_600_000 } });

for (const change of ['join', 'drain', 'broken link'] as const) {
  test(`a ${change} costs a reader nothing of the channels that stay, even if they keep no history`, (t) => {
    const cluster = new PatternCluster(4, keeping(0));
    const [here, other, leaving] = cluster.live;
    const owners = CHANNELS.map((channel) => cluster.ownerOf(channel));
    const { position } = cluster.read('order:*', 'now', here);
    for (const channel of CHANNELS) cluster.send(channel, { channel });
    if (change === 'join') cluster.add();
    else if (change === 'drain') leaving!.core.drain(cluster.now);
    else cluster.cut(here!, other!);
    cluster.run(3_000);
    const got = shown(cluster.readAll('order:*', position, here).items);
    for (const [i, channel] of CHANNELS.entries()) {
      const hasMoved = cluster.ownerOf(channel) !== owners[i];
      t.true(got.includes(channel) || (hasMoved && got.includes(`gap in ${channel}`)), channel);
    }
    t.is(got.length, CHANNELS.length);
  });
}

test('a reader gets all of busy channels with a short history while they move', (t) => {
  const cluster = new PatternCluster(3, keeping(3));
  const [here, leaving] = cluster.live;
  const reader = follow(cluster, here!);
  for (let n = 0; n < 1_200; n++) {
    if (n === 100) cluster.start({ seeds: [0], channels: cluster.channels, slots: 16 });
    if (n === 600) leaving!.core.drain(cluster.now);
    cluster.publish(here!, CHANNELS[n % CHANNELS.length]!, n);
    cluster.run(2);
  }
  cluster.run(1_000);
  t.is(leaving!.core.state, 'left');
  t.deepEqual(
    [reader.got.length, new Set(reader.got.filter(Number.isInteger)).size, reader.errors],
    [1_200, 1_200, []],
  );
});

/** A channel without history, a node that is about to drain, and the channel's owner, which stays. */
function beforeDrain() {
  const cluster = new PatternCluster(4, keeping(0));
  const channel = 'order:1';
  const owner = cluster.ownerOf(channel);
  const leaving = cluster.live.find((node) => node !== owner)!;
  const drainUntilLingering = (): void => {
    leaving.core.drain(cluster.now);
    cluster.runUntil(() => cluster.live.every(({ core }) => core.placement.table.members.length === 3), 5_000);
  };
  return { cluster, channel, owner, leaving, drainUntilLingering };
}

test('a reader misses nothing while its own node leaves the table', (t) => {
  const { cluster, channel, leaving, drainUntilLingering } = beforeDrain();
  const { position } = cluster.read('order:*', 'now', leaving);
  cluster.send('before', { channel });
  drainUntilLingering();
  cluster.send('after', { channel });
  t.deepEqual(shown(cluster.readAll('order:*', position, leaving).items), ['before', 'after']);
});

test('a reader on a lingering node is still woken after an owner has dialled that node again', (t) => {
  const { cluster, channel, owner, leaving, drainUntilLingering } = beforeDrain();
  drainUntilLingering();
  const reader = follow(cluster, leaving);
  cluster.send('before', { channel });
  cluster.runUntil(() => reader.got.length === 1, 5_000);
  // lets the round of the next read end, so that only a wake can begin another
  cluster.run(50);
  // the nodes keep their link, so only the dialler is notified
  owner.core.onLinkUp(leaving.core.id, leaving.core.generation, cluster.now);
  cluster.send('after', { channel });
  cluster.runUntil(() => reader.got.length === 2 || leaving.core.state === 'left', 5_000);
  t.deepEqual(reader.got, ['before', 'after']);
});

test('a message that is deleted just after its channel has moved is not given out again', (t) => {
  const cluster = new PatternCluster(3);
  const { position } = cluster.read('order:*', 'now');
  for (const channel of CHANNELS) cluster.send('secret', { channel, explicitId: 'id' });
  t.is(cluster.readAll('order:*', position).items.length, CHANNELS.length);
  cluster.add();
  for (const channel of CHANNELS) cluster.send('id', { channel, kind: 'deletion' });
  t.false(shown(cluster.readAll('order:*', position).items).includes('secret'));
});

test('patterns and groups go round a broken link, also if the first node that they try cannot help', (t) => {
  for (const helper of [0, 1]) {
    const cluster = new PatternCluster(4);
    cluster.putGroup('order:*');
    const owner = cluster.ownerOf(CHANNELS[0]!);
    const [far, ...others] = cluster.live.filter((node) => node !== owner);
    const reader = follow(cluster, far!);
    cluster.cut(far!, owner);
    cluster.cut(others[1 - helper]!, owner);
    for (const channel of CHANNELS) cluster.send(channel, { channel }, others[helper]);
    cluster.runUntil(() => reader.got.length === CHANNELS.length, 10_000);
    t.deepEqual([reader.got, reader.errors], [CHANNELS, []]);
    const jobs: unknown[] = [];
    for (let batches = 0; jobs.length < CHANNELS.length && batches < 4; batches++) {
      const batch = cluster.next(100, 10_000, far);
      jobs.push(...shown(batch.items));
      cluster.ack(batch, {}, far);
    }
    t.deepEqual(jobs.sort(), CHANNELS.toSorted());
    t.is(cluster.status().lag, 0);
  }
});

test('a waiting read fails within 10 s if its node is cut off, or too few nodes are left', (t) => {
  for (const code of ['unavailable', 'copies']) {
    const cluster = new PatternCluster(3);
    const [here, ...others] = cluster.live;
    const reader = follow(cluster, here!);
    cluster.run(100);
    if (code === 'unavailable') cluster.isolate(here!);
    else for (const node of others) cluster.kill(node);
    cluster.runUntil(() => reader.errors.length > 0, 10_000);
    t.throws(() => cluster.read('order:*', reader.position, here, 1, 25_000), { code: reader.errors[0]! });
    cluster.run(5_000);
    t.throws(() => cluster.read('order:*', reader.position, here, 1, 25_000), { code });
  }
});

test('a pattern waits only a few round trips for a node that takes thousands of slots over', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2, { slots: 16_384 });
  cluster.start({ seeds: [0], slots: 16_384 });
  const { core } = cluster.nodes[0]!;
  cluster.runUntil(() => core.placement.table.members.length === 3, 20_000);
  const answers: boolean[] = [];
  core.readPattern(
    { choice: matching('order:*'), after: 'now', limit: 1, waitMs: 0 },
    ({ ok }) => void answers.push(ok),
    cluster.now,
  );
  cluster.run(20 * cluster.delayMs);
  t.deepEqual(answers, [true]);
});
