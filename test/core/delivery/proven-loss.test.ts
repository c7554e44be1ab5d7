/** The search for a reader's log ends early only if the answers of the other nodes show that it is lost. */
import test from 'ava';
import { LostLogs } from '../../../lib/core/delivery/history/lost-logs.js';
import type { LogId } from '../../../lib/wire/ids.js';
import { KeyedCluster } from '../log/keyed-cluster.js';

const [WANTED, OTHER] = ['wantedAA', 'anotherA'] as [LogId, LogId];

for (const [answer, slots, logId, heldUpTo, expected] of [
  ['list the whole slot without the log', [0], OTHER, 9, 'over'],
  ['have less of the log than the reader', [], WANTED, 4, 'over'],
  ["have the reader's entry", [0], WANTED, 5, 'running'],
  ['only speak of another log', [], OTHER, 9, 'running'],
] as const) {
  test(`after four seconds the search is ${expected} if the peers ${answer}`, (t) => {
    const { nodes, now } = new KeyedCluster(3);
    const logs = new LostLogs(
      nodes[0]!.core.channels,
      { hasServedAlone: false, awaitsHistory: () => false },
      { beganAt: 0 },
    );
    const position = new Map([[WANTED, 5]]);
    logs.check('room', 0, position, now);
    for (const { core } of nodes.slice(1)) logs.onInventory(core.id, slots, [{ slot: 0, logId, heldUpTo }]);
    t.is(logs.check('room', 0, position, now + 4_000).search, expected);
  });
}
