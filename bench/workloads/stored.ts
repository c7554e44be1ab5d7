/** What it costs to have each message on the disks before its acknowledgement. An app publishes at one of three nodes, without readers. */
import { closeSync, fdatasyncSync, openSync, statfsSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { removeDirectory, temporaryDirectory } from '../harness/servers.js';
import { percentile } from '../harness/stats.js';
import type { Workload } from './workload.js';

const CHANNELS = 1_000;
const MANY_IN_FLIGHT = 1_000;
const WARM_UP_S = 4;
const SILENCE_MAX_MS = 30_000;
const PROBE_SYNCS = 200;
const TMPFS_MAGIC = 0x01021994;

/** The median time to append `bytes` and sync them, where the servers have their files. @throws Error if that is not a disk */
function probeDiskMs(bytes: number): number {
  const directory = temporaryDirectory();
  if (statfsSync(directory).type === TMPFS_MAGIC)
    throw new Error(`${directory} is in memory; set TMPDIR to a folder on a disk`);
  const file = openSync(join(directory, 'probe'), 'a');
  const timesMs = Array.from({ length: PROBE_SYNCS }, () => {
    const startedAt = performance.now();
    writeSync(file, Buffer.alloc(bytes));
    fdatasyncSync(file);
    return performance.now() - startedAt;
  });
  closeSync(file);
  removeDirectory(directory);
  return percentile(timesMs, 0.5);
}

export const stored: Workload = {
  name: 'stored',
  title: 'Publishes that are stored on disk',
  columns: [
    { key: 'perSecond', title: 'acknowledged/s', better: 'more' },
    { key: 'p50Ms', title: 'p50 ms', better: 'less' },
    { key: 'p99Ms', title: 'p99 ms', better: 'less' },
    { key: 'publishMicros', title: 'server CPU µs per message', better: 'less' },
    { key: 'diskMs', title: 'one write and fsync of this disk, ms' },
  ],
  headlines: ['perSecond', 'p50Ms'],
  fits: ({ name }) => ['halod-disk', 'halod-fsync', 'nats-js-disk', 'nats-js-fsync'].includes(name),
  variants: [MANY_IN_FLIGHT, 1].map((inFlight) => ({
    name: `${inFlight.toLocaleString('en')} in flight, 3 nodes`,
    nodes: 3,
    setup: ({ bytes }) => ({ kind: 'own', readers: 0, channels: CHANNELS, payloadBytes: bytes, wantsAcks: true }),
    async run(testbed, { seconds, bytes }) {
      const diskMs = probeDiskMs(bytes);
      for (const count of [MANY_IN_FLIGHT, inFlight])
        await testbed.publisher.keepInFlight(count, WARM_UP_S, SILENCE_MAX_MS);
      const from = await testbed.mark();
      const { count, ...figures } = await testbed.publisher.keepInFlight(inFlight, seconds, SILENCE_MAX_MS);
      const { serverMs, otherCores } = await testbed.since(from);
      return { ...figures, publishMicros: (serverMs * 1e3) / count, diskMs, otherCores };
    },
  })),
};
