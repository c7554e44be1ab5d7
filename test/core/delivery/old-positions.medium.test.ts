/** A client's position names the logs of earlier owners, even after the nodes have forgotten those logs. */
import test from 'ava';
import { formatPosition, parsePosition } from '../../../lib/wire/position/position.js';
import { mergePositions } from '../../../lib/wire/position/shorten.js';
import { KeyedCluster } from '../log/keyed-cluster.js';

/** Three owners write two messages each, and the first two logs are forgotten. `positions` has the one after each message. */
function afterThreeOwners() {
  const cluster = new KeyedCluster(4, { history: { messages: 2, bytes: 1_000_000, ageMs: 3_600_000 } });
  const channel = () => cluster.ownerOf('room').core.channels.store.channel('room')!;
  const positions: string[] = [];
  for (let i = 0; i < 6; i++) {
    if (i === 2 || i === 4) cluster.kill(cluster.ownerOf('room'));
    cluster.run(2_000);
    cluster.send(i);
    cluster.run(100);
    positions.push(formatPosition(channel().head()));
  }
  cluster.runUntil(() => channel().parts.length === 1, 200_000);
  const resume = (after: string) => {
    const { sink, session } = cluster.connect(cluster.live[0]!, '', { relay: true });
    session.onMessage({ type: 'subscribe', channel: 'room', after }, cluster.now);
    cluster.run(300);
    return { messages: sink.entries.length, gaps: sink.ofType('gap') };
  };
  return { positions, resume };
}

test('a reader that has read the forgotten logs to their ends resumes without a gap', (t) => {
  const { positions, resume } = afterThreeOwners();
  t.deepEqual(
    positions.slice(3).map(resume),
    [2, 1, 0].map((messages) => ({ messages, gaps: [] })),
  );
});

test('a reader that has missed a part or the whole of a forgotten log gets a gap, but only once', (t) => {
  const { positions, resume } = afterThreeOwners();
  for (const position of positions.slice(0, 3)) {
    const { gaps } = resume(position);
    t.like(gaps, [{ reason: 'age' }]);
    // after `age`, a client keeps the logs that the gap does not name
    const merged = mergePositions(parsePosition(position), parsePosition(gaps[0]!.position));
    t.deepEqual(resume(formatPosition(merged)), { messages: 2, gaps: [] });
  }
});
