/** Which changes of members are marked in the console's charts. */
import test from 'ava';
import type { MemberState } from '../../../../lib/core/cluster/membership/types.js';
import { Stats } from '../../../../lib/node/process/stats.js';
import { Trend } from '../../../../lib/node/services/inspection/trend.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

function marksOf(...states: MemberState[]): string[] {
  const trend = new Trend(new Stats(), () => {
    throw new Error('marks need no core');
  });
  for (const [i, to] of states.entries())
    trend.onEvent({ type: 'member', id: 'peer' as NodeId, url: '', from: states[i - 1], to, because: 'record' });
  return trend.marks.map(({ change }) => change);
}

test('a drain is marked once, even if gossip brings only its end', (t) => {
  t.deepEqual(marksOf('joining', 'alive', 'draining', 'left'), ['joined', 'draining']);
  t.deepEqual(marksOf('joining', 'alive', 'left'), ['joined', 'draining']);
});

test('an aborted join and a failed member that is declared gone are not marked as drains', (t) => {
  t.deepEqual(marksOf('joining', 'left'), []);
  t.deepEqual(marksOf('alive', 'suspect', 'failed', 'left'), ['failed']);
});
