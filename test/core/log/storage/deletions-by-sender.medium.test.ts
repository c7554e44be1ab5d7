/** A deletion that names a sender leaves the messages of others with the same id, also after retention has removed all entries. */
import test from 'ava';
import { codeOf, KeyedCluster } from '../keyed-cluster.js';

function withCopiedId(): KeyedCluster {
  const cluster = new KeyedCluster(4);
  for (const user of ['ann', 'eve']) cluster.set(user, 1, { user, explicitId: 'id' });
  for (let i = 0; i < 3; i++) cluster.send(i);
  return cluster;
}

test('a deletion without a sender is refused if only the kept values show that the id has two', (t) => {
  const cluster = withCopiedId();
  t.is(codeOf(cluster.send('id', { kind: 'deletion' })), 'bad-request');
  t.deepEqual(cluster.state(), { ann: 1, eve: 1 });
});

test('a holder that has missed the deletion learns it from its tombstone, and erases only that value', (t) => {
  const cluster = withCopiedId();
  const owner = cluster.ownerOf('room');
  const away = cluster.live.find((node) => node !== owner && node.core.channels.store.keys.of('room') !== undefined)!;
  cluster.isolate(away);
  cluster.run(6_000);
  t.is(codeOf(cluster.send('id', { kind: 'deletion', user: 'eve' }, owner)), 'ok');
  for (let i = 0; i < 3; i++) cluster.send(i, {}, owner);
  cluster.run(1_000);
  cluster.rejoin();
  t.deepEqual(cluster.state(owner), { ann: 1 });
  const keys = away.core.channels.store.keys.of('room')!;
  t.deepEqual(
    ['ann', 'eve'].map((key) => keys.newestOf(key)!.length > 0),
    [true, false],
  );
});
