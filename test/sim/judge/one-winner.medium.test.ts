import test from 'ava';
import { claimsAfterReturns, claimsInPartition } from './claims-in-partition.js';
import { runJudge } from './run.js';
import { makeJudgeScenario } from './scenario.js';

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

for (const earlierMs of [0, 150])
  test(`a pair that splits ${earlierMs} ms before each half gets a repaired node back has one winner at most`, (t) => {
    const { history, violations } = runJudge(claimsAfterReturns(earlierMs));
    t.true(history.writes.filter(({ outcome }) => outcome === 'stored').length <= 16);
    t.deepEqual(violations, []);
  });

test('with acks 3, a side grants no claims with a joiner while a repaired node returns to the other side', (t) => {
  t.deepEqual(runJudge(makeJudgeScenario(985_280_884, 'chain')).violations, []);
});
