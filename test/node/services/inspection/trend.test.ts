/** Which changes of members are marked in the console's charts. */
import { mock } from 'node:test';
import test from 'ava';
import type { MemberState } from '../../../../lib/core/cluster/membership/types.js';
import { Stats } from '../../../../lib/node/process/stats.js';
import { Trend } from '../../../../lib/node/services/inspection/trend.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

/** A number lets that many milliseconds pass. */
function marksOf(...steps: (MemberState | number)[]): string[] {
  let now = Date.now();
  mock.method(Date, 'now', () => now);
  const trend = new Trend(new Stats(), () => {
    throw new Error('marks need no core');
  });
  let from: MemberState | undefined;
  for (const to of steps) {
    if (typeof to === 'number') now += to;
    else {
      trend.onEvent({ type: 'member', id: 'peer' as NodeId, url: '', from, to, because: 'record' });
      from = to;
    }
  }
  const { marks } = trend;
  mock.restoreAll();
  return marks.map(({ change }) => change);
}

test('a drain is marked once, even if gossip brings only its end', (t) => {
  t.deepEqual(marksOf('joining', 'alive', 'draining', 'left'), ['joined', 'draining']);
  t.deepEqual(marksOf('joining', 'alive', 'left'), ['joined', 'draining']);
});

test('an aborted join and a failed member that is declared gone are not marked as drains', (t) => {
  t.deepEqual(marksOf('joining', 'left'), []);
  t.deepEqual(marksOf('alive', 'suspect', 'failed', 'left'), ['failed']);
});

test('a failure or a drain that began before the node heard of the member is not marked', (t) => {
  t.deepEqual(marksOf('alive', 'failed'), []);
  t.deepEqual(marksOf('draining', 'left'), []);
  t.deepEqual(marksOf('alive', 'failed', 'joining', 'alive', 'failed'), ['joined', 'failed']);
  t.deepEqual(marksOf('alive', 5_000, 'failed'), ['failed']);
});
