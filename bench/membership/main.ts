/**
 * `npm run bench -- membership`: simulates how fast nodes agree on the members, and how often they declare healthy ones failed.
 * A full run takes hours, but can be stopped at any time. With --extend it replaces only the samples of the experiments that it runs.
 */
import { benchmark, oneOrMore, originOf, run, wholeNumber } from '../harness/command.js';
import { Progress } from '../harness/progress.js';
import { ResultFiles } from '../harness/report.js';
import { EXPERIMENTS, type Experiment, jobs, type Samples } from './plan.js';
import { membershipReport } from './report.js';

interface Results extends Samples {
  origin: string;
}

interface Options {
  readonly only: readonly Experiment[];
  readonly seeds: number;
  readonly sizeMax: number;
  readonly extend?: boolean;
}

const SAVE_INTERVAL_MS = 20_000;

const command = benchmark('bench -- membership', 'Measures membership in the simulator.')
  .option('--only <NAMES>', `some of ${EXPERIMENTS.join(', ')}`, oneOrMore(EXPERIMENTS), [...EXPERIMENTS])
  .option('--seeds <N>', 'maximum number of samples of each row', wholeNumber(1), 200)
  .option('--size-max <N>', 'nodes of the largest cluster', wholeNumber(3), 2_000);

await run<Options>(command, async (options) => {
  const files = new ResultFiles('membership', options);
  const restarted = Object.fromEntries(options.only.map((name) => [name, []]));
  const earlier = files.load<Results>() ?? Object.fromEntries(EXPERIMENTS.map((name) => [name, []]));
  const results = { ...earlier, ...restarted, origin: originOf(command) } as unknown as Results;
  const save = () => files.save(results, membershipReport(results, results.origin, files));
  const planned = jobs(options.seeds).filter(
    ({ experiment, settings }) => options.only.includes(experiment) && settings.size <= options.sizeMax,
  );
  const progress = new Progress(planned.length);
  let savedAt = performance.now();
  for (const { experiment, settings, measure } of planned) {
    (results[experiment] as object[]).push({ ...settings, ...measure() });
    progress.done(`${experiment} ${Object.entries(settings).flat().join(' ')}`);
    if (performance.now() - savedAt < SAVE_INTERVAL_MS) continue;
    save();
    savedAt = performance.now();
  }
  save();
  console.log(`written to ${files.pageFile}`);
  return true;
});
