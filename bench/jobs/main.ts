/** `npm run bench -- jobs`: the CPU time of a job on three nodes, beside BullMQ on one Redis, with default options. */
import { Command } from 'commander';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { type Figure, figureTable, missedGoals } from '../harness/figures.js';
import { cpuMsOf } from '../harness/proc.js';
import { Progress } from '../harness/progress.js';
import { type Remote, startRemote } from '../harness/remote.js';
import { table } from '../harness/report.js';
import { temporaryDirectory } from '../harness/servers.js';
import { median, printedRuns } from '../harness/stats.js';
import { halod } from '../peers/halod.js';
import { packageVersions, redisVersion, startRedis } from '../peers/system.js';
import type { QueueApp, ServersUnderTest } from './queue.js';

const WARM_UP_JOBS = 10_000;

interface Side {
  /** The servers and both apps. */
  readonly pids: readonly number[];
  readonly producer: Remote<QueueApp>;
  readonly worker: Remote<QueueApp>;
}

interface Load {
  readonly name: string;
  readonly jobs: number;
  /** halod's CPU time as a multiple of BullMQ's. */
  readonly goalMax: number;
  /** Not measured. */
  prepare(side: Side, jobs: number): Promise<unknown>;
  run(side: Side, jobs: number): Promise<unknown>;
}

const LOADS: readonly Load[] = [
  {
    name: 'one at a time',
    jobs: 2_000,
    goalMax: 3,
    prepare: ({ worker }) => worker.startWorker(0),
    run: ({ worker }, jobs) => worker.addOneByOne(jobs),
  },
  {
    name: '100 a second, of 10 ms each',
    jobs: 1_000,
    goalMax: 2,
    prepare: ({ worker }) => worker.startWorker(10),
    run: ({ producer, worker }, jobs) => Promise.all([producer.addEvery(10, jobs), worker.untilDone(jobs)]),
  },
  {
    name: 'a backlog of 100,000',
    jobs: 100_000,
    goalMax: 1,
    prepare: ({ producer }, jobs) => producer.addAtOnce(jobs),
    run: ({ worker }, jobs) => worker.startWorker(0).then(() => worker.untilDone(jobs)),
  },
];

async function startSide(address: ServersUnderTest, servers: readonly { readonly pid: number }[]): Promise<Side> {
  const startApp = () => startRemote<QueueApp>(new URL('queue.js', import.meta.url), address);
  const apps = await Promise.all([startApp(), startApp()]);
  const [{ object: producer }, { object: worker }] = apps;
  await worker.startWorker(0);
  await Promise.all([producer.addAtOnce(WARM_UP_JOBS), worker.untilDone(WARM_UP_JOBS)]);
  await worker.stopWorker();
  return { pids: [...servers, ...apps].map(({ pid }) => pid), producer, worker };
}

async function startSides(): Promise<Side[]> {
  const { endpoints, nodes } = await halod.start(3, temporaryDirectory(), {});
  const redis = await startRedis();
  const urls = endpoints.map(({ host, port }) => `http://${host}:${port}`);
  return [await startSide({ urls }, nodes), await startSide({ redisPort: redis.port }, [redis])];
}

async function microsPerJob(load: Load, side: Side): Promise<number> {
  await load.prepare(side, load.jobs);
  const before = cpuMsOf(side.pids);
  await load.run(side, load.jobs);
  await side.worker.stopWorker();
  return (1_000 * (cpuMsOf(side.pids) - before)) / load.jobs;
}

const command = new Command('npm run bench -- jobs')
  .description("measure the CPU time of a job in all processes, beside BullMQ's")
  .option('--runs <N>', 'the runs of each load, after one that warms up', wholeNumber(1), 3);

await run<{ readonly runs: number }>(command, async ({ runs }) => {
  const versions = { ...packageVersions('bullmq'), ...redisVersion() };
  const sides = await startSides();
  const progress = new Progress(LOADS.length * (runs + 1));
  const [rows, ratios]: [string[][], Figure[]] = [[], []];
  for (const load of LOADS) {
    const micros = sides.map((): number[] => []);
    for (let round = 0; round <= runs; round++) {
      for (const [i, side] of sides.entries()) micros[i]!.push(await microsPerJob(load, side));
      progress.done(load.name);
    }
    const [ofHalod, ofBullmq] = micros.map((all) => all.slice(1)) as [number[], number[]];
    rows.push([load.name, printedRuns(ofHalod), printedRuns(ofBullmq)]);
    ratios.push({ name: load.name, value: median(ofHalod) / median(ofBullmq), unit: '×', goalMax: load.goalMax });
  }
  console.log(`${table(['CPU µs for a job', 'halod', 'BullMQ'], rows)}\n\n${figureTable(ratios)}\n`);
  console.log(`${originOf(command)}, ${Object.entries(versions).flat().join(' ')}`);
  return missedGoals(ratios).length === 0;
});
