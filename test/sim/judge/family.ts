/** `npm run sim -- judge`: every operation meets every fault, and the model (../model) judges what users see. */
import { historyLimitsOf } from '../../../lib/core/log/options.js';
import type { Family } from '../family.js';
import type { JudgeMutant } from './mutant.js';
import { JUDGE_MUTANTS } from './mutants.js';
import { PrecisionReport } from './precision-report.js';
import { type JudgeOutcome, runJudge } from './run.js';
import { makeJudgeScenario, profileOf } from './scenario.js';
import type { JudgeScenario } from './steps.js';

const SEARCHED_SEEDS = 1_000;

export const FAMILY: Family<JudgeScenario, JudgeOutcome> = {
  name: 'judge',
  profiles: ['swarm', 'chain', 'progress', 'deploy', 'unlabelled', 'large', 'partition', 'failing', 'delayed'],
  profileOf,
  scenarioOf: makeJudgeScenario,
  run: runJudge,
  describe: ({
    scenario: { nodes, timing, options, channels, relay, hasMany, delayMs, nodesOfWorkers, hasOutbox, rests },
  }) =>
    [
      `${nodes} nodes (${timing}), copies ${options.copies}, acks ${options.acks}`,
      ...channels.map((name) => {
        const { messages, bytes } = historyLimitsOf(options, name);
        return `${name} keeps ${messages} messages, ${bytes} bytes`;
      }),
      ...(relay ? ['relay'] : []),
      ...(hasMany ? ['a pattern and a group'] : []),
      ...(delayMs ? [`a delay of ${delayMs} ms`] : []),
      ...(nodesOfWorkers ? [`workers at the nodes ${nodesOfWorkers.join(' and ')}`] : []),
      ...(hasOutbox ? ['an outbox'] : []),
      ...(rests ? ['rests'] : []),
    ].join('; '),
  countsOf: ({ scenario, history }) =>
    [
      ...scenario.faults.filter((step) => !('channel' in step)).map(({ kind }) => kind),
      ...history.writes.map(({ kind, outcome }) => (outcome === 'stored' ? kind : outcome)),
      ...history.reads.filter(({ channel }) => channel !== undefined).map(({ kind }) => kind),
    ].map((name) => [name, 1]),
  mustHappen: {
    runsMin: 200,
    names: ['publish', 'set', 'remove', 'edit', 'end', 'delete', 'clear', 'history', 'state', 'exists', 'unknown'],
  },
  newReport: () => new PrecisionReport(),
  mutants: JUDGE_MUTANTS.map((mutant) => ({ ...mutant, detect: () => detect(mutant) })),
};

function detect(mutant: JudgeMutant): string | undefined {
  for (const scenario of mutant.scripted ?? randomScenarios(mutant)) {
    const first = runJudge(scenario).violations.find(({ rule }) => mutant.rule === undefined || rule === mutant.rule);
    if (first !== undefined)
      return `${scenario.profile}, seed ${scenario.seed}, ${first.rule}: ${first.what.slice(0, 140)}`;
  }
  return undefined;
}

/** The seeds that have detected the mutant before, and then others, because any change of the product's timing changes each run. */
function* randomScenarios({ seeds = [], profile = 'swarm' }: JudgeMutant): Generator<JudgeScenario> {
  for (const seed of new Set([...seeds, ...Array.from({ length: SEARCHED_SEEDS }, (_, i) => i + 1)]))
    yield makeJudgeScenario(seed, profile);
}
