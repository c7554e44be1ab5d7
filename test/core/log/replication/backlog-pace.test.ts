/** When a joining peer gets the next step of its backlog. */
import test from 'ava';
import { Peer } from '../../../../lib/core/log/replication/peer.js';
import type { SlotState } from '../../../../lib/core/log/storage/slot.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

/** A peer with a backlog, whose fastest confirmation took `roundTripMs`. */
function peerAt(roundTripMs: number): Peer {
  const peer = new Peer('peer' as NodeId);
  peer.connect(1);
  peer.queueBacklog({} as SlotState);
  sendStep(peer, 1, 0);
  peer.takeConfirmed(1, roundTripMs);
  return peer;
}

function sendStep(peer: Peer, number: number, sentAt: number): void {
  peer.onSent({ number, bytes: 1_000, backlogBytes: 1_000, sentAt, slackMs: 0, lastEntries: [], delegated: [] });
  peer.pauseBacklog(sentAt + 6);
}

test('the later a step is confirmed, the longer the next one waits, up to a limit', (t) => {
  const nextAfter = (tookMs: number) => {
    const peer = peerAt(1);
    sendStep(peer, 2, 100);
    t.is(peer.backlogAt, Number.POSITIVE_INFINITY);
    peer.takeConfirmed(2, 100 + tookMs);
    return peer.backlogAt - 100;
  };
  t.deepEqual([1, 3, 50].map(nextAfter), [6, 3 + 16, 50 + 25]);
});

test('a member gets its backlog at full speed, because copies are missing or a drain has a deadline', (t) => {
  const peer = peerAt(1);
  peer.setLive(true);
  sendStep(peer, 2, 100);
  t.is(peer.backlogAt, 106);
  peer.takeConfirmed(2, 150);
  t.is(peer.backlogAt, 106);
});

test('a long link is filled with steps, and no more', (t) => {
  const peer = peerAt(30);
  let steps = 0;
  for (let now = 100; now < 1_000; now = peer.backlogAt) sendStep(peer, 2 + steps++, now);
  t.is(steps, 6);
});
