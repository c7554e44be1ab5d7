import test from 'ava';
import { ClusterClock } from '../../../lib/core/cluster/clock.js';
import { type NetworkParts, PeerNetwork } from '../../../lib/core/cluster/peer-network.js';
import type { NodeId } from '../../../lib/wire/ids.js';

const [A, B] = ['a' as NodeId, 'b' as NodeId];

function networkOf(mayReturn: (peer: NodeId) => boolean): PeerNetwork {
  const get = (peer: NodeId) => ({ state: mayReturn(peer) ? 'alive' : 'left', record: { url: `http://${peer}` } });
  const parts = { clock: new ClusterClock(() => 0), membership: { get }, core: { requestFlush: () => undefined } };
  return new PeerNetwork({ ...parts, slices: { now: 0 } } as unknown as NetworkParts, 2_250);
}

test('an old member counts without any link, until it has left or is forgotten', (t) => {
  const members = new Set([A, B]);
  const network = networkOf((peer) => members.has(peer));
  network.onTransition(A, undefined, 'alive', '1.0.0-rc.1');
  t.true(network.hasOldPeer);
  members.delete(A);
  t.false(network.hasOldPeer);
  network.onTransition(B, undefined, 'alive', '1.0.0-rc.1');
  network.onTransition(B, 'failed', 'forgotten', '1.0.0-rc.1');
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

test('what a peer sends just after a long silence may have waited in the link, but not what follows', (t) => {
  const network = networkOf(() => true);
  const peer = 'peer' as NodeId;
  network.onLinkUp(peer, 3, 0);
  const isSuspectAt = (now: number): boolean => {
    network.onHeard(peer, now, Number.NEGATIVE_INFINITY);
    return network.mayHaveOldFrames(peer, now);
  };
  t.deepEqual([2_000, 4_000, 8_000, 8_100, 8_500].map(isSuspectAt), [false, false, true, true, false]);
});

test('so may what it sends first after the lease of this node has lapsed, however short its silence', (t) => {
  const network = networkOf(() => true);
  network.onLinkUp(A, 3, 0);
  const isSuspectAt = (now: number): boolean => {
    network.onHeard(A, now, 1_900);
    return network.mayHaveOldFrames(A, now);
  };
  t.deepEqual([2_000, 2_100, 2_500].map(isSuspectAt), [true, true, false]);
});
