/** One side of a partition removes a key and forgets its channel. A reader from the other side must load the state again. */
import test from 'ava';
import { learnRemoved } from '../../../../lib/core/log/replication/gone.js';
import type { LogId } from '../../../../lib/wire/ids.js';
import { entryOfPosition, formatPosition, type Position } from '../../../../lib/wire/position/position.js';
import { KeyedCluster } from '../keyed-cluster.js';

const FORGETFUL = { removedKeyTtlMs: 1_000, publisherTtlMs: 1_000, syncIntervalMs: 1_000 };

function replaceOwner(cluster: KeyedCluster): void {
  cluster.kill(cluster.ownerOf('room'));
  cluster.run(5_000);
}

function readAfter(cluster: KeyedCluster, after: Position) {
  return cluster.page(cluster.live[0]!, formatPosition(after), 'room', 10);
}

const MEANWHILE: Record<string, (cluster: KeyedCluster) => void> = {
  'is still forgotten': () => undefined,
  'has a new key from a later owner, which has forgotten the log of the removal': (cluster) => {
    replaceOwner(cluster);
    cluster.set('other', 1);
    const { channels, placement } = cluster.ownerOf('room').core;
    const slot = channels.store.slot(placement.slotOf('room'));
    cluster.runUntil(() => slot.logs.length === 1, 300_000);
  },
};

for (const [what, meanwhile] of Object.entries(MEANWHILE)) {
  test(`a reader that missed a removal gets one gap after a peer reports old entries of a channel that ${what}`, (t) => {
    const cluster = new KeyedCluster(4, { ...FORGETFUL, copies: 4 });
    const { position } = cluster.set('key', 1) as { position: string };
    replaceOwner(cluster);
    cluster.set('key', null);
    cluster.runUntil(() => cluster.live.every(({ core }) => !core.channels.store.channel('room')), 300_000);
    meanwhile(cluster);

    const { channels, placement } = cluster.ownerOf('room').core;
    const { log, s } = entryOfPosition(position);
    // the reader has all that the owner still knows of the channel
    const known = [...(channels.store.channel('room')?.head() ?? [])];
    const after = new Map([[log as LogId, s], ...known]);
    const facts = { channel: 'room', producers: [], removedStamp: 1, clearedStamp: 0 };
    learnRemoved(channels.store, { ...facts, slot: placement.slotOf('room'), logs: [[log as LogId, s]] }, cluster.now);

    const first = readAfter(cluster, after);
    t.true(first.gap);
    t.false(readAfter(cluster, first.position).gap);
  });
}

for (const remover of ['owner', 'other side']) {
  for (const hasNewKey of [false, true]) {
    test(`a reader${hasNewKey ? ' with a newer key' : ''} gets a gap for a key that the ${remover} removed early in a long partition`, (t) => {
      const cluster = new KeyedCluster(4, { ...FORGETFUL, copies: 4, emptyChannelTtlMs: 90_000 });
      cluster.set('key', 1);
      replaceOwner(cluster);
      cluster.add();
      const owner = cluster.ownerOf('room');
      const [companion, other] = cluster.live.filter((node) => node !== owner);
      const [here, there] = remover === 'owner' ? [owner, other!] : [other!, owner];
      cluster.isolate(owner, companion!);
      cluster.run(10_000);
      cluster.set('key', null, {}, here);
      cluster.runUntil(() => !here.core.channels.store.channel('room'), 800_000);
      cluster.run(60_000);
      if (hasNewKey) cluster.set('new', 1, {}, there);
      const { position } = cluster.page(there, 'state');
      cluster.rejoin();
      t.deepEqual(cluster.state(), hasNewKey ? { new: 1 } : {});
      t.true(readAfter(cluster, position).gap);
    });
  }
}
