import test from 'ava';
import { buildTable } from '../../lib/core/cluster/table/table.js';
import { ClusterHealth } from '../../lib/core/log/health.js';
import { CHANNELS_DEFAULTS } from '../../lib/core/log/options.js';
import { Copies } from '../../lib/core/log/replication/copies.js';
import { Handover } from '../../lib/core/log/replication/handover.js';
import { ChannelStore } from '../../lib/core/log/storage/store.js';
import { Slices } from '../../lib/core/runtime/slices.js';
import type { NodeId } from '../../lib/wire/ids.js';
import { HEALTHY_PEERS } from './log/healthy-peers.js';

test('a joining node waits for every live member, also before it has adopted a table with them', (t) => {
  const [self, a, b, failed] = ['self', 'a', 'b', 'failed'] as [NodeId, NodeId, NodeId, NodeId];
  const ports = { slotOf: () => 0, timeAt: (now: number) => now, slices: new Slices(() => undefined) };
  const store = new ChannelStore(CHANNELS_DEFAULTS, {
    ...ports,
    isServed: () => false,
    isReadable: () => false,
    onGap: () => undefined,
  });
  const copies = new Copies(CHANNELS_DEFAULTS, { id: self, generation: 1 }, HEALTHY_PEERS);
  const refill = { isBusy: false, progressAt: 0, beginBeforeJoin: () => undefined, hasLastCompleteCopy: () => false };
  const handover = new Handover(store, copies, refill, ports.slices, ports.timeAt);
  const members = [self, a, b, failed].map((id) => ({ id, weight: 1, zone: '', live: id !== failed }));
  handover.prepare(buildTable({ slots: 16, copies: 3, loadTolerance: 0 }, members), 0);
  for (const id of [a, b]) {
    t.false(handover.isPrepared);
    const peer = copies.connect(id, 1, 0);
    handover.fetchMissing(0);
    for (const message of peer.takeMessages())
      if (message.type === 'ask') handover.onInventory(id, message.request, []);
  }
  t.true(handover.isPrepared);
});

test('a joining node that this one has not met yet does not count as a lost holder', (t) => {
  const [self, joiner] = ['self', 'joiner'] as [NodeId, NodeId];
  const options = { ...CHANNELS_DEFAULTS, copies: 1, acks: 1 };
  const copies = new Copies(options, { id: self, generation: 1 }, HEALTHY_PEERS);
  const health = new ClusterHealth(options, copies, {} as never, HEALTHY_PEERS);
  const tableOf = (...ids: NodeId[]) =>
    buildTable(
      { slots: 16, copies: 1, loadTolerance: 0 },
      ids.map((id) => ({ id, weight: 1, zone: '', live: id === self })),
    );
  const lostSlots = () => Array.from({ length: 16 }, (_, slot) => slot).filter((slot) => health.hasLostHolders(slot));
  copies.adopt(tableOf(self), [copies.self], 0, 1);
  copies.setNextTable(tableOf(joiner, self));
  t.deepEqual(lostSlots(), []);
  copies.adopt(tableOf(joiner, self), [copies.self], 0, 2);
  t.is(lostSlots().length, 8);
});
