/** The streams of an owner to the feeds on other nodes, and their TTL. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { INTEREST_TIMES } from '../../../../lib/core/delivery/feed/peer-readers.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';

import { A, B, entry, FeedHarness, MESSAGE, OWNER, PEER, TestReader, takePerTurn } from './harness.js';

test('many streams are renewed in slices', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  for (let i = 0; i < 10_000; i++) {
    harness.feeds.attach(new TestReader(`c${i}`, 'now'));
    const { channel, streamId } = harness.lastSent('interest');
    harness.feeds.onMessage(OWNER, { type: 'feed-start', channel, streamId, position: '1~', recovered: true });
  }
  const renewed = () =>
    harness.sent.splice(0).flatMap(({ message: m }) => (m.type === 'interest-renew' ? m.items : []));
  harness.timers.run();
  const perTurn = [renewed()];
  for (let turn = 0; harness.slices.hasWork && turn < 1_000; turn++) {
    harness.slices.run(0);
    perTurn.push(renewed());
  }
  t.is(new Set(perTurn.flat().map(({ channel }) => channel)).size, 10_000);
  t.true(perTurn.every(({ length }) => length <= 2_000));
});

test('a node refuses to stream a channel that it does not own', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  harness.peers.onInterest(PEER, { type: 'interest', channel: 'c', streamId: 3, after: 'now' }, 0);
  t.deepEqual(harness.sent, [{ to: PEER, message: { type: 'feed-end', channel: 'c', streamId: 3 } }]);
});

test('all entries that a peer gets in one turn are sent in one message', (t) => {
  const harness = new FeedHarness();
  harness.peers.onInterest(PEER, { type: 'interest', channel: 'c', streamId: 3, after: 'now' }, 0);
  harness.commit(entry(A, 1));
  harness.commit(entry(A, 2));
  harness.peers.flush();
  t.is(harness.lastSent('feed-entries').entries.length, 2);
  t.is(harness.sent.length, 2, 'feed-start and feed-entries');
});

test('a peer that catches up learns the position after duplicates, which it does not get', (t) => {
  const harness = new FeedHarness();
  const duplicate = entry(B, 1);
  harness.stored.push(entry(A, 1), duplicate, entry(A, 2, '~BBBBBBBB.1'));
  harness.duplicates.add(duplicate);
  harness.peers.onInterest(PEER, { type: 'interest', channel: 'c', streamId: 1, after: '1~AAAAAAAA.1' }, 0);
  t.deepEqual(
    harness.sent.map(({ message }) => message.type),
    ['feed-start', 'feed-entries', 'feed-position'],
  );
  t.is(harness.lastSent('feed-position').position, '1~AAAAAAAA.2~BBBBBBBB.1');
});

test('the stream to a peer ends when the peer does not renew it', (t) => {
  const harness = new FeedHarness();
  harness.peers.onInterest(PEER, { type: 'interest', channel: 'c', streamId: 3, after: 'now' }, 0);
  harness.slices.setTime(INTEREST_TIMES.ttlMs - INTEREST_TIMES.renewMs);
  harness.timers.run();
  t.is(harness.feeds.size, 1);
  harness.slices.setTime(INTEREST_TIMES.ttlMs + INTEREST_TIMES.renewMs);
  harness.timers.run();
  t.is(harness.feeds.size, 0);
});

test('many entries at once go to a peer in messages that fit a frame', (t) => {
  const harness = new FeedHarness();
  harness.peers.onInterest(PEER, { type: 'interest', channel: 'c', streamId: 1, after: 'now' }, 0);
  const data = 'x'.repeat(LIMITS.dataBytesMax);
  const entries = Array.from({ length: 100 }, (_, i) => ({
    ...newEntry({ ...MESSAGE, explicitId: `${i}`, data }),
    logId: A,
    s: i + 1,
  }));
  harness.commit(...entries);
  harness.peers.flush();
  const sent = harness.sent.flatMap(({ message }) => (message.type === 'feed-entries' ? [message] : []));
  t.is(sent.flatMap((m) => m.entries).length, 100);
  for (const m of sent) t.true(m.entries.length * data.length <= LIMITS.catchUpReadBytes + data.length);
  // `at` is the number of entries sent before
  t.deepEqual(
    sent.map((m) => m.at),
    sent.map((_, i) => sent.slice(0, i).reduce((sum, m) => sum + m.entries.length, 0)),
  );
});

test('the streams to a peer whose link has broken end in slices, and send nothing over its next link', (t) => {
  const harness = new FeedHarness();
  const ask = (channel: string) =>
    harness.peers.onInterest(PEER, { type: 'interest', channel, streamId: 1, after: 'now' }, 0);
  for (let i = 0; i < 5_000; i++) ask(`c${i}`);
  ask('c');
  harness.peers.onPeerReset(PEER);
  ask('c');
  harness.commit(entry(A, 1));
  harness.peers.flush();
  const left = takePerTurn(harness, () => harness.feeds.size);
  t.true(
    left.every((count, i) => (left[i - 1] ?? 5_001) - count <= 1_000),
    String(left),
  );
  t.is(harness.sent.filter(({ message }) => message.type === 'feed-entries').length, 1);
  t.deepEqual([harness.feeds.size, harness.peers.peersOf('c')], [1, [PEER]]);
});
