/**
 * `npm run torture`: real processes, real faults and every transport. The checkers of the simulators check the histories that all
 * clients record. If a guarantee was broken, the command fails and keeps the histories.
 */
import { benchmark, oneOrMore, originOf, run, wholeNumber } from '../harness/command.js';
import { figureTable } from '../harness/figures.js';
import { Progress } from '../harness/progress.js';
import { ResultFiles } from '../harness/report.js';
import type { TortureOutcome } from './harness/outcome.js';
import { TortureTestbed } from './harness/testbed.js';
import { brokenGuarantees, type Results, tortureReport } from './report.js';
import type { TortureScenario } from './scenario.js';
import { crowd } from './scenarios/crowd.js';
import { faults } from './scenarios/faults.js';
import { growth } from './scenarios/growth.js';
import { judge } from './scenarios/judge.js';
import { kill } from './scenarios/kill.js';
import { rolling, upgrade } from './scenarios/rolling.js';
import { kubernetes, service } from './scenarios/service.js';
import { splitFive, splitThree } from './scenarios/split.js';

const SCENARIOS: Readonly<Record<string, TortureScenario>> = {
  faults,
  judge,
  kill,
  crowd,
  'split-5': splitFive,
  'split-3': splitThree,
  growth,
  rolling,
  upgrade,
  service,
  kubernetes,
};
const NAMES = Object.keys(SCENARIOS);

interface Options {
  readonly scenario: readonly string[];
  readonly minutes: number;
  readonly faults?: readonly string[];
  readonly times?: number;
  readonly users?: number;
  readonly seed: number;
  readonly release?: string;
  readonly chart: string;
  readonly extend?: boolean;
}

const command = benchmark('torture', 'Runs real nodes and clients under faults, and checks what the clients record.')
  .option('--scenario <NAMES>', `some of ${NAMES.join(', ')}`, oneOrMore(NAMES), ['faults'])
  .option('--minutes <N>', 'faults, judge: how long the faults go on', wholeNumber(1), 1)
  .option('--faults <NAMES>', 'faults, judge: only these faults, named as in the results', (text) => text.split(','))
  .option('--times <N>', 'kill: number of kills; rolling: number of restarts of each node', wholeNumber(1))
  .option('--users <N>', 'number of clients that read', wholeNumber(10))
  .option('--seed <N>', 'for the random choice of faults and clients', wholeNumber(1), Date.now() % 1_000_000)
  .option('--release <DIR>', 'upgrade: the other release of halod, built in this folder')
  .option('--chart <NAME>', 'kubernetes: the name under which the Helm chart is installed', 'chat');

async function runScenario(name: string, options: Options, say: (line: string) => void): Promise<TortureOutcome> {
  const scenario = SCENARIOS[name]!;
  const testbed = await TortureTestbed.open(scenario.testbed);
  // keep the histories if the run fails with an error
  testbed.keep = true;
  try {
    const { minutes, seed, release, chart } = options;
    const outcome = await scenario.run(testbed, {
      minutes,
      faults: options.faults,
      seed,
      release,
      helmName: chart,
      times: options.times ?? scenario.times ?? 1,
      users: options.users ?? scenario.users ?? 300,
      say,
    });
    testbed.keep = brokenGuarantees(outcome).length > 0;
    return outcome;
  } finally {
    if (testbed.keep) say(`histories are kept in ${testbed.directory}`);
    await testbed.close();
  }
}

await run<Options>(command, async (options) => {
  const files = new ResultFiles('torture', options);
  const results = files.load<Results>() ?? { scenarios: [] };
  const progress = new Progress();
  let isFine = true;
  for (const name of options.scenario) {
    progress.done(`${name}, seed ${options.seed}`);
    const outcome = await runScenario(name, options, progress.done);
    const saved = { name, title: SCENARIOS[name]!.title, origin: originOf(command), ...outcome };
    results.scenarios = [...results.scenarios.filter((other) => other.name !== name), saved];
    files.save(results, tortureReport(results, files));
    console.log(`\n${figureTable(outcome.figures)}\n`);
    const broken = brokenGuarantees(outcome);
    for (const description of broken.slice(0, 40)) console.log(`broken: ${description}`);
    console.log(broken.length === 0 ? 'All guarantees held.' : `${broken.length} guarantees were broken.`);
    isFine &&= broken.length === 0;
  }
  console.log(`written to ${files.pageFile}`);
  return isFine;
});
