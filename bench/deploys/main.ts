/** `npm run bench -- deploys`: replaces the instances of an app under checked load, in each of the ways that hosts do. */
import { Command } from 'commander';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { Progress } from '../harness/progress.js';
import { table } from '../harness/report.js';
import { type DeployRow, ROWS } from './rows.js';
import { type DeployResult, runRow } from './run-row.js';

interface Options {
  readonly parallel: number;
  readonly slots?: number;
  readonly verbose?: true;
}

function rowsFor(choice: string): DeployRow[] {
  const rows = ROWS.filter(({ name }) => choice.split('/').every((part) => name.split('/').includes(part)));
  if (rows.length === 0) throw new Error(`no row matches "${choice}"; --help lists the rows`);
  return rows;
}

const command = new Command('npm run bench -- deploys')
  .description('check that deploys lose no message, key or job')
  .argument('[rows...]', 'names of rows, or parts of them such as rolling/0s (default: all)')
  .option('--parallel <N>', 'rows that run at the same time', wholeNumber(1), 2)
  .option('--slots <N>', 'slots of the cluster instead of the default; fewer make a run quicker', wholeNumber(1))
  .option('--verbose', 'print each step, and the warnings of the instances')
  .addHelpText('after', `\nRows (way/instances/storage/notice):\n${ROWS.map(({ name }) => `  ${name}`).join('\n')}`);

await run<Options>(command, async ({ parallel, slots, verbose }, choices) => {
  if (process.platform !== 'linux')
    throw new Error('this needs Linux, where each instance can have a loopback address');
  const rows = choices.length === 0 ? ROWS : [...new Set(choices.flatMap(rowsFor))];
  const progress = new Progress(rows.length);
  const results: DeployResult[] = [];
  const waiting = rows.entries();
  const runWaiting = async (): Promise<void> => {
    for (const [i, row] of waiting) {
      progress.show(row.name);
      results[i] = await runRow(row, (line) => verbose && console.error(`${row.name} ${line}`), slots);
      progress.done([`${row.name}: ${verdictOf(results[i])}`, ...results[i].faults].join('\n    '));
    }
  };
  await Promise.all(Array.from({ length: parallel }, runWaiting));
  const cells = results.map((result, i) => [rows[i]!.name, verdictOf(result), ...Object.values(result.figures)]);
  console.log(`${table(['row', 'result', ...Object.keys(results[0]!.figures)], cells)}\n\n${originOf(command)}`);
  return results.every(({ faults }) => faults.length === 0);
});

function verdictOf({ faults }: DeployResult): string {
  return faults.length === 0 ? 'ok' : 'FAILED';
}
