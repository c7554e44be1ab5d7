/** Reading and deleting in a channel that keeps many messages. */
import { setTimeout as pause } from 'node:timers/promises';
import { until } from '../../../torture/harness/cluster.js';
import type { ScaleBed } from '../bed.js';
import type { ScaleCase } from '../case.js';
import { LONG_CHANNELS, metric, publishAll, SHORT_TEXT } from '../history.js';

const CALLS = 1_000;
/** Its multiples spread the calls over the whole channel. */
const PRIME = 7_919;
const READ_MESSAGES = 200_000;
/** Deleted messages are gone for readers at once, and from memory within this time. */
const ERASE_MS = 500;

const LONG_CHANNEL = { sizeName: 'messages', usualSize: 10_000, nodes: 1, options: () => LONG_CHANNELS };

interface Page {
  readonly messages: readonly unknown[];
  readonly position: string;
}

function fill(bed: ScaleBed, size: number): Promise<string[]> {
  return publishAll(bed, size, (i) => ({ channel: 'long', id: `m${i}`, data: SHORT_TEXT }));
}

export const page: ScaleCase = {
  ...LONG_CHANNEL,
  name: 'page',
  title: 'A page from the middle of a long channel',
  unit: 'page',
  async run(bed, size) {
    const positions = await fill(bed, size);
    return bed.measure(async () => {
      for (let i = 0; i < CALLS; i++)
        await bed.call('GET', `/v1/history/long?limit=50&before=${positions[(i * PRIME) % size]}`);
      return CALLS;
    });
  },
};

export const catchUp: ScaleCase = {
  ...LONG_CHANNEL,
  name: 'catch-up',
  title: 'Reading a long channel from its start',
  unit: 'message',
  async run(bed, size) {
    await fill(bed, size);
    return bed.measure(async () => {
      let read = 0;
      for (let after = 'start'; read < READ_MESSAGES; ) {
        const { messages, position } = await bed.call<Page>('GET', `/v1/history/long?limit=500&after=${after}`);
        read += messages.length;
        after = messages.length === 0 ? 'start' : position;
      }
      return read;
    });
  },
};

export const deletion: ScaleCase = {
  ...LONG_CHANNEL,
  name: 'deletion',
  title: 'Deleting one message of a long channel',
  unit: 'deletion',
  async run(bed, size) {
    await fill(bed, size);
    return bed.measure(async () => {
      for (let i = 0; i < CALLS; i++) await bed.call('DELETE', `/v1/history/long/m${(i * PRIME) % size}`);
      return CALLS;
    });
  },
};

export const clearing: ScaleCase = {
  ...LONG_CHANNEL,
  name: 'clearing',
  title: 'Deleting all messages of a long channel',
  unit: 'message',
  async run(bed, size) {
    await fill(bed, size);
    return bed.measure(async () => {
      await bed.call('DELETE', '/v1/history/long');
      await pause(ERASE_MS);
      return size;
    });
  },
};

export const expiry: ScaleCase = {
  ...LONG_CHANNEL,
  name: 'expiry',
  title: 'The messages of a long channel expire',
  unit: 'message',
  // long enough for the measurement to begin first
  options: () => [...LONG_CHANNELS, '--history-age', '8s'],
  async run(bed, size) {
    await fill(bed, size);
    const expired = (): Promise<number> => metric(bed, 'halod_evicted_total');
    // the first request for metrics loads their library
    await expired();
    return bed.measure(async () => {
      const before = await expired();
      await pause(4_000);
      await until('all messages have expired', 60_000, async () => (await expired()) >= size);
      return size - before;
    });
  },
};
