/** `npm run bench -- replay FILE…`: sends chat logs through a cluster. Fails unless all readers get all lines once and in order. */
import { benchmark, originOf, run, wholeNumber } from '../harness/command.js';
import { figureTable, missedGoals } from '../harness/figures.js';
import { Progress } from '../harness/progress.js';
import { ResultFiles } from '../harness/report.js';
import { type ReplayOptions, replay } from './replay.js';

const command = benchmark(
  'bench -- replay',
  'Publishes chat logs through a cluster and checks every line that its readers get.',
)
  .argument('<FILE...>', 'chat logs; each is a channel')
  .option('--nodes <N>', 'nodes of the cluster', wholeNumber(1, 16), 3)
  .option('--readers <N>', 'readers of each channel', wholeNumber(1, 64), 3);

await run<ReplayOptions & { extend?: boolean }>(command, async (options, paths) => {
  const figures = await replay(paths, options, new Progress().show);
  const files = new ResultFiles('replay', options);
  const page = `# Replay of chat logs\n\n${originOf(command)}.\n\n${figureTable(figures)}`;
  files.save({ figures }, { page });
  console.log(`${page}\n\nwritten to ${files.pageFile}`);
  return missedGoals(figures).length === 0;
});
