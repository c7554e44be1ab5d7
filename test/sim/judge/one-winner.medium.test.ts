import test from 'ava';
import { claimsInPartition } from './claims-in-partition.js';
import { runJudge } from './run.js';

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
