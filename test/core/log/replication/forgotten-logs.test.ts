/** A node cannot send a log that it has forgotten, even if a peer has named that log again. No node may wait for it. */
import test from 'ava';
import { learnRemoved } from '../../../../lib/core/log/replication/gone.js';
import type { LogId } from '../../../../lib/wire/ids.js';
import { codeOf, KeyedCluster } from '../keyed-cluster.js';

const OLD_LOG = 'zu1l9CN4' as LogId;
/** Longer than the end of a log that a joining node does not wait for. */
const OLD_LOG_END = 500;
/** Virtual time. It is far less than the timeouts that end a wait for missing entries. */
const SOON_MS = 3_000;

/** The last holder of `room` forgets an old log, and then learns from a peer that the channel had an entry in it. */
function clusterWithForgottenLog() {
  const cluster = new KeyedCluster(3, { emptyChannelTtlMs: 3_600_000 });
  cluster.set('key', 1);
  cluster.run(10_000);
  const { placement, channels } = cluster.ownerOf('room').core;
  const slot = placement.slotOf('room');
  const lastHolder = channels.copies.table!.holdersOf(slot).at(-1);
  const copy = cluster.live.find(({ core }) => core.channels.copies.self.id === lastHolder)!;
  const { store } = copy.core.channels;
  store.slot(slot).onForgotten(OLD_LOG, OLD_LOG_END, /* stamp */ 1);
  const stamps = { removedStamp: 1, clearedStamp: 0 };
  learnRemoved(store, { slot, channel: 'room', logs: [[OLD_LOG, 1]], producers: [], ...stamps }, cluster.now);
  return { cluster, copy };
}

test('a new owner does not wait for a log that its peer has forgotten', (t) => {
  const { cluster } = clusterWithForgottenLog();
  cluster.kill(cluster.ownerOf('room'));
  cluster.run(SOON_MS);
  t.truthy(cluster.ownerOf('room'));
  t.is(codeOf(cluster.set('other', 2)), 'ok');
  t.deepEqual(cluster.state(), { key: 1, other: 2 });
});

test('a joining node does not wait for a log that its peer has forgotten', (t) => {
  const { cluster, copy } = clusterWithForgottenLog();
  // with three nodes left, the new one holds every slot
  cluster.kill(cluster.live.find((node) => node !== copy && node !== cluster.ownerOf('room'))!);
  cluster.run(SOON_MS);
  const joiner = cluster.start({ seeds: [copy.index], channels: cluster.channels, slots: 16 });
  cluster.run(SOON_MS);
  t.is(joiner.core.state, 'serving');
  t.deepEqual(cluster.state(joiner), { key: 1 });
});

test('a leaving node does not wait until its peers confirm a log that it has forgotten', (t) => {
  const { cluster, copy } = clusterWithForgottenLog();
  copy.core.drain(cluster.now);
  cluster.run(SOON_MS);
  t.is(copy.core.state, 'left');
  t.deepEqual(cluster.state(cluster.ownerOf('room')), { key: 1 });
});
