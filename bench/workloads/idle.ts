/**
 * What an idle connection costs: 10,000 readers, each on a channel of its own, on one node. 300 others connect first, so that
 * a server's one-time allocations do not count. Memory is measured as PSS, which includes garbage.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { outputOf } from '../harness/machine.js';
import type { Workload } from './workload.js';

const CONNECTIONS = 10_000;
const WARM_UP_CONNECTIONS = 300;
const AFTER_WARM_UP_MS = 1_500;
const CONNECT_AT_ONCE = 64;
const AFTER_CONNECT_MS = 4_000;
const MEASUREMENT_S = 3;
/** Files that a process may open besides the measured connections. */
const OTHER_FILES = 500;
/** The limit that bench/README.md asks for. */
const USUAL_FILE_LIMIT = 25_000;

/** Undefined if the limit of open files allows this many connections. */
export function whyTooFewFiles(connections: number): string | undefined {
  const limit = Number(outputOf(['sh', '-c', 'ulimit -n']));
  const needed = connections + OTHER_FILES;
  return limit < needed
    ? `open files are limited to ${limit}; run: ulimit -n ${Math.max(needed, USUAL_FILE_LIMIT)}`
    : undefined;
}

/** @throws if the limit of open files is too low */
export function checkOpenFiles(connections: number): void {
  const why = whyTooFewFiles(connections);
  if (why !== undefined) throw new Error(why);
}

export const idle: Workload = {
  name: 'idle',
  title: '10,000 idle connections on one node',
  columns: [
    { key: 'kBEach', title: 'memory per connection, kB', better: 'less' },
    { key: 'connectsPerSecond', title: 'connects/s', better: 'more' },
    { key: 'connectCpuS', title: 'server CPU s for 10,000 connects', better: 'less' },
    { key: 'idleCores', title: 'server cores while idle', better: 'less' },
  ],
  headlines: ['kBEach', 'connectsPerSecond'],
  variants: [
    {
      name: '1 node',
      nodes: 1,
      setup: ({ bytes }) => ({ kind: 'own', readers: CONNECTIONS + WARM_UP_CONNECTIONS, payloadBytes: bytes }),
      async run(testbed) {
        checkOpenFiles(CONNECTIONS);
        await testbed.readers.connect(0, WARM_UP_CONNECTIONS, CONNECT_AT_ONCE);
        await pause(AFTER_WARM_UP_MS);
        const bytesBefore = testbed.serverBytes;
        const from = await testbed.mark();
        await testbed.readers.connect(WARM_UP_CONNECTIONS, CONNECTIONS + WARM_UP_CONNECTIONS, CONNECT_AT_ONCE);
        const { seconds, serverMs, otherCores } = await testbed.since(from);
        await pause(AFTER_CONNECT_MS);
        const kBEach = (testbed.serverBytes - bytesBefore) / CONNECTIONS / 1e3;
        const { nodeCoresMean } = await testbed.measure(MEASUREMENT_S);
        return {
          kBEach,
          connectsPerSecond: CONNECTIONS / seconds,
          connectCpuS: serverMs / 1e3,
          idleCores: nodeCoresMean!,
          otherCores,
        };
      },
    },
  ],
};
