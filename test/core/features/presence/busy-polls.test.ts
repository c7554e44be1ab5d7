/** Readers of a channel so busy that each of their long-polls finds missed messages. */

import test from 'ava';
import type { ErrorBody } from '../../../../lib/base/errors.js';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { StreamPositions } from '../../../../lib/core/clients/session/stream-positions.js';
import { ALL_GRANTS } from '../../../../lib/core/delivery/grants.js';
import { LongPoll } from '../../../../lib/core/long-poll.js';
import { TestCluster, type TestNode } from '../../cluster.js';

const GAP_MS = 100;
const POLLS = (3 * TIMEOUTS.goneMs) / GAP_MS;

/** Runs one poll that has a message to find. Returns how many it has found. @throws if it fails or waits */
function poll(cluster: TestCluster, node: TestNode, user: string, positions: StreamPositions): number {
  const after = positions.isComplete ? positions.toString() : 'start';
  const request = { user, grants: ALL_GRANTS, firstConnectedAt: cluster.wallNow, positions, after };
  const outcomes: (ErrorBody | null)[] = [];
  const waits = (): never => {
    throw new Error('the poll waits');
  };
  const longPoll = new LongPoll(
    { ...request, hasMismatchedPosition: false, waitMs: 25_000 },
    {
      core: node.core,
      now: () => cluster.now,
      render: (entry) => entry,
      setTimer: (ms) => ms === TIMEOUTS.pollAbsenceMs || waits(),
      finishSoon: waits,
      onFinished: (error) => void outcomes.push(error),
    },
  );
  longPoll.start();
  for (let ms = 0; outcomes.length === 0 && ms < GAP_MS; ms++) cluster.run(1);
  longPoll.release(true);
  if (outcomes[0] !== null) throw new Error(`the poll has failed: ${JSON.stringify(outcomes)}`);
  return longPoll.messages.length;
}

for (const { user, comes, goes } of [
  { user: 'ann', comes: ['connect', 'join', 'occupied'], goes: ['disconnect', 'leave', 'vacated'] },
  { user: '', comes: ['occupied'], goes: ['vacated'] },
]) {
  test(`${user === '' ? 'an anonymous reader' : 'a user'} whose every poll finds a message stays present, whatever the connect rate`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(3, { sessionsPerSecond: 0.1 });
    const events: string[] = [];
    for (const { core } of cluster.nodes) core.observePresence(({ type }) => void events.push(type), cluster.now);
    cluster.run(2 * TIMEOUTS.goneMs);
    const home = cluster.nodes.find(({ core }) => core.homeOf(user === '' ? 'room' : `@${user}`).self)!;
    const positions = new StreamPositions(user === '' ? ['room'] : ['room', `@${user}`]);
    for (let i = 0; i < POLLS; i++) {
      cluster.publish(home, 'room', i);
      cluster.run(GAP_MS);
      t.is(poll(cluster, home, user, positions), 1);
    }
    t.deepEqual(events.splice(0).sort(), comes);
    cluster.run(2 * TIMEOUTS.goneMs);
    t.deepEqual(events.sort(), goes);
  });
}
