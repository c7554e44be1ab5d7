/**
 * Time from sending to arrival. Messages are sent at a fixed rate, however slow the measured system is. Each system is warmed up
 * first, because Node compiles code while it runs: at 1,000/s, compiling takes half of the CPU time in the first half minute.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { oneUserPerChannel, type Workload } from './workload.js';

/** With this rate the warm-up sends 40,000 messages, as many as 40 s at 1,000/s. */
const WARM_UP_RATE = 8_000;
const WARM_UP_MS = 5_000;
/** Each rate takes other paths through the code. Until Node has compiled these, its compiler threads raise the p99. */
const SETTLING_MS = { lowRate: 37_500, highRate: 17_500 } as const;

export const latency: Workload = {
  name: 'latency',
  title: 'Latency at a fixed rate, 1,000 users',
  columns: [
    { key: 'p50Ms', title: 'p50 ms', better: 'less' },
    { key: 'p99Ms', title: 'p99 ms', better: 'less' },
    { key: 'p999Ms', title: 'p99.9 ms', better: 'less' },
    { key: 'perSecond', title: 'delivered/s' },
    { key: 'serverMicros', title: 'server CPU µs per delivery', better: 'less' },
    { key: 'lateP99Ms', title: "delay of the generator's timer, p99 ms" },
  ],
  headlines: ['p50Ms', 'p99Ms'],
  variants: [1_000, 10_000].map((rate) => ({
    name: `${rate.toLocaleString('en-US')}/s, 3 nodes`,
    nodes: 3,
    setup: oneUserPerChannel,
    async run(testbed, { seconds }) {
      await testbed.connectAll();
      await testbed.publisher.pace(WARM_UP_RATE);
      await pause(WARM_UP_MS);
      await testbed.publisher.stop();
      await pause(500); // for messages that are still on their way
      await testbed.publisher.pace(rate);
      await pause(rate < WARM_UP_RATE ? SETTLING_MS.lowRate : SETTLING_MS.highRate);
      return testbed.measure(seconds, 'each-reader');
    },
  })),
};
