/** When a node confirms a push that may wait, and when the sender counts a confirmation as late. */
import test from 'ava';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import { Peer } from '../../../../lib/core/log/replication/peer.js';
import type { LogId, NodeId } from '../../../../lib/wire/ids.js';
import { TestCluster } from '../../cluster.js';
import { publishMany } from '../work-meter.js';

function linkedPeer(): Peer {
  const peer = new Peer('peer' as NodeId);
  peer.connect(1);
  return peer;
}

function push(peer: Peer, number: number, sentAt: number, slackMs: number): void {
  peer.onSent({ number, bytes: 100, backlogBytes: 0, sentAt, slackMs, lastEntries: [], delegated: [] });
}

test('one confirmation covers all pushes, and is due when the most urgent of them is', (t) => {
  const peer = linkedPeer();
  const dueTimes = [100, 110, 20, 130].map((dueAt, i) => {
    peer.queueConfirmation(1 + i, dueAt);
    return peer.sendAt;
  });
  t.deepEqual(dueTimes, [100, 100, 20, 20]);
  t.deepEqual(peer.takeMessages(), [{ type: 'confirm', batch: 4, refused: [] }]);
  t.is(peer.sendAt, Number.POSITIVE_INFINITY);
});

test('a refusal does not wait, because the sender has to send the entries again', (t) => {
  const peer = linkedPeer();
  peer.queueRefusal({ slot: 1, logId: 'AbCdEf01' as LogId, heldUpTo: 0 });
  peer.queueConfirmation(1, 100);
  t.is(peer.sendAt, 0);
});

test('a peer is late only after the time that a push allowed it', (t) => {
  const peer = linkedPeer();
  const lastPromptAt = () => Array.from({ length: 500 }, (_, now) => peer.isPrompt(now, 20)).lastIndexOf(true);
  push(peer, 1, 0, 100);
  t.is(lastPromptAt(), 120);
  push(peer, 2, 10, 0);
  push(peer, 3, 15, 100);
  t.is(lastPromptAt(), 30);
  peer.takeConfirmed(1, 16);
  t.is(lastPromptAt(), 30);
  peer.takeConfirmed(2, 17);
  t.is(lastPromptAt(), 135);
  peer.takeConfirmed(3, 18);
  t.is(lastPromptAt(), 499);
});

test('a copy keeps to the limits of a channel while its confirmation waits', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { channels: { history: { ...CHANNELS_DEFAULTS.history, messages: 10 } } });
  const lengths = () => cluster.nodes.map(({ core }) => core.channels.store.channel('room')?.length ?? 0);
  publishMany(cluster, 10, () => 'room');
  for (let from = 10; from < 100; from += 5) {
    publishMany(cluster, 5, () => 'room', { from });
    cluster.run(CHANNELS_DEFAULTS.deferMs + 10);
    t.deepEqual(lengths(), [10, 10, 10]);
  }
});
