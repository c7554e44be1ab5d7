/** The acks of a peer under load wait behind its messages. */
import test from 'ava';
import { TestIdentity, TestMembership } from './harness.js';

/** The state of a peer that answers no ping for `totalMs`, and sends large frames for the first `busyMs`. */
function stateAfter(busyMs: number, totalMs: number): string | undefined {
  const [node, peer] = [new TestMembership(), new TestIdentity()];
  node.receive(peer, [peer.record()]);
  for (; node.now < totalMs; node.advance(100)) if (node.now < busyMs) node.membership.onBulkData(peer.id, node.now);
  return node.stateOf(peer);
}

test('a peer whose data arrives is not suspected for a late ack, unless the data stops or the ack never comes', (t) => {
  t.is(stateAfter(0, 1_000), 'suspect');
  t.is(stateAfter(2_500, 2_500), 'alive');
  t.is(stateAfter(1_000, 2_500), 'suspect');
  t.is(stateAfter(4_000, 4_000), 'suspect');
});
