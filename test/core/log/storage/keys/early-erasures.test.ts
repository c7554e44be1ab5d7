/** A peer sends an erased value ahead of its deletion. Readers must learn of it, but need no gap if the deletion follows. */
import test from 'ava';
import { keptCopyOf } from '../../../../../lib/wire/entry/entry-head.js';
import { EntryReader } from '../../../../../lib/wire/entry/entry-reader.js';
import type { TestNode } from '../../../cluster.js';
import { KeyedCluster } from '../../keyed-cluster.js';

/** A cluster in which the key `colour` has left the history, and a reader that is up to date. */
function clusterWithKeptValue() {
  const cluster = new KeyedCluster(3, { history: { messages: 2, bytes: 1_000_000, ageMs: 60_000 } });
  cluster.set('colour', 'red', { explicitId: 'red' });
  for (const text of ['one', 'two']) cluster.send(text);
  cluster.run(500);
  const owner = cluster.ownerOf('room');
  const copies = cluster.live.filter((node) => node !== owner);
  const { sink, session } = cluster.connect(copies[0]!, 'ann', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room', after: 'now' }, cluster.now);
  cluster.run(100);
  const receiveErased = ({ core }: TestNode): void => {
    const { store } = core.channels;
    const value = store.keys.read(store.keys.of('room')!.kept.get('colour')!);
    store.addKept(new EntryReader().read(keptCopyOf(value, value.lengthWithoutData), 0), cluster.now);
  };
  const seen = () => ({ gaps: sink.ofType('gap').length, data: sink.entries.map(({ data }) => data) });
  return { cluster, owner, copies, receiveErased, seen };
}

test('readers get only the deletion if it follows the erased value, even after a takeover', (t) => {
  const { cluster, owner, receiveErased, seen } = clusterWithKeptValue();
  cluster.live.forEach(receiveErased);
  cluster.run(100);
  cluster.send('red', { kind: 'deletion' });
  cluster.run(3_000);
  cluster.kill(owner);
  cluster.run(5_000);
  t.deepEqual(seen(), { gaps: 0, data: ['red'] });
});

test('readers get a gap and a removal if the deletion never reaches the owner', (t) => {
  const { cluster, owner, copies, receiveErased, seen } = clusterWithKeptValue();
  receiveErased(owner);
  cluster.run(5_000);
  t.deepEqual(seen(), { gaps: 1, data: [null] });
  for (const { core } of copies) t.is(core.channels.store.keys.count, 0);
});

test('a copy that never got the deletion removes the key when it takes over', (t) => {
  const { cluster, owner, copies, receiveErased, seen } = clusterWithKeptValue();
  copies.forEach(receiveErased);
  cluster.run(3_000);
  cluster.kill(owner);
  cluster.run(5_000);
  t.deepEqual(seen(), { gaps: 0, data: [null] });
});
