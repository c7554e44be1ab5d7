import test from 'ava';
import { claimsAfterJoins, claimsAfterReturns, claimsInPartition } from './claims-in-partition.js';
import { runJudge } from './run.js';
import { makeJudgeScenario } from './scenario.js';
import type { JudgeScenario } from './steps.js';

const CASES: [nodes: number, acks: number, jumpMs: number, winners: number][] = [
  [4, 2, 0, 0],
  [5, 2, 0, 0],
  [5, 2, 17 * 60_000, 0],
  [5, 3, 0, 1],
  [5, 3, 17 * 60_000, 1],
];

for (const [nodes, acks, jumpMs, winners] of CASES) {
  const partition = jumpMs === 0 ? 'a partition' : 'a partition of over 15 minutes';
  test(`with acks ${acks} of ${nodes} nodes, ${winners} of two claims win in ${partition}`, (t) => {
    const { history, violations } = runJudge(claimsInPartition(nodes, acks, jumpMs));
    t.is(history.writes.filter(({ outcome }) => outcome === 'stored').length, winners);
    t.deepEqual(violations, []);
  });
}

const refusesAllClaims = test.macro((t, scenario: JudgeScenario) => {
  const { history, violations } = runJudge(scenario);
  t.is(history.writes.filter(({ outcome }) => outcome !== 'stored').length, 32);
  t.deepEqual(violations, []);
});

for (const earlierMs of [0, 150])
  for (const stalled of [[], [2, 3], [0, 1]])
    test(
      `a pair that splits ${earlierMs} ms before each half gets a node back grants no claims (stalled: ${stalled.join() || 'none'})`,
      refusesAllClaims,
      claimsAfterReturns(earlierMs, stalled),
    );

for (const earlierMs of [15, 25, 30])
  test(
    `a pair that splits ${earlierMs} ms after each half got a joiner grants no claims`,
    refusesAllClaims,
    claimsAfterJoins(earlierMs),
  );

test('with acks 3, a key has one winner at most if one side gets a joiner and the other a repaired node', (t) => {
  t.deepEqual(runJudge(makeJudgeScenario(985_280_884, 'chain')).violations, []);
});
