import test from 'ava';
import { ClusterClock } from '../../../lib/core/cluster/clock.js';
import { type NetworkParts, PeerNetwork } from '../../../lib/core/cluster/peer-network.js';
import { Timers } from '../../../lib/core/runtime/timers.js';
import type { NodeId } from '../../../lib/wire/ids.js';

const A = 'a' as NodeId;

function createNetwork(): PeerNetwork {
  const get = (peer: NodeId) => ({ state: 'alive', record: { url: `http://${peer}` } });
  const parts = { clock: new ClusterClock(() => 0), membership: { get }, core: { requestFlush: () => undefined } };
  return new PeerNetwork(
    { ...parts, slices: { now: 0 }, timers: new Timers({ now: 0 }) } as unknown as NetworkParts,
    2_250,
  );
}

test('what a peer sends just after a long silence may have waited in the link, but not what follows', (t) => {
  const network = createNetwork();
  const peer = 'peer' as NodeId;
  network.onLinkUp(peer, 0);
  const mayBeOldAt = (now: number): boolean => {
    network.onHeard(peer, now, Number.NEGATIVE_INFINITY);
    return network.mayHaveOldFrames(peer, now);
  };
  t.deepEqual([2_000, 4_000, 8_000, 8_100, 8_500].map(mayBeOldAt), [false, false, true, true, false]);
});

test('the first frames after a lapse of the lease may be old, however short the silence', (t) => {
  const network = createNetwork();
  network.onLinkUp(A, 0);
  const mayBeOldAt = (now: number): boolean => {
    network.onHeard(A, now, 1_900);
    return network.mayHaveOldFrames(A, now);
  };
  t.deepEqual([2_000, 2_100, 2_500].map(mayBeOldAt), [true, true, false]);
});
