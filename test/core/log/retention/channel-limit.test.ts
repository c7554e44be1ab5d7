import test from 'ava';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import { ChannelStore } from '../../../../lib/core/log/storage/store.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import type { LogId, NodeId } from '../../../../lib/wire/ids.js';
import { withEdit } from '../../../sim/edited.js';

test('a node with too many channels forgets those with the oldest messages', async (t) => {
  const store = new ChannelStore(CHANNELS_DEFAULTS, {
    slotOf: () => 0,
    timeAt: (now) => now,
    slices: new Slices(() => undefined),
    isServed: () => true,
    isReadable: () => false,
    onGap: () => undefined,
  });
  const slot = store.slot(0);
  const log = store.addLog('log12345' as LogId, slot, { node: 'n' as NodeId, generation: 1 }, 0, true);
  for (let i = 1; i <= 100; i++) {
    const name = `room:${i}`;
    const channel = store.addChannel(name, slot, i);
    store.append(
      log,
      channel,
      newEntry({ channel: name, user: '', publisher: '', explicitId: `${i}`, seq: 0, data: '1' }),
      i,
    );
    channel.setDelivered(channel.partOf(log), i);
  }
  // `withEdit` runs a temporary copy of the code, in which the limit is only 80 channels
  const edit = { file: 'base/limits', find: 'channelsMax: 1_000_000', replace: 'channelsMax: 80' };
  type Module = typeof import('../../../../lib/core/log/retention/eviction.js');
  await withEdit(edit, 'lib/core/log/retention/eviction', ({ Eviction }: Module) => {
    new Eviction(store, { areKnown: true, rankOf: () => 0 }, { slices: new Slices(() => undefined) }).keepUp();
  });
  t.is(store.sizes.channels, 80);
  t.deepEqual([...store.channels].map(({ name }) => name).slice(0, 2), ['room:21', 'room:22']);
});
