/** A node whose memory for history is full has to make room for each new message. */
import { BYTES_ON_TOP } from '../../../../lib/core/log/storage/store.js';
import type { ScaleBed } from '../bed.js';
import type { Outcome, ScaleCase } from '../case.js';
import { type FillerMessage, KILOBYTE, metric, peakMemoryMiB, publishAll, SHORT_TEXT } from '../history.js';

const MESSAGES = 50_000;
const FILL_STEP = 10_000;

/** The formula in docs/sizing.md, for a node with hardly any clients. */
function memoryMaxMiB(historyMiB: number): number {
  return 300 + 4 * historyMiB;
}

async function publishToFullNode(
  bed: ScaleBed,
  sizeMiB: number,
  messageOf: (i: number) => FillerMessage,
): Promise<Outcome> {
  let sent = 0;
  const next = (): FillerMessage => messageOf(sent++);
  while ((await metric(bed, 'halod_evicted_total')) === 0) await publishAll(bed, FILL_STEP, next);
  const measurement = await bed.measure(async () => (await publishAll(bed, MESSAGES, next, 100)).length);
  // the metric includes what comes on top of the limit, here for at most all slots
  const { slot, log, channel, producer } = BYTES_ON_TOP;
  const [channels, producers] = [await metric(bed, 'halod_history_channels'), await metric(bed, 'halod_publishers')];
  const onTopMiB = (16_384 * (slot + log) + channels * channel + producers * producer) / 2 ** 20;
  const historyMiB = (await metric(bed, 'halod_history_bytes')) / 2 ** 20;
  const figures = [
    { name: 'history', value: historyMiB, unit: 'MiB', goalMax: sizeMiB * 1.01 + onTopMiB },
    { name: 'memory of the process', value: peakMemoryMiB(bed), unit: 'MiB', goalMax: memoryMaxMiB(sizeMiB) },
  ];
  return { ...measurement, figures };
}

const FULL_NODE = {
  unit: 'message',
  sizeName: 'MiB of history',
  usualSize: 16,
  nodes: 1,
  options: (size: number) => ['--history-memory', `${size}MiB`],
};

export const eviction: ScaleCase = {
  ...FULL_NODE,
  name: 'eviction',
  title: 'A full node evicts messages',
  run: (bed, size) => publishToFullNode(bed, size, (i) => ({ channel: `room:${i % 2_000}`, data: SHORT_TEXT })),
};

export const smallChannels: ScaleCase = {
  ...FULL_NODE,
  name: 'small-channels',
  title: 'A full node evicts channels of one message',
  run: (bed, size) => publishToFullNode(bed, size, (i) => ({ channel: `job:${i}`, data: SHORT_TEXT })),
};

/** Every fourth message stays, and the others are soon trimmed, so both memory and journal fill with holes. */
export const compaction: ScaleCase = {
  ...FULL_NODE,
  name: 'compaction',
  title: 'Memory and journal are compacted',
  onDisk: true,
  async run(bed, size) {
    const messageOf = (i: number): FillerMessage => ({
      channel: i % 4 === 0 ? `kept:${i % 4_000}` : 'busy',
      data: KILOBYTE,
    });
    // the journal is rewritten from 64 MiB on
    const count = Math.max(100_000, size * 2_000);
    const measurement = await bed.measure(async () => (await publishAll(bed, count, messageOf, 100)).length);
    const memory = { name: 'memory of the process', value: peakMemoryMiB(bed), unit: 'MiB' };
    return { ...measurement, figures: [{ ...memory, goalMax: memoryMaxMiB(size) }] };
  },
};
