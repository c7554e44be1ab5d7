/**
 * `npm run bench`: compares halod with its alternatives on the same workloads. It installs nothing: it skips missing systems
 * and prints the commands that install them.
 */

import { type Comparison, type ComparisonJob, cellOf, jobsOf, runAll } from './comparison.js';
import { writeToDocs } from './comparison-docs.js';
import { comparisonReport } from './comparison-report.js';
import { isInSummary, summaryOf } from './comparison-summary.js';
import { benchmark, oneOrMore, originOf, run, wholeNumber } from './harness/command.js';
import { Progress } from './harness/progress.js';
import { ResultFiles } from './harness/report.js';
import { SYSTEMS } from './peers/registry.js';
import type { ComparedSystem } from './peers/system.js';
import { PROGRAMS } from './programs.js';
import { capacityReport, roomsReport } from './workloads/capacity/report.js';
import { MACHINES } from './workloads/capacity/splits.js';
import { WORKLOADS } from './workloads/registry.js';
import type { WorkloadOptions } from './workloads/workload.js';

interface Options extends WorkloadOptions {
  /** Names of the systems to compare. */
  readonly peers: readonly string[];
  readonly workload: readonly string[];
  readonly runs: number;
  readonly page: string;
  readonly summary?: boolean;
  readonly docs?: boolean;
  readonly list?: boolean;
  readonly extend?: boolean;
  readonly resume?: boolean;
  readonly sizes?: readonly string[];
  readonly variant?: string;
}

const systemNames = SYSTEMS.map(({ name }) => name);
const workloadNames = WORKLOADS.map(({ name }) => name);
const programLines = Object.entries(PROGRAMS).map(([name, subject]) => `  ${name.padEnd(16)}${subject}`);

const command = benchmark('bench', 'Measures halod and other systems on the same work.')
  .option('--resume', 'keep all results in bench/out, and make only the runs that they lack')
  .option('--peers <NAMES>', 'systems, separated by commas; all unless given', oneOrMore(systemNames), systemNames)
  .option(
    '--workload <NAMES>',
    'workloads, separated by commas; all unless given',
    oneOrMore(workloadNames),
    workloadNames,
  )
  .option('--sizes <LIST>', 'only these numbers of machines or nodes, such as 1,3', oneOrMore(MACHINES.map(String)))
  .option('--variant <TEXT>', 'only the variants whose names contain this text')
  .option('--runs <N>', 'runs of each workload with each system; 0 only reports the stored results', wholeNumber(0), 3)
  .option('--seconds <N>', 'length of a measurement', wholeNumber(1), 6)
  .option('--users <N>', 'users of unicast and latency', wholeNumber(1), 1_000)
  .option('--warm-up <N>', 'seconds of warm-up in capacity, for each server that runs on Node.js', wholeNumber(0), 4)
  .option(
    '--history <N>',
    'messages that halod keeps per channel in capacity; the warm-up fills them',
    wholeNumber(1),
    100,
  )
  .option('--bytes <N>', 'size of a message', wholeNumber(64), 128)
  .option('--page <NAME>', 'the page that the results are added to', 'comparison')
  .option('--summary', 'only measure what the summary needs')
  .option('--docs', 'write the measured tables and the chart to the manual')
  .option('--list', 'only list the systems and workloads, and what is not installed')
  .addHelpText('after', ['\nOther programs (npm run bench -- NAME):', ...programLines].join('\n'));

/** The system's versions, or why it cannot run here. */
function versionsOf(system: ComparedSystem): Comparison['versions'][string] | string {
  try {
    return system.versions();
  } catch (error) {
    return (error as Error).message;
  }
}

function list(): void {
  for (const system of SYSTEMS) {
    const found = versionsOf(system);
    const state = typeof found === 'string' ? found : Object.entries(found).flat().join(' ');
    console.log(`${system.name.padEnd(20)} ${system.title} (${system.guarantee}): ${state}`);
  }
  console.log();
  for (const { name, title, variants } of WORKLOADS)
    console.log(`${name.padEnd(20)} ${title}: ${[...new Set(variants.map((variant) => variant.name))].join('; ')}`);
}

const sizeOf = ({ variant }: ComparisonJob): number => variant.machines ?? variant.nodes;

/** The jobs that the options select and that this machine can run. Records the versions of their systems. */
function chooseJobs(options: Options, { versions }: Comparison): ComparisonJob[] {
  const systems = SYSTEMS.filter((system) => {
    if (!options.peers.includes(system.name)) return false;
    const found = versionsOf(system);
    if (typeof found === 'string') console.error(`skipped ${system.name}: ${found}`);
    else versions[system.name] = found;
    return typeof found !== 'string';
  });
  const workloads = WORKLOADS.filter((workload) => {
    if (!options.workload.includes(workload.name)) return false;
    const obstacle = workload.obstacle?.(options);
    if (obstacle !== undefined) console.error(`skipped ${workload.name}: ${obstacle}`);
    return obstacle === undefined;
  });
  const available = jobsOf(workloads, systems).filter((job) => options.summary !== true || isInSummary(job));
  if (available.length === 0) throw new Error('nothing is left to measure; --list shows the systems and workloads');
  const jobs = available
    .filter((job) => options.sizes?.includes(`${sizeOf(job)}`) ?? true)
    .filter(({ variant }) => variant.name.includes(options.variant ?? ''));
  if (jobs.length > 0) return jobs;
  const sizes = [...new Set(available.map(sizeOf))].sort((a, b) => a - b).join(', ');
  throw new Error(`nothing matches --sizes and --variant; the sizes are ${sizes}, and --list shows the variants`);
}

async function compare(options: Options): Promise<boolean> {
  const files = new ResultFiles(options.page, { extend: options.extend || options.resume || options.runs === 0 });
  const comparison = files.load<Comparison>() ?? { versions: {}, cells: [] };
  const jobs = options.runs === 0 ? [] : chooseJobs(options, comparison);
  if (options.resume !== true) {
    const replaced = jobs.map(({ workload, variant, system }) =>
      cellOf(comparison, workload, variant.name, system.name),
    );
    comparison.cells = comparison.cells.filter((cell) => !replaced.includes(cell));
  }
  const save = () => files.save(comparison, comparisonReport(comparison, files));
  await runAll(jobs, { ...options, origin: originOf(command) }, comparison, new Progress(), save);
  if (comparison.cells.length === 0)
    throw new Error(`${files.directory} has no results; leave out --runs 0 to measure`);
  const sections = [...roomsReport(comparison), ...summaryOf(comparison)];
  const tables = [capacityReport(comparison)?.sections.capacity, ...sections.map(({ text }) => text)];
  console.log([...tables.filter(Boolean), `all figures are in ${files.pageFile}`].join('\n\n'));
  if (options.docs === true) {
    const { written, incomplete } = writeToDocs(comparison);
    console.log(`written to the manual: ${written.join(', ') || 'nothing'}`);
    if (incomplete.length > 0)
      console.error(`not written, because some results are missing: ${incomplete.join(', ')}; add them with --resume`);
  }
  return comparison.cells.every(({ failures }) => failures.length === 0);
}

await run<Options>(command, async (options) => {
  if (options.list === true) {
    list();
    return true;
  }
  return compare(options);
});
