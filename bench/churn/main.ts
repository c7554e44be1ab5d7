/**
 * `npm run bench -- churn`: whether memory levels off while users, patterns, groups, keys and channels come and go for days. Three
 * processes get an hour's traffic at once, and then all clocks skip an hour. So every lifetime in the nodes keeps its real value.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import type { Chart } from '../harness/chart.js';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { type Figure, figureTable, missedGoals } from '../harness/figures.js';
import type { NodeMemory } from '../harness/node-memory.js';
import { Progress } from '../harness/progress.js';
import { type Remote, startRemote } from '../harness/remote.js';
import { ResultFiles } from '../harness/report.js';
import { median } from '../harness/stats.js';
import type { ChurnNode } from './node.js';
import { SkippingClock } from './skipping-clock.js';
import { churn, PER_HOUR, SECRETS } from './visitors.js';

const NODES = 3;
/** A slot takes memory from its first message on. With the default number, this traffic would take a week to reach them all. */
const SLOTS = 1_024;
const HOUR_MS = 3_600_000;
/** In real time: for the nodes to learn of a skip, and then to renew their leases and remove what has expired. */
const BEFORE_SKIP_MS = 400;
const AFTER_SKIP_MS = 1_200;
const HOURS_PER_SAMPLE = 3;
const GROWTH_PERCENT_MAX = 3;
const MiB = 2 ** 20;

interface Options {
  readonly days: number;
  readonly heaps?: boolean;
}

interface Hour {
  readonly hour: number;
  readonly nodes: readonly NodeMemory[];
}

type Lines = Readonly<Record<string, (sample: NodeMemory) => number>>;

/** These must be level. */
const DATA_LINES: Lines = {
  'heap and buffers without compiled code': ({ heap, buffers, code }) => heap + buffers - code,
  halod_history_bytes: ({ history }) => history,
};
const LINES: Lines = { 'heap and buffers': ({ heap, buffers }) => heap + buffers, ...DATA_LINES };

function meanMiB({ nodes }: Hour, bytesOf: (sample: NodeMemory) => number): number {
  return nodes.reduce((sum, sample) => sum + bytesOf(sample), 0) / nodes.length / MiB;
}

/** Compares the second halves of the last two days. */
function figuresOf(hours: readonly Hour[], days: number): Figure[] {
  const onDay = (day: number, bytesOf: (sample: NodeMemory) => number): number =>
    median(hours.filter(({ hour }) => Math.ceil(hour / 12) === 2 * day).map((hour) => meanMiB(hour, bytesOf)));
  return Object.entries({ ...LINES, resident: ({ resident }: NodeMemory) => resident }).flatMap(([name, bytesOf]) => [
    { name: `${name}, on day ${days}`, value: onDay(days, bytesOf), unit: 'MiB' },
    {
      name: `${name}, growth since day ${days - 1}`,
      value: 100 * (onDay(days, bytesOf) / onDay(days - 1, bytesOf) - 1),
      unit: '%',
      ...(name in DATA_LINES && { goalMax: GROWTH_PERCENT_MAX }),
    },
  ]);
}

function chartOf(hours: readonly Hour[]): Chart {
  const { users, groups, orders } = PER_HOUR;
  return {
    title: 'Memory of a node under churn',
    subtitle: `MiB, mean of ${NODES} nodes; each hour ${users} new users with patterns and keys, ${groups} groups, and ${orders} further channels`,
    type: 'lines',
    categoryName: 'days',
    series: Object.entries(LINES).map(([name, bytesOf]) => ({
      name,
      data: hours.map((hour) => [hour.hour / 24, meanMiB(hour, bytesOf)] as const),
    })),
  };
}

async function startNodes(): Promise<{ nodes: Remote<ChurnNode>[]; urls: string[] }> {
  const directory = mkdtempSync(join(tmpdir(), 'halod-churn-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
  const nodes: Remote<ChurnNode>[] = [];
  const urls: string[] = [];
  for (let i = 0; i < NODES; i++) {
    const channels = { 'room:*': { keyAge: '2h' } };
    const options = { ...SECRETS, port: 0, seeds: urls, slots: SLOTS, data: join(directory, `${i}`), channels };
    const { object } = await startRemote<ChurnNode>(new URL('node.js', import.meta.url), options);
    nodes.push(object);
    urls.push(await object.url());
  }
  return { nodes, urls };
}

const command = new Command('npm run bench -- churn')
  .description('draw the memory of three nodes over days of churn, with a faster clock')
  .option('--days <N>', 'each takes one to three minutes', wholeNumber(3), 10)
  .option('--heaps', "save one node's heap after each day, to find what grows");

await run<Options>(command, async ({ days, heaps }) => {
  const clock = new SkippingClock();
  const files = new ResultFiles('churn', {});
  mkdirSync(files.directory, { recursive: true });
  const { nodes, urls } = await startNodes();
  const progress = new Progress();
  const hours: Hour[] = [];
  for (let hour = 1; hour <= 24 * days; hour++) {
    progress.show(`hour ${hour} of ${24 * days}`);
    await churn(urls, hour);
    const at = clock.realNow() + BEFORE_SKIP_MS;
    await Promise.all(nodes.map((node) => node.skip(HOUR_MS, at)));
    clock.skip(HOUR_MS, at);
    await pause(BEFORE_SKIP_MS + AFTER_SKIP_MS);
    if (hour % HOURS_PER_SAMPLE === 0)
      hours.push({ hour, nodes: await Promise.all(nodes.map((node) => node.sample())) });
    if (heaps && hour % 24 === 0) await nodes[0]!.writeHeap(join(files.directory, `churn-${hour / 24}.heapsnapshot`));
  }
  // back to the real time, for the report
  clock.skip(-24 * days * HOUR_MS, clock.realNow());
  progress.done(`the chart is in ${files.pageFile}`);
  const figures = figuresOf(hours, days);
  const summary = `${figureTable(figures)}\n\n${originOf(command)}`;
  files.save({ hours }, { page: `${files.chartLink('memory')}\n\n${summary}`, charts: { memory: chartOf(hours) } });
  console.log(summary);
  return missedGoals(figures).length === 0;
});
