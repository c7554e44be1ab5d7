/**
 * `npm run bench`: compares halod with its alternatives on the same workloads. It installs nothing: it skips missing systems
 * and prints the commands that install them.
 */
import { type Comparison, jobsOf, runAll } from './comparison.js';
import { comparisonReport } from './comparison-report.js';
import { isInSummary, summaryOf, writeSummaryToDocs } from './comparison-summary.js';
import { benchmark, oneOrMore, originOf, run, wholeNumber } from './harness/command.js';
import { Progress } from './harness/progress.js';
import { ResultFiles } from './harness/report.js';
import { GROUP_VARIABLE, runInSlowMotion } from './harness/slow-motion.js';
import { SYSTEMS } from './peers/registry.js';
import type { ComparedSystem } from './peers/system.js';
import { WORKLOADS } from './workloads/registry.js';
import { onAtMost, SCALE_CASES } from './workloads/scale/cases.js';
import { runScale } from './workloads/scale/scale.js';
import type { WorkloadOptions } from './workloads/workload.js';

interface Options extends WorkloadOptions {
  /** Names of the systems to compare. */
  readonly peers: readonly string[];
  readonly workload: readonly string[];
  readonly case: readonly string[];
  readonly nodes?: number;
  readonly slowMotion?: boolean;
  readonly runs: number;
  readonly page: string;
  readonly summary?: boolean;
  readonly docs?: boolean;
  readonly list?: boolean;
  readonly extend?: boolean;
}

const systemNames = SYSTEMS.map(({ name }) => name);
const workloadNames = WORKLOADS.map(({ name }) => name);
const caseNames = SCALE_CASES.map(({ name }) => name);
/** It measures halod alone and has a page of its own, so it only runs if it is named. */
const SCALE = 'scale';

const command = benchmark('bench', 'Measures halod and other systems on the same work.')
  .option('--peers <NAMES>', 'systems, separated by commas; all unless given', oneOrMore(systemNames), systemNames)
  .option(
    '--workload <NAMES>',
    `workloads, separated by commas; all but ${SCALE} unless given`,
    oneOrMore([...workloadNames, SCALE]),
    workloadNames,
  )
  .option('--case <NAMES>', `cases of ${SCALE}, separated by commas; all unless given`, oneOrMore(caseNames), caseNames)
  .option('--nodes <N>', `the most nodes that a case of ${SCALE} starts with, before one joins`, wholeNumber(1))
  .option('--slow-motion', `run ${SCALE} as if each process had two cores of its own; takes about three times as long`)
  .option('--runs <N>', 'runs of each workload with each system', wholeNumber(1), 3)
  .option('--seconds <N>', 'length of a measurement', wholeNumber(1), 6)
  .option('--users <N>', 'users of unicast, latency and growth', wholeNumber(1), 1_000)
  .option('--bytes <N>', 'size of a message', wholeNumber(64), 128)
  .option('--page <NAME>', 'the page that the results are added to', 'comparison')
  .option('--summary', 'only measure what the summary needs')
  .option('--docs', 'write the summary to docs/performance.md')
  .option('--list', 'only list the systems and workloads, and what is not installed');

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
    console.log(`${name.padEnd(20)} ${title}: ${variants.map((variant) => variant.name).join('; ')}`);
  console.log(`${SCALE.padEnd(20)} Ten times the size: ${caseNames.join('; ')}`);
}

async function compare(options: Options): Promise<boolean> {
  const files = new ResultFiles(options.page, options);
  const comparison = files.load<Comparison>() ?? { versions: {}, cells: [] };
  const systems = SYSTEMS.filter((system) => {
    if (!options.peers.includes(system.name)) return false;
    const found = versionsOf(system);
    if (typeof found === 'string') console.error(`skipped ${system.name}: ${found}`);
    else comparison.versions[system.name] = found;
    return typeof found !== 'string';
  });
  const chosen = WORKLOADS.filter(({ name }) => options.workload.includes(name));
  const jobs = jobsOf(chosen, systems).filter((job) => options.summary !== true || isInSummary(job));
  const progress = new Progress(jobs.length * options.runs);
  const save = () => files.save(comparison, comparisonReport(comparison, files));
  await runAll(jobs, { ...options, origin: originOf(command) }, comparison, progress, save);
  console.log(summaryOf(comparison)?.text ?? '');
  if (options.docs === true) writeSummaryToDocs(comparison);
  console.log(`written to ${files.pageFile}`);
  return comparison.cells.every(({ failures }) => failures.length === 0);
}

await run<Options>(command, async (options) => {
  if (options.list === true) {
    list();
    return true;
  }
  if (options.slowMotion === true && process.env[GROUP_VARIABLE] === undefined) {
    if (options.workload.join() !== SCALE) throw new Error(`--slow-motion needs --workload ${SCALE}`);
    return runInSlowMotion(process.argv.slice(1));
  }
  const isCompared = options.workload.every((name) => name === SCALE) || (await compare(options));
  if (!options.workload.includes(SCALE)) return isCompared;
  const cases = SCALE_CASES.filter(({ name }) => options.case.includes(name)).map((each) =>
    onAtMost(options.nodes ?? each.nodes, each),
  );
  return (await runScale(cases, originOf(command), options)) && isCompared;
});
