/** A turn finds every peer that has to be sent something, although it does not ask them all. */
import test from 'ava';
import * as fc from 'fast-check';
import { LIMITS } from '../../../../lib/base/limits.js';
import { Peer } from '../../../../lib/core/log/replication/peer.js';
import { SendTimes } from '../../../../lib/core/log/replication/send-times.js';
import type { ReplicaProgress, SlotLog } from '../../../../lib/core/log/storage/log.js';
import type { SlotState } from '../../../../lib/core/log/storage/slot.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

const CHANGES: readonly ((peer: Peer, now: number, n: number) => unknown)[] = [
  (peer) => peer.connect(1),
  (peer) => peer.disconnect(),
  (peer, _now, n) => peer.setLive(n % 2 === 0),
  (peer, now, n) => peer.queueLog({} as ReplicaProgress, now + n),
  (peer) => peer.queueBacklog({} as SlotState),
  (peer, now, n) => peer.queueConfirmation(1, now + n),
  (peer) => peer.queueOffer({} as SlotLog),
  (peer) => peer.queueMessage({ type: 'offer', held: [] }),
  (peer, now, n) => peer.takeConfirmed(now - n, now),
];

/** Like `Sender`, with a push that may fill the window. */
function send(peer: Peer, now: number, n: number): void {
  const bytes = n % 2 === 0 ? 100 : LIMITS.pushWindowBytes;
  peer.takeMessages();
  if (peer.windowBytes <= 0) return;
  peer.takeQueuedLogs();
  peer.pauseBacklog(now + 1 + n);
  peer.onSent({ number: now, bytes, backlogBytes: n % 3, sentAt: now, slackMs: 0, lastEntries: [], delegated: [] });
}

test('no peer is taken later than its time, or twice, whatever changes', async (t) => {
  const step = fc.tuple(fc.nat(2), fc.nat(CHANGES.length - 1), fc.nat(9));
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    const times = new SendTimes<Peer>();
    const peers = ['a', 'b', 'c'].map((id) => new Peer(id as NodeId, times));
    for (const peer of peers) peer.connect(1);
    return steps.every(([index, change, n], now) => {
      CHANGES[change]!(peers[index]!, now, n);
      if (peers.some(({ sendAt }) => sendAt < times.earliest)) return false;
      const due = times.takeDue(now);
      if (new Set(due).size < due.length || peers.some((peer) => peer.sendAt <= now && !due.includes(peer)))
        return false;
      for (const peer of due) {
        if (peer.sendAt <= now) send(peer, now, n);
        peer.schedule();
      }
      return true;
    });
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 1, numRuns: 500 }));
});
