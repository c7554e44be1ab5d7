/** `npm run bench -- storm`: how users with real client libraries return after a node's death or a deploy, beside Centrifugo. */
import { resolve } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { oneOrMore, originOf, run, wholeNumber } from '../harness/command.js';
import { whyNoQuotas } from '../harness/cpu-quota.js';
import { Progress } from '../harness/progress.js';
import { centrifugoProduction } from '../peers/centrifugo.js';
import { halod } from '../peers/halod.js';
import { checkOpenFiles } from '../workloads/idle.js';
import { ABSORBED, STORM_CASES, type StormCase, TENFOLD } from './cases.js';
import { describeStorm, type StormRuns, stormTables } from './report.js';
import { runStorm } from './run-storm.js';
import { STORM_SYSTEMS, type StormSystem } from './scene.js';

interface Options extends Partial<Pick<StormCase, 'users' | 'share' | 'seconds'>> {
  readonly case: readonly string[];
  readonly system: readonly StormSystem[];
  readonly runs: number;
  readonly queryMs: number;
  readonly release?: string;
  readonly clientRelease?: string;
}

/** Linux allows no quota below 1 ms in a period of 40 ms. */
const SHARE_MIN = 0.025;
/** A client may have a WebSocket and a fallback transport open at once. */
const SOCKETS_PER_USER = 2;

function parseShare(text: string): number {
  if (Number(text) >= SHARE_MIN && Number(text) <= 1) return Number(text);
  throw new InvalidArgumentError(`It must be a number from ${SHARE_MIN} to 1.`);
}

function chooseStorms({ case: names, users, share, seconds }: Options): StormCase[] {
  const chosen = names.includes(TENFOLD.name) ? [...names, ABSORBED.name] : names;
  return STORM_CASES.filter(({ name }) => chosen.includes(name)).map((storm) => ({
    ...storm,
    users: users === undefined ? storm.users : users * (storm === TENFOLD ? 10 : 1),
    share: share ?? storm.share,
    seconds: seconds ?? storm.seconds,
  }));
}

const names = STORM_CASES.map(({ name }) => name);
const caseLines = STORM_CASES.map(
  ({ name, title, users, share, seconds }) =>
    `  ${name.padEnd(10)}${title}: ${users} users, ${share} of a core, at most ${seconds} s`,
);
const folder = (path: string): string => resolve(path);
const command = new Command('npm run bench -- storm')
  .description('measure how real clients return after a node has died, or after a deploy')
  .option('--case <NAMES>', 'cases, separated by commas', oneOrMore(names), names)
  .option('--system <NAMES>', 'systems, separated by commas', oneOrMore(STORM_SYSTEMS), [...STORM_SYSTEMS])
  .option('--runs <N>', 'runs of each case with each system', wholeNumber(1), 3)
  .option('--users <N>', 'users who return; tenfold has ten times as many', wholeNumber(1))
  .option('--share <CORES>', 'the share of a core that each server has', parseShare)
  .option('--seconds <N>', 'the time after which a storm is stopped', wholeNumber(1))
  .option('--query-ms <N>', 'how long the database takes to look up a session', wholeNumber(0), 5)
  .option('--release <DIR>', "run halod's nodes from the release that is built in this folder", folder)
  .option('--client-release <DIR>', "take halod's client from the release that is built in this folder", folder)
  .addHelpText('after', ['\nCases, with their defaults:', ...caseLines].join('\n'));

await run<Options>(command, async (options) => {
  const { runs, queryMs, release, clientRelease } = options;
  const obstacle = whyNoQuotas();
  if (obstacle !== undefined) throw new Error(obstacle);
  const storms = chooseStorms(options);
  checkOpenFiles(SOCKETS_PER_USER * Math.max(...storms.map(({ users }) => users)));
  const systems = STORM_SYSTEMS.filter((system) => options.system.includes(system));
  const versions = systems
    .flatMap((system) => Object.entries((system === 'halod' ? halod : centrifugoProduction).versions()))
    .filter(([name]) => name !== 'halod' || release === undefined);

  const all = storms.flatMap((storm) => systems.map((system): StormRuns => ({ storm, system, results: [] })));
  const progress = new Progress(runs * all.length);
  for (let round = 0; round < runs; round++) {
    for (const { storm, system, results } of all) {
      progress.show(`${storm.name}, ${system}`);
      results.push(await runStorm(storm, { system, queryMs, release, clientRelease }));
      progress.done(`${storm.name}, ${system}: ${describeStorm(results.at(-1)!)}`);
    }
  }

  const [commandLine, machine] = originOf(command).split(/(?<=`), /);
  const programs = versions.length > 0 ? `, with ${versions.map((entry) => entry.join(' ')).join(', ')}` : '';
  console.log(`${stormTables(all)}\n\nMeasured on ${machine}${programs}: ${commandLine}.`);
  return all.every(
    ({ system, results }) => system !== 'halod' || results.every(({ lost, repeated }) => lost + repeated === 0),
  );
});
