/** One channel with many readers, spread over the nodes. */
import { setTimeout as pause } from 'node:timers/promises';
import { COST_COLUMNS, type Variant, type Workload } from './workload.js';

const WARM_UP_MS = 1_500;

/** Without `messagesPerSecond`, the publisher sends as fast as possible, with at most 8,192 deliveries outstanding. */
function variantOf(readers: number, messagesPerSecond?: number): Variant {
  const pace = messagesPerSecond === undefined ? '' : `, ${messagesPerSecond} messages/s`;
  return {
    name: `${readers.toLocaleString('en-US')} readers${pace}, 3 nodes`,
    nodes: 3,
    setup: ({ bytes }) => ({ kind: 'shared', readers, channels: 1, payloadBytes: bytes }),
    async run(testbed, { seconds }) {
      await testbed.connectAll();
      if (messagesPerSecond === undefined) await testbed.publisher.flood();
      else await testbed.publisher.pace(messagesPerSecond);
      await pause(WARM_UP_MS);
      return testbed.measure(seconds, 'last-reader');
    },
  };
}

const FIRST = { readers: 2_000, messages: 40, silenceMaxMs: 10_000 } as const;

/** Without a warm-up, and each message only after the previous one has reached all readers. Of so few, p99 is the slowest. */
const firstMessages: Variant = {
  ...variantOf(FIRST.readers),
  name: `the first ${FIRST.messages} messages to ${FIRST.readers.toLocaleString('en-US')} readers, 3 nodes`,
  async run(testbed) {
    const { publisher, readers } = testbed;
    await testbed.connectAll();
    await readers.sample('last-reader');
    const from = await testbed.mark();
    for (let sent = 1; sent <= FIRST.messages; sent++) {
      await publisher.sweep(0, 1, Number.POSITIVE_INFINITY);
      await readers.awaitDelivered(sent * FIRST.readers, FIRST.silenceMaxMs);
    }
    return { ...(await testbed.since(from)), ...(await readers.latencies()) };
  },
};

export const fanout: Workload = {
  name: 'fanout',
  title: 'Fan-out: one channel',
  columns: [
    ...COST_COLUMNS,
    { key: 'p50Ms', title: 'last reader, p50 ms', better: 'less' },
    { key: 'p99Ms', title: 'p99 ms', better: 'less' },
  ],
  headlines: ['serverMicros', 'p99Ms'],
  variants: [variantOf(2_000), variantOf(10_000, 10), firstMessages],
};
