import test from 'ava';
import { ClusterClock } from '../../lib/core/clock.js';
import { PeerNetwork } from '../../lib/core/peer-network.js';
import type { NodeId } from '../../lib/wire/ids.js';

const [A, B] = ['a' as NodeId, 'b' as NodeId];

function networkOf(mayReturn: (peer: NodeId) => boolean): PeerNetwork {
  return new PeerNetwork(new ClusterClock(() => 0), {
    onReachableAgain: () => {},
    urlOf: (peer) => `http://${peer}`,
    mayReturn,
    viewDigest: () => '',
    iteration: () => '',
    load: () => ({ type: 'load', connections: 0, report: null }),
    sendFrame: () => undefined,
    requestFlush: () => undefined,
  });
}

test('an old member counts without any link, until it has left or is forgotten', (t) => {
  const members = new Set([A, B]);
  const network = networkOf((peer) => members.has(peer));
  network.onMemberRelease(A, '1.0.0-rc.1');
  t.true(network.hasOldPeer);
  members.delete(A);
  t.false(network.hasOldPeer);
  network.onMemberRelease(B, '1.0.0-rc.1');
  network.forget(B);
  t.false(network.hasOldPeer);
});

test('a member counts as old for as long as its latest link was of the older version', (t) => {
  const network = networkOf(() => true);
  network.onLinkUp(A, 2, 0);
  t.false(network.hasOldPeer, 'a member that is about to link refuses no publish');
  network.onLinkUp(B, 1, 0);
  network.onLinkDown(B, 'idle');
  t.true(network.hasOldPeer, 'an idle link that is closed changes nothing');
  network.onLinkUp(B, 2, 0);
  t.false(network.hasOldPeer);
});
