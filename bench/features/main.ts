/** `npm run bench -- features`: the cost of each feature through each interface, beside what a user would pick instead. */
import { chmodSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { InvalidArgumentError } from 'commander';
import { writeSections } from '../comparison-docs.js';
import { benchmark, originOf, run, wholeNumber } from '../harness/command.js';
import { Progress } from '../harness/progress.js';
import { type RemoteProcess, startRemote } from '../harness/remote.js';
import { ResultFiles } from '../harness/report.js';
import { killWithDescendants, temporaryDirectory } from '../harness/servers.js';
import type { GroupMeter, RunPlan } from './measure.js';
import { errorsOf, featureReport, isMissingProgram, progressLine, type RowResult } from './report.js';
import { type FeatureRow, GROUPS, rowsOf } from './row.js';

type GroupedRow = FeatureRow & { readonly group: string };

interface Options extends RunPlan {
  readonly sizes?: readonly number[];
  readonly warmUp: number;
  readonly timeout: number;
  readonly list?: boolean;
  readonly docs?: boolean;
  readonly extend?: boolean;
}

function twoSizes(text: string): number[] {
  const sizes = text.split(',').map(wholeNumber(1));
  if (sizes.length !== 2) throw new InvalidArgumentError('It must be two numbers, such as 10,1000.');
  return sizes;
}

function positiveNumber(text: string): number {
  if (!(Number(text) > 0)) throw new InvalidArgumentError('It must be a number above 0.');
  return Number(text);
}

function chosenRows(rows: readonly GroupedRow[], names: readonly string[]): readonly GroupedRow[] {
  const isNamed = (row: GroupedRow, name: string) => row.name === name || row.group === name;
  const unknown = names.find((name) => !rows.some((row) => isNamed(row, name)));
  if (unknown !== undefined) throw new Error(`'${unknown}' is not a row or a group; --list shows them`);
  return rows.filter((row) => names.length === 0 || names.some((name) => isNamed(row, name)));
}

let meter: RemoteProcess<GroupMeter> | undefined;

function startMeter(group: string, warmUp: number): Promise<RemoteProcess<GroupMeter>> {
  // This process removes the files, because the group's process is killed. PostgreSQL enters as another user.
  const directory = temporaryDirectory();
  chmodSync(directory, 0o711);
  // Centrifugo's client looks for `localStorage`, and Node.js warns of that
  const nodeOptions = `NODE_OPTIONS=--disable-warning=ExperimentalWarning ${process.env['BENCH_NODE_OPTIONS'] ?? ''}`;
  const environment = [
    nodeOptions,
    `BENCH_GROUP=${group}`,
    `BENCH_WARM_UP=${warmUp}`,
    `TMPDIR=${directory}`,
    'NODE_ENV=production',
  ];
  return startRemote<GroupMeter>(new URL('measure.js', import.meta.url), undefined, ['env', ...environment]);
}

function stopMeter(): void {
  if (meter) killWithDescendants(meter.pid);
  meter = undefined;
}
process.prependOnceListener('exit', stopMeter);

async function measure(row: GroupedRow, options: Options): Promise<RowResult> {
  const { sizes = row.sizes, seconds, runs, timeout } = options;
  const known = { name: row.name, sizes, origin: originOf(command) };
  try {
    meter ??= await startMeter(row.group, options.warmUp);
    const timedOut = pause(timeout * 1_000).then(() => Promise.reject(new Error(`not done within ${timeout} s`)));
    const [halod, peer] = await Promise.race([meter.object.measure(row.name, sizes, { seconds, runs }), timedOut]);
    return { ...known, halod: halod!, peer, versions: await meter.object.versions() };
  } catch (error) {
    return { ...known, halod: { error: (error as Error).message }, peer: undefined, versions: {} };
  }
}

const command = benchmark('bench -- features', 'measure each feature through each interface, beside other systems')
  .argument('[names...]', 'the rows or groups to measure; default: all')
  .option('--list', 'list the groups and their rows')
  .option('--sizes <SMALL,LARGE>', "the sizes of the inputs, instead of each row's own", twoSizes)
  .option('--seconds <N>', 'the least time of a run', positiveNumber, 1)
  .option('--runs <N>', 'the runs after the warm-up; 0 reports the stored results', wholeNumber(0), 3)
  .option('--warm-up <N>', 'the messages that each new server sends before its first row', wholeNumber(0), 5_000)
  .option('--timeout <SECONDS>', 'the time after which a row fails', positiveNumber, 120)
  .option('--docs', 'write the table into docs/performance.md, if every row has a result for its own sizes');

await run<Options>(command, async (options, names) => {
  const rows: GroupedRow[] = [];
  for (const group of GROUPS) rows.push(...(await rowsOf(group)).map((row) => ({ ...row, group })));
  const chosen = chosenRows(rows, names);
  if (options.list) {
    for (const { group, name, unit, sizes, input } of chosen)
      console.log(`${group.padEnd(10)}${name.padEnd(26)}${unit}, with ${sizes.join(' and ')} ${input}`);
    return true;
  }

  const files = new ResultFiles('features', { extend: options.extend === true || options.runs === 0 });
  const results = new Map(files.load<{ rows: RowResult[] }>()?.rows.map((result) => [result.name, result]));
  const progress = new Progress(chosen.length);
  let hasFailed = false;
  for (const [i, row] of options.runs === 0 ? [] : chosen.entries()) {
    progress.show(row.name);
    const result = await measure(row, options);
    const isBroken = !errorsOf(result).every(isMissingProgram);
    // a row that has failed may have left its load running
    if (isBroken || chosen[i + 1]?.group !== row.group) stopMeter();
    hasFailed ||= isBroken;
    results.set(row.name, result);
    files.save({ rows: [...results.values()] }, { page: featureReport(rows, results) });
    progress.done(progressLine(row, result));
  }
  if (results.size === 0) throw new Error('there are no stored results');
  console.log(featureReport(rows, results));

  if (options.docs) {
    const lacking = rows.filter(({ name, sizes }) => {
      const result = results.get(name);
      return !result || errorsOf(result).length > 0 || `${result.sizes}` !== `${sizes}`;
    });
    const again = lacking.map(({ name }) => name).join(' ');
    if (again) throw new Error(`the manual is unchanged; run: ${command.name()} --extend --docs ${again}`);
    writeSections({ features: featureReport(rows, results) });
  }
  return !hasFailed;
});
