/**
 * `npm run bench -- earlier`: the CPU time of a delivery, beside that of an earlier release. Both clusters run at the same time,
 * because the speed of a shared machine changes from second to second by more than two releases differ.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { table } from '../harness/report.js';
import { median, printed } from '../harness/stats.js';
import { Testbed } from '../harness/testbed.js';
import { halod, halodEarlier } from '../peers/halod.js';
import { floodUntilWarm } from '../workloads/unicast.js';
import { oneUserPerChannel } from '../workloads/workload.js';

interface Options {
  readonly runs: number;
  readonly seconds: number;
}

const SETUP = oneUserPerChannel({ users: 1_000, bytes: 128 });

/** Microseconds of CPU time for a delivery: of this build, and of the earlier one. @throws Error if a message was missed */
async function measure(nodes: number, seconds: number): Promise<number[]> {
  const testbeds: Testbed[] = [];
  try {
    for (const system of [halod, halodEarlier]) testbeds.push(await Testbed.open(system, nodes, SETUP));
    await Promise.all(testbeds.map((testbed) => testbed.connectAll()));
    await Promise.all(testbeds.map((testbed) => floodUntilWarm(testbed)));
    const marks = await Promise.all(testbeds.map((testbed) => testbed.mark()));
    await pause(seconds * 1e3);
    const figures = await Promise.all(testbeds.map((testbed, i) => testbed.since(marks[i]!)));
    for (const { faults, problems } of await Promise.all(testbeds.map((testbed) => testbed.outcome())))
      if (problems.length > 0 || Object.values(faults).some(Boolean))
        throw new Error(`the run is not valid: ${JSON.stringify({ faults, problems })}`);
    return figures.map(({ serverMicros }) => serverMicros);
  } finally {
    for (const testbed of testbeds) await testbed.close();
  }
}

const command = new Command('npm run bench -- earlier')
  .description('compare the CPU time of a delivery with that of the release which is built in the folder EARLIER_HALOD')
  .option('--runs <N>', 'runs for each number of nodes', wholeNumber(1), 3)
  .option('--seconds <N>', 'length of a measurement', wholeNumber(1), 20);

await run<Options>(command, async ({ runs, seconds }) => {
  const rows: (string | number)[][] = [];
  for (const nodes of [3, 1]) {
    const results: number[][] = [];
    for (let i = 1; i <= runs; i++) {
      results.push(await measure(nodes, seconds));
      console.error(`${nodes} nodes, run ${i} of ${runs}: ${results.at(-1)!.map(printed).join(' and ')} µs`);
    }
    const medians = [0, 1].map((side) => median(results.map((both) => both[side]!)));
    rows.push([nodes, ...medians, results.map(([now, earlier]) => (now! / earlier!).toFixed(2)).join(', ')]);
  }
  console.log(`${table(['nodes', 'µs a delivery', 'earlier', 'ratio in each run'], rows)}\n\n${originOf(command)}`);
  return true;
});
