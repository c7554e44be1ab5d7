/** `npm run torture:sources`: each source, read through kills, a join, a drain, a pause, a failover and restarts. */
import { Command } from 'commander';
import { oneOrMore, run, wholeNumber } from '../harness/command.js';
import { runFaults } from './faults.js';
import { QUEUE_NAMES, QUEUES, type QueueName } from './queues.js';
import { checkInstalled } from './servers.js';

const command = new Command('npm run torture:sources --')
  .description('check that sources lose, repeat and reorder nothing while nodes and the source itself fail')
  .option('--sources <NAMES>', `some of ${QUEUE_NAMES.join(',')}`, oneOrMore(QUEUE_NAMES), QUEUE_NAMES)
  .option('--entries <N>', 'entries for each source', wholeNumber(1_000, 1_000_000), 100_000);

await run<{ sources: QueueName[]; entries: number }>(command, async ({ sources, entries }) => {
  checkInstalled();
  let isFine = true;
  for (const name of sources) {
    const queue = await QUEUES[name]();
    const outcome = runFaults(queue, entries, (line) => console.log(`${name}: ${line}`));
    const { received, lost, repeated, outOfOrder, gaps } = await outcome.finally(() => queue.close());
    console.log(
      `${name}: ${received} received, ${lost} lost, ${repeated} repeated, ${outOfOrder} out of order, ${gaps} gaps`,
    );
    isFine &&= lost + repeated + outOfOrder + gaps === 0;
  }
  return isFine;
});
