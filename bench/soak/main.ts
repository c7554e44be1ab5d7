/** `npm run bench -- soak`: whether memory levels off while users come and go in real time. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { publisher } from '../../lib/client/index.js';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { type Figure, figureTable, missedGoals } from '../harness/figures.js';
import type { NodeMemory } from '../harness/node-memory.js';
import { Progress } from '../harness/progress.js';
import { ResultFiles, table } from '../harness/report.js';
import { mean } from '../harness/stats.js';
import { SECRETS, startCluster } from './cluster.js';
import { readPattern, stayConnected, visit } from './visits.js';

const HISTORY_AGE = '3m';
const VISITS_PER_MINUTE = 30;
const GROWTH_PERCENT_MAX = 3;
const MiB = 2 ** 20;

interface Options {
  readonly minutes: number;
  readonly slots?: number;
  readonly pattern?: boolean;
  readonly heaps?: boolean;
}

/** One sample of each node. */
type Minute = readonly NodeMemory[];
type BytesOf = (memory: NodeMemory) => number;

const COLUMNS: Readonly<Record<string, BytesOf>> = {
  heap: ({ heap }) => heap,
  external: ({ buffers }) => buffers,
  'external before the collection': ({ buffersBeforeCollection }) => buffersBeforeCollection,
  RSS: ({ resident }) => resident,
};
const data: BytesOf = ({ heap, buffers, code }) => heap + buffers - code;

const inMiB = (minute: Minute, bytesOf: BytesOf): string =>
  minute.map((memory) => (bytesOf(memory) / MiB).toFixed(1)).join(' / ');

function figuresOf(samples: readonly Minute[], failures: number): Figure[] {
  const [middle, last] = [samples[Math.floor(samples.length / 2) - 1]!, samples.at(-1)!];
  const growthOf = (bytesOf: BytesOf): number => mean(last.map(bytesOf)) - mean(middle.map(bytesOf));
  const lines: Readonly<Record<string, BytesOf>> = {
    'heap and external without compiled code': data,
    halod_history_bytes: ({ history }) => history,
    resident: ({ resident }) => resident,
  };
  return [
    ...Object.entries(lines).flatMap(([name, bytesOf]) => [
      { name: `${name}, at the end`, value: mean(last.map(bytesOf)) / MiB, unit: 'MiB' },
      { name: `${name}, growth in the second half`, value: growthOf(bytesOf) / MiB, unit: 'MiB' },
    ]),
    {
      name: 'growth that halod_history_bytes does not explain',
      value: (100 * growthOf((memory) => data(memory) - memory.history)) / mean(middle.map(data)),
      unit: '%',
      goalMax: GROWTH_PERCENT_MAX,
    },
    { name: 'errors, gaps and unfinished visits', value: failures, goalMax: 0 },
  ];
}

const command = new Command('npm run bench -- soak')
  .description('measure the memory of three nodes while users come and go, in real time')
  .option('--minutes <N>', 'the length of the run', wholeNumber(2), 30)
  .option('--slots <N>', 'with few slots, all of them are in use before the second half', wholeNumber(1))
  .option('--pattern', 'add a user who reads all rooms through a pattern')
  .option('--heaps', "save one node's heap every ten minutes, to find what grows");

await run<Options>(command, async ({ minutes, slots, pattern, heaps }) => {
  const files = new ResultFiles('soak', {});
  mkdirSync(files.directory, { recursive: true });
  const cluster = await startCluster({ historyAge: HISTORY_AGE, ...(slots && { slots }) });
  const backend = publisher(cluster.urls, { apiKey: SECRETS.apiKey });
  const progress = new Progress(minutes);
  let failures = 0;
  const onFailure = (failure: unknown): void => {
    failures++;
    console.error(`${failure}`);
  };
  const onGap = (reason: string): void => onFailure(`a reader got the gap ${reason}`);
  stayConnected(cluster, onGap);
  if (pattern) readPattern(cluster, onGap);
  const samples: Minute[] = [];
  const visits: Promise<void>[] = [];
  for (let minute = 1; minute <= minutes; minute++) {
    for (let i = 0; i < VISITS_PER_MINUTE; i++) {
      visits.push(visit(cluster, backend, visits.length).catch(onFailure));
      await pause(60_000 / VISITS_PER_MINUTE);
    }
    const sample = await Promise.all(cluster.nodes.map(({ object }) => object.sample()));
    samples.push(sample);
    const columns = Object.entries(COLUMNS).map(([name, bytesOf]) => `${name} ${inMiB(sample, bytesOf)}`);
    progress.done(`MiB: ${columns.join(', ')}`);
    if (heaps && minute % 10 === 0)
      await cluster.nodes[0]!.object.writeHeap(join(files.directory, `soak-${minute}.heapsnapshot`));
  }
  if ((await Promise.race([Promise.all(visits), pause(60_000, 'late')])) === 'late') onFailure('a visit did not end');
  const figures = figuresOf(samples, failures);
  const summary = `${figureTable(figures)}\n\n${originOf(command)}`;
  const rows = samples.map((sample, i) => [`${i + 1}`, ...Object.values(COLUMNS).map((of) => inMiB(sample, of))]);
  const timeline = table(['minute', ...Object.keys(COLUMNS)], rows);
  files.save({ samples }, { page: `${summary}\n\nMiB of each node:\n\n${timeline}` });
  console.log(summary);
  return missedGoals(figures).length === 0;
});
