/** Work on all that a node holds: a backup, a node that joins, a hand-over, and many channels that begin at once. */
import type { ScaleBed } from '../bed.js';
import type { ScaleCase } from '../case.js';
import { KILOBYTE, publishAll, SHORT_TEXT } from '../history.js';

const MEGABYTES = { unit: 'message', sizeName: 'MB of history', usualSize: 20 };
/** Long enough for 500 messages of the steady load, so that their p99 is not just the worst of them. */
const BASELINE_MS = 10_000;
const SLOW_FILL_RATE = '3MiB';
const CHANNELS = { unit: 'channel', sizeName: 'channels', nodes: 3 };

/** Resolves with the number of messages. */
async function fill(bed: ScaleBed, megabytes: number): Promise<number> {
  return (await publishAll(bed, megabytes * 1_000, (i) => ({ channel: `room:${i % 5_000}`, data: KILOBYTE }))).length;
}

async function beginChannels(bed: ScaleBed, count: number): Promise<number> {
  return (await publishAll(bed, count, (i) => ({ channel: `job:${i}`, data: SHORT_TEXT }))).length;
}

export const backup: ScaleCase = {
  ...MEGABYTES,
  name: 'backup',
  title: 'A backup',
  nodes: 1,
  async run(bed, size) {
    const messages = await fill(bed, size);
    return bed.measure(async () => {
      const response = await fetch(`${bed.cluster.urls[0]}/v1/backup`);
      let bytes = 0;
      for await (const piece of response.body!) bytes += piece.length;
      if (bytes < messages * KILOBYTE.length) throw new Error(`the backup has only ${bytes} bytes`);
      return messages;
    });
  },
};

export const joining: ScaleCase = {
  ...MEGABYTES,
  name: 'joining',
  title: 'A fourth node joins, and gets its share of the history',
  nodes: 3,
  async run(bed, size) {
    const messages = await fill(bed, size);
    const measurement = await bed.measure(async () => {
      await bed.addNode();
      return messages;
    }, BASELINE_MS);
    const { p99Ms, quietP99Ms, seconds } = measurement;
    const figures = [
      { name: 'p99 over that before', value: p99Ms / quietP99Ms, unit: '×', goalMax: 2 },
      { name: 'until it serves', value: seconds, unit: 's' },
    ];
    return { ...measurement, figures };
  },
};

export const slowJoining: ScaleCase = {
  ...joining,
  name: 'slow-joining',
  title: `The same with --fill-rate ${SLOW_FILL_RATE}`,
  options: () => ['--fill-rate', SLOW_FILL_RATE],
};

/** The processor time of the fourth node does not count, because it has ended by then. */
export const handover: ScaleCase = {
  ...CHANNELS,
  name: 'hand-over',
  title: 'A fourth node takes over its share of the channels, and hands them back',
  usualSize: 10_000,
  async run(bed, size) {
    await beginChannels(bed, size);
    return bed.measure(async () => {
      await bed.cluster.drain((await bed.addNode()).name);
      return size;
    });
  },
};

export const newChannels: ScaleCase = {
  ...CHANNELS,
  name: 'new-channels',
  title: 'A burst of new channels on new nodes',
  usualSize: 1_000,
  run: (bed, size) => bed.measure(() => beginChannels(bed, size)),
};
