/** Feeds whose channel gets another owner, or whose link to the owner breaks. */
import test from 'ava';
import type { Feeds } from '../../../../lib/core/delivery/feed/feeds.js';
import { FEED_TIMES } from '../../../../lib/core/delivery/feed/times.js';
import type { Entry } from '../../../../lib/wire/entry/entry.js';
import { parsePosition } from '../../../../lib/wire/position/position.js';

import { A, B, entry, FeedHarness, ME, OWNER, PEER, startStream, TestReader, takePerTurn } from './harness.js';

test('when the owner changes, live readers continue from their position', (t) => {
  const harness = new FeedHarness();
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  harness.commit(entry(A, 1));
  harness.owner = OWNER;
  harness.feeds.onTable();
  harness.feeds.recheck(0);
  t.is(harness.lastSent('interest').after, '1~AAAAAAAA.1');
  harness.stored.push(entry(B, 1, '~AAAAAAAA.1'));
  harness.owner = ME;
  harness.feeds.onTable();
  harness.feeds.recheck(0);
  t.deepEqual(reader.got.slice(1), ['A1 at 1~AAAAAAAA.1', 'B1 at 1~BBBBBBBB.1~AAAAAAAA.1']);
});

test('many feeds look for their new owner in slices', (t) => {
  const harness = new FeedHarness();
  for (let i = 0; i < 5_000; i++) harness.feeds.attach(new TestReader(`c${i}`, 'now'));
  harness.owner = OWNER;
  harness.feeds.onTable();
  harness.feeds.recheck(0);
  const perTurn = takePerTurn(harness, () => harness.sent.splice(0).length);
  t.is(
    perTurn.reduce((sum, count) => sum + count),
    5_000,
  );
  t.true(Math.max(...perTurn) <= 250, String(perTurn));
});

test('a reader misses nothing if its channel moves away and back before its feed was opened again', (t) => {
  const harness = new FeedHarness();
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  harness.owner = OWNER;
  harness.feeds.onTable();
  harness.stored.push(entry(B, 1));
  harness.owner = ME;
  harness.feeds.onTable();
  harness.commit(entry(B, 2));
  harness.feeds.recheck(0);
  t.deepEqual(reader.got.slice(1), ['B1 at 1~BBBBBBBB.1', 'B2 at 1~BBBBBBBB.2']);
});

/**
 * A feed with two readers: `first` has A1 to A3 from an owner that died, `second` has only A1 and asks the new owner for more.
 * `OWNER` plays both owners. With `answerNoMore`, the new one answers that A1 is the last.
 */
function feedWithTwoReaders(): {
  harness: FeedHarness;
  first: TestReader;
  second: TestReader;
  answerNoMore: (now: number) => void;
} {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const first = new TestReader('c', parsePosition('1~AAAAAAAA.3'));
  const second = new TestReader('c', parsePosition('1~AAAAAAAA.1'));
  harness.feeds.attach(first);
  startStream(harness, '1~', 0);
  answerRead(harness, '1~AAAAAAAA.3', [], 0);
  harness.feeds.onMessage(OWNER, { type: 'feed-position', channel: 'c', streamId: 1, position: '1~AAAAAAAA.3' });
  harness.feeds.onPeerReset(OWNER);
  harness.feeds.recheck(0);
  startStream(harness, '1~AAAAAAAA.3', 0);
  harness.feeds.attach(second);
  return { harness, first, second, answerNoMore: (now) => answerRead(harness, '1~AAAAAAAA.1', [], now) };
}

function answerRead(harness: FeedHarness, position: string, entries: Entry[], now: number): void {
  harness.slices.setTime(now);
  const { req } = harness.lastSent('read');
  const answer = { owner: true, gap: null, entries, position, complete: true, isSearching: false };
  harness.requests.onAnswer(OWNER, { type: 'read-answer', req, channel: 'c', ...answer });
}

test('a reader goes live only once it has the entries that other readers got from an owner that died', (t) => {
  const { harness, first, second, answerNoMore } = feedWithTwoReaders();
  // the new owner has not committed A2 and A3 yet, and will not stream them, because this feed already has them
  answerNoMore(0);
  t.is(second.state, 'catching');
  harness.tick(FEED_TIMES.retryMs);
  answerRead(harness, '1~AAAAAAAA.3', [entry(A, 2), entry(A, 3)], 30);
  t.is(second.state, 'live');
  t.deepEqual(second.got.slice(1), ['A2 at 1~AAAAAAAA.2', 'A3 at 1~AAAAAAAA.3']);
  t.is(first.state, 'live');
});

test('a reader does not wait forever for entries the new owner lacks: the stream restarts at its position', (t) => {
  const { harness, first, second, answerNoMore } = feedWithTwoReaders();
  for (let now = 0; now < FEED_TIMES.ownerBehindMs; now += FEED_TIMES.retryMs) {
    answerNoMore(now);
    harness.tick(now);
  }
  const oldStreamId = harness.lastSent('interest').streamId;
  answerNoMore(FEED_TIMES.ownerBehindMs);
  t.is(second.state, 'live');
  const { streamId, after } = harness.lastSent('interest');
  t.not(streamId, oldStreamId);
  t.is(after, '1~AAAAAAAA.1');
  startStream(harness, after, 2_010);
  const entries = [entry(A, 2), entry(A, 3), entry(A, 4)];
  harness.feeds.onMessage(OWNER, { type: 'feed-entries', channel: 'c', streamId, at: 0, entries });
  t.deepEqual(
    second.got.slice(1),
    ['A2 at 1~AAAAAAAA.2', 'A3 at 1~AAAAAAAA.3', 'A4 at 1~AAAAAAAA.4'],
    'nothing is missing',
  );
  t.deepEqual(
    first.got.filter((line) => line.startsWith('A')),
    ['A4 at 1~AAAAAAAA.4'],
    'nothing comes twice',
  );
});

test('a reader that has all of a log whose end is lost goes live, and the stream does not start again', (t) => {
  const { harness, second } = feedWithTwoReaders();
  const { streamId } = harness.lastSent('interest');
  answerRead(harness, '1~AAAAAAAA-.5', [], 0);
  t.is(second.state, 'live');
  t.is(harness.lastSent('interest').streamId, streamId);
});

/** A node with many channels that a peer reads, and one that a client reads, loses them all. */
function loseManyChannels() {
  const harness = new FeedHarness();
  for (let i = 0; i < 5_000; i++)
    harness.peers.onInterest(PEER, { type: 'interest', channel: `c${i}`, streamId: i, after: 'now' }, 0);
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  harness.sent.length = 0;
  harness.owner = OWNER;
  harness.feeds.onTable();
  harness.tick(0);
  return { harness, reader };
}

test('the streams of many lost channels are ended in slices, each once', (t) => {
  const { harness } = loseManyChannels();
  const takeEnded = () => harness.sent.splice(0).filter(({ message }) => message.type === 'feed-end').length;
  const perTurn = takePerTurn(harness, takeEnded);
  t.deepEqual([perTurn.reduce((sum, count) => sum + count), harness.feeds.size], [5_000, 1]);
  t.true(Math.max(...perTurn) <= 500, `${Math.max(...perTurn)} in one turn`);
});

test('a feed that gets a new reader or a message does not wait for its turn to find the new owner', (t) => {
  const uses = [(feeds: Feeds) => feeds.attach(new TestReader('c', 'now')), (feeds: Feeds) => feeds.onReceived('c')];
  for (const use of uses) {
    const { harness } = loseManyChannels();
    use(harness.feeds);
    t.is(harness.lastSent('interest').channel, 'c');
  }
});

test('a reader misses nothing if its channel comes back before its feed has had its turn', (t) => {
  const { harness, reader } = loseManyChannels();
  harness.stored.push(entry(B, 1));
  harness.owner = ME;
  harness.feeds.onTable();
  harness.commit(entry(B, 2));
  harness.feeds.recheck(0);
  takePerTurn(harness, () => 0);
  t.deepEqual(reader.got.slice(1), ['B1 at 1~BBBBBBBB.1', 'B2 at 1~BBBBBBBB.2']);
});

/** Opens 5,000 streams from the owner, and last that of the channel `c`, which starts after entry 7. */
function readManyChannels(): { harness: FeedHarness; reader: TestReader; streamId: number } {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  for (let i = 0; i < 5_000; i++) harness.feeds.attach(new TestReader(`c${i}`, 'now'));
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  startStream(harness, '1~AAAAAAAA.7', 0);
  return { harness, reader, streamId: harness.lastSent('interest').streamId };
}

test('the streams of a broken link are found in slices, and each is requested again once', (t) => {
  const { harness } = readManyChannels();
  harness.sent.length = 0;
  harness.feeds.onPeerReset(OWNER);
  // a link that opens counts as a reset too
  harness.feeds.onPeerReset(OWNER);
  harness.tick(0);
  t.true(harness.slices.hasWork && harness.sent.length < 250);
  for (let turn = 0; turn < 100; turn++) {
    harness.feeds.recheck(0);
    harness.slices.run(0);
  }
  t.deepEqual(new Set(harness.sent.map(({ message }) => message.type)), new Set(['interest']));
  t.is(harness.sent.length, 5_001);
});

test('a feed whose link has broken takes nothing more from its stream, even before it has had its turn', (t) => {
  const { harness, reader, streamId } = readManyChannels();
  harness.feeds.onPeerReset(OWNER);
  harness.feeds.onMessage(OWNER, { type: 'feed-position', channel: 'c', streamId, position: '1~AAAAAAAA.9' });
  harness.feeds.onReceived('c');
  t.deepEqual(reader.got, ['started 1~AAAAAAAA.7 recovered']);
  t.like(harness.lastSent('interest'), { channel: 'c', after: '1~AAAAAAAA.7', streamId: streamId + 1 });
});

for (const [when, reason, time, isFree] of [
  ['after a gap that may hide a clearing', 'reset', 0, true],
  ['after a gap for size', 'size', 0, false],
  ['in a message that is a minute newer', 'size', 60_000, false],
  ['in a message that is two minutes newer, however late the first came', 'size', 120_000, true],
] as const) {
  test(`an id that a former owner has sent is ${isFree ? 'free' : 'a duplicate'} ${when}`, (t) => {
    const harness = new FeedHarness();
    const reader = new TestReader('c', 'now');
    harness.owner = PEER;
    harness.feeds.attach(reader);
    const stream = () => ({ channel: 'c', streamId: harness.lastSent('interest').streamId });
    harness.feeds.onMessage(PEER, { type: 'feed-start', ...stream(), position: '1~', recovered: true });
    harness.feeds.onMessage(PEER, { type: 'feed-entries', ...stream(), at: 0, entries: [entry(A, 1)] });
    harness.owner = OWNER;
    harness.feeds.onTable();
    harness.tick(0);
    startStream(harness, '1~AAAAAAAA.1', 0);
    harness.feeds.onMessage(OWNER, { type: 'feed-gap', ...stream(), reason, position: '1~BBBBBBBB.2' });
    const again = { ...entry(A, 1), logId: B, s: 3, time };
    harness.feeds.onMessage(OWNER, { type: 'feed-entries', ...stream(), at: 0, entries: [again] });
    t.is(reader.got.at(-1), `${isFree ? 'A1 at' : 'moved'} 1~BBBBBBBB.3`);
  });
}

test('a feed takes nothing more from a former owner, even before it has had its turn', (t) => {
  const { harness, reader, streamId } = readManyChannels();
  harness.owner = PEER;
  harness.feeds.onTable();
  harness.feeds.onMessage(OWNER, { type: 'feed-entries', channel: 'c', streamId, at: 0, entries: [entry(A, 8)] });
  harness.feeds.onReceived('c');
  t.deepEqual(reader.got, ['started 1~AAAAAAAA.7 recovered']);
  t.like(harness.sent.slice(-2), [
    { to: OWNER, message: { type: 'interest-drop', streamId } },
    { to: PEER, message: { type: 'interest', after: '1~AAAAAAAA.7' } },
  ]);
});

test('a peer misses nothing if its channel comes back before its stream was ended', (t) => {
  const { harness } = loseManyChannels();
  harness.owner = ME;
  harness.feeds.onTable();
  harness.stored.push(entry(B, 1));
  harness.tick(0);
  takePerTurn(harness, () => 0);
  // so many streams do not fit into the window at once
  for (let receipts = 0; receipts < 10; receipts++) harness.timers.run();
  harness.peers.flush();
  const [first, last] = ['c0', 'c4999'].map((name) =>
    harness.sent.flatMap(({ message: m }) => ('channel' in m && m.channel === name ? [m.type] : [])),
  );
  t.deepEqual([first, last], [['feed-end'], ['feed-entries']]);
});

test('a reader gets each message once if a former owner answers its read after this node has taken over', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const reader = new TestReader('c', parsePosition('1~AAAAAAAA.1'));
  harness.feeds.attach(reader);
  startStream(harness, '1~AAAAAAAA.2', 0);
  harness.stored.push(entry(A, 2), entry(A, 3));
  harness.owner = ME;
  harness.feeds.onTable();
  harness.feeds.recheck(0);
  answerRead(harness, '1~AAAAAAAA.2', [entry(A, 2)], 10);
  harness.commit(entry(A, 4));
  t.deepEqual(reader.got.slice(1), ['A2 at 1~AAAAAAAA.2', 'A3 at 1~AAAAAAAA.3', 'A4 at 1~AAAAAAAA.4']);
});
