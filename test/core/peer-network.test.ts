import test from 'ava';
import { ClusterClock } from '../../lib/core/clock.js';
import { PeerNetwork } from '../../lib/core/peer-network.js';
import type { NodeId } from '../../lib/wire/ids.js';

const [A, B] = ['a' as NodeId, 'b' as NodeId];

test('all members speak a version once the latest link with each of them has', (t) => {
  const network = new PeerNetwork(new ClusterClock(() => 0), {
    urlOf: (peer) => `http://${peer}`,
    livePeers: () => [A, B],
    viewDigest: () => '',
    iteration: () => '',
    load: () => ({ type: 'load', connections: 0, report: null }),
    sendFrame: () => undefined,
    requestFlush: () => undefined,
  });
  network.onLinkUp(A, 2, 0);
  t.false(network.allSpeak(2), 'b has had no link');
  network.onLinkUp(B, 1, 0);
  t.false(network.allSpeak(2));
  network.onLinkUp(B, 2, 0);
  network.onLinkDown(B, false);
  t.true(network.allSpeak(2), 'an idle link that is closed changes nothing');
  network.onLinkUp(A, 1, 0);
  t.false(network.allSpeak(2), 'a has gone back to the older release');
});
