/** `npm run bench -- table`: compares the slot table with other algorithms. Fails if a goal is missed. */
import { benchmark, originOf, run } from '../harness/command.js';
import { missedGoals } from '../harness/figures.js';
import { Progress } from '../harness/progress.js';
import { ResultFiles } from '../harness/report.js';
import { goalsOf, tableReport } from './report.js';
import { measureAll, type TableResults } from './results.js';

/** The share of the usual runs that --quick does. */
const QUICK_EFFORT = 0.1;

const command = benchmark('bench -- table', 'Measures balance, moves and time of the slot table.').option(
  '--quick',
  'a tenth of the runs: means are rough, and the command succeeds even if a goal is missed',
);

await run<{ quick?: boolean; extend?: boolean }>(command, async (options) => {
  const results: TableResults = {
    origin: originOf(command),
    timing: [],
    balance: [],
    moves: [],
    churn: [],
  };
  measureAll(results, options.quick === true ? QUICK_EFFORT : 1, new Progress());
  const files = new ResultFiles('table', options);
  const report = tableReport(results, files);
  files.save(results, report);
  // only the part before the first heading of level 2: the goals
  console.log(`${report.page.split('\n## ', 1)[0]}\nwritten to ${files.pageFile}`);
  return options.quick === true || missedGoals(goalsOf(results)).length === 0;
});
