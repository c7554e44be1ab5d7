/** New nodes that fall silent are forgotten, but they may be running behind a partition, and may clear a channel there. */
import test from 'ava';
import { TestCluster } from './cluster.js';
import { codeOf, KeyedCluster } from './log/keyed-cluster.js';

type Write = readonly [data: unknown, fields: NonNullable<Parameters<KeyedCluster['send']>[1]>];

const PLAIN: Write = ['first', {}];
const WRITES: Readonly<Record<string, Write>> = {
  'a value': [1, { key: 'k' }],
  'a removal': [null, { key: 'k' }],
  'a claim': [1, { key: 'k', ifAbsent: true }],
  'an edit': [1, { replaces: 'original' }],
  'an end': [null, { kind: 'end' }],
};

/** Publishes `first` with the id `id`, and then splits two deployments until the old one has forgotten the new one. */
function splitAfter(first: Write) {
  const history = { messages: 10, bytes: 1_000_000, ageMs: 3_600_000 };
  const cluster = new KeyedCluster(3, { history, formerHolderMs: 300_000 });
  const old = cluster.live;
  const options = { seeds: [0], channels: cluster.channels, slots: 16, deployment: 'v2' };
  const fresh = [cluster.start(options), cluster.start(options)];
  cluster.runUntil(() => cluster.agreed(5), 20_000);
  const send = ([data, fields]: Write) => codeOf(cluster.send(data, { ...fields, explicitId: 'id' }));
  cluster.send('original', { explicitId: 'original' });
  send(first);
  // the stall makes the partition silent: links that close first would be a sign that the new nodes have ended
  cluster.stall(fresh, 10_000);
  cluster.isolate(...fresh);
  cluster.run(20_000);
  const clearThere = () => {
    const code = codeOf(cluster.send(null, { kind: 'deletion' }, fresh[0]!));
    cluster.run(100);
    return code;
  };
  const channel = () => cluster.ownerOf('room').core.channels.store.channel('room')!;
  const shown = () => {
    const { entries } = cluster.ownerOf('room').core.channels.store;
    const all = [...entries.between(channel(), 0, Number.POSITIVE_INFINITY)];
    return all.filter(
      (one) => entries.at(one).hasId('', 'id') && !entries.at(one).isDuplicate && !entries.at(one).isErased,
    );
  };
  return { cluster, old, send, clearThere, channel, shown };
}

for (const [what, write] of Object.entries(WRITES)) {
  for (const [whose, first] of [
    ['its own', write],
    ["a plain message's", PLAIN],
  ] as const) {
    test(`${what} that reuses ${whose} id is kept if a forgotten deployment has cleared the channel`, (t) => {
      const { cluster, old, send, clearThere, channel, shown } = splitAfter(first);
      t.is(old[0]!.core.placement.table.members.length, old.length);
      t.deepEqual([clearThere(), send(write)], ['ok', 'ok']);
      cluster.rejoin();
      t.is(shown().length, 1);
      t.is(channel().hasEnded, write[1].kind === 'end');
      t.deepEqual(cluster.state(), write[1].key && write[0] !== null ? { k: 1 } : {});
    });
  }

  test(`${what} with a known id has no effect if the forgotten deployment has not cleared the channel`, (t) => {
    const { cluster, send, channel, shown } = splitAfter(PLAIN);
    t.is(send(write), 'ok');
    cluster.rejoin();
    t.deepEqual([shown().length, channel().hasEnded, cluster.state()], [1, false, {}]);
  });
}

test('a retry of a value that was replaced does not come back at nodes that lack its first entry', (t) => {
  const write: Write = [1, { key: 'k' }];
  const { cluster, send } = splitAfter(write);
  cluster.set('k', 2);
  t.is(send(write), 'ok');
  for (let i = 0; i < 9; i++) cluster.send(i);
  const { store } = cluster.nodes[0]!.core.channels;
  const restored = new TestCluster().start({ slots: 16, records: cluster.backupOf(cluster.nodes[0]!) });
  const versionAt = ({ keys }: typeof store) => keys.of('room')!.newestOf('k')!.version;
  t.is(versionAt(restored.core.channels.store), versionAt(store));
});

test('a reader at a forgotten node gets no gap and no duplicate when the first node of a pair takes its channel back', (t) => {
  const cluster = new KeyedCluster(1, { history: { messages: 10, bytes: 1_000_000, ageMs: 3_600_000 } });
  const first = cluster.live[0]!;
  const second = cluster.start({ seeds: [0], channels: cluster.channels, slots: 16, deployment: 'v2' });
  cluster.runUntil(() => cluster.agreed(2), 20_000);
  cluster.run(1_000);
  const channel = ['a', 'b', 'c', 'd', 'e', 'f'].find((name) => cluster.ownerOf(name) === first)!;
  const { sink, session } = cluster.connect(second, '', { relay: true });
  session.onMessage({ type: 'subscribe', channel, after: 'start' }, cluster.now);
  cluster.stall([second], 10_000);
  cluster.isolate(second);
  cluster.run(20_000);
  t.is(first.core.placement.table.members.length, 1);
  for (const node of [first, second]) cluster.send('once', { channel, explicitId: 'id' }, node);
  cluster.run(100);
  // the reader's request can arrive before the first node knows of the second again
  const position = sink.entries[0]!.position;
  const early = cluster.connect(first, '', { relay: true });
  early.session.onMessage({ type: 'subscribe', channel, after: position }, cluster.now);
  cluster.run(10);
  cluster.rejoin();
  t.deepEqual([sink.ofType('gap'), sink.entries.length], [[], 1]);
  t.deepEqual([early.sink.ofType('gap'), early.sink.entries.length], [[], 0]);
});
