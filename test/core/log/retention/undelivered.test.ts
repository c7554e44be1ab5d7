import test from 'ava';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import { Retention } from '../../../../lib/core/log/retention/retention.js';
import { ChannelStore } from '../../../../lib/core/log/storage/store.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import type { LogId, NodeId } from '../../../../lib/wire/ids.js';

test('retention keeps messages beyond the limit until they are delivered', (t) => {
  const ports = { timeAt: (now: number) => now, isTimeKnown: () => true, slices: new Slices(() => undefined) };
  const options = { ...CHANNELS_DEFAULTS, history: { ...CHANNELS_DEFAULTS.history, messages: 2 } };
  const store = new ChannelStore(options, {
    ...ports,
    slotOf: () => 0,
    isServed: () => true,
    isReadable: () => false,
    onGap: () => undefined,
  });
  const log = store.addLog('log12345' as LogId, store.slot(0), { node: 'n' as NodeId, generation: 1 }, 0, true);
  const channel = store.addChannel('room', store.slot(0), 0);
  for (const explicitId of 'abcdef')
    store.append(
      log,
      channel,
      newEntry({ channel: 'room', user: '', publisher: '', explicitId, seq: 0, data: '1' }),
      1,
    );
  const retention = new Retention(store, ports);
  const lengths = [0, 1, 3, 6].map((delivered) => {
    channel.setDelivered(channel.partOf(log), delivered);
    retention.trim(2);
    return channel.length;
  });
  t.deepEqual(lengths, [6, 5, 3, 2]);
});
