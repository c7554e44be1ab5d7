/** `npm run sim -- judge`: every operation meets every fault, and the model (../model) judges what users see. */
import type { Family } from '../family.js';
import { type JudgeOutcome, runJudge } from './run.js';
import { type JudgeScenario, makeJudgeScenario } from './scenario.js';

export const FAMILY: Family<JudgeScenario, JudgeOutcome> = {
  name: 'judge',
  profiles: ['swarm'],
  scenarioOf: makeJudgeScenario,
  run: runJudge,
  describe: ({ scenario: { nodes, timing, options, channels, relay, rests } }) =>
    [
      `${nodes} nodes (${timing}), copies ${options.copies}, acks ${options.acks}`,
      ...channels.map((name, i) => {
        const { messages, bytes } = options.rules[i]!.history;
        return `${name} keeps ${messages} messages, ${bytes} bytes`;
      }),
      ...(relay ? ['relay'] : []),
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
  mutants: [],
};
