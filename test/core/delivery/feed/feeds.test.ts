/** The stream of a channel's new messages, from its owner to the readers on a node. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import { newLogName } from '../../../../lib/wire/position/log-name.js';
import { type Position, parsePosition, readUpTo } from '../../../../lib/wire/position/position.js';

import { A, B, entry, FeedHarness, MESSAGE, OWNER, startStream, TestReader, takePerTurn } from './harness.js';

const typing = newEntry({ ...MESSAGE, explicitId: 'typing', kind: 'ephemeral' });

test('a reader that starts now gets the messages committed afterwards', (t) => {
  const harness = new FeedHarness();
  harness.stored.push(entry(A, 1));
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  harness.commit(entry(A, 2));
  t.deepEqual(reader.got, ['started 1~AAAAAAAA.1 recovered', 'A2 at 1~AAAAAAAA.2']);
});

test('a reader that resumes gets the messages that it missed, then the new ones, each once', (t) => {
  const harness = new FeedHarness();
  harness.stored.push(entry(A, 1), entry(A, 2));
  const reader = new TestReader('c', parsePosition('1~AAAAAAAA.1'));
  harness.feeds.attach(reader);
  harness.commit(entry(A, 3));
  t.deepEqual(reader.got, ['started 1~AAAAAAAA.1 recovered', 'A2 at 1~AAAAAAAA.2', 'A3 at 1~AAAAAAAA.3']);
});

test('a reader gets a gap notice before the first message after the gap', (t) => {
  const harness = new FeedHarness();
  harness.stored.push(entry(A, 5));
  harness.gap = { reason: 'size', position: new Map([[A, 4]]) };
  const reader = new TestReader('c', parsePosition('1~AAAAAAAA.1'));
  harness.feeds.attach(reader);
  t.deepEqual(reader.got, ['started 1~AAAAAAAA.1 not recovered', 'gap size to 1~AAAAAAAA.4', 'A5 at 1~AAAAAAAA.5']);
});

test('a reader that is ahead of this node in a log skips entries it already has, but keeps its position', (t) => {
  const harness = new FeedHarness();
  harness.stored.push(entry(B, 1));
  const reader = new TestReader('c', parsePosition('1~AAAAAAAA.2~BBBBBBBB.1'));
  harness.feeds.attach(reader);
  harness.commit(entry(B, 2));
  harness.commit(entry(A, 1, '~BBBBBBBB.2'), entry(A, 2, '~BBBBBBBB.2'), entry(A, 3, '~BBBBBBBB.2'));
  t.deepEqual(reader.got.slice(1), ['B2 at 1~BBBBBBBB.2~AAAAAAAA.2', 'A3 at 1~AAAAAAAA.3~BBBBBBBB.2']);
  t.false(reader.isAhead);
});

test('a node that does not own the channel requests its stream from the owner, and passes it on', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  const { streamId, after } = harness.lastSent('interest');
  t.is(after, 'now');
  startStream(harness, '1~AAAAAAAA.7', 0);
  harness.feeds.onMessage(OWNER, { type: 'feed-entries', channel: 'c', streamId, at: 0, entries: [entry(A, 8)] });
  t.deepEqual(reader.got, ['started 1~AAAAAAAA.7 recovered', 'A8 at 1~AAAAAAAA.8']);
});

test('a new reader asks the owner for an entry that was delayed in the link, since it may be deleted by now', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const [old, late] = [new TestReader('c', 'now'), new TestReader('c', 'now', 1_000)];
  harness.feeds.attach(old);
  startStream(harness, '1~AAAAAAAA.7', 0);
  harness.feeds.attach(late);
  const { streamId } = harness.lastSent('interest');
  const entries = [{ ...entry(A, 8), time: 500 }];
  harness.feeds.onMessage(OWNER, { type: 'feed-entries', channel: 'c', streamId, at: 0, entries });
  harness.tick(2_000);
  t.deepEqual([old.got.length, late.got.length], [2, 1]);
  const { req, after } = harness.lastSent('read');
  t.is(after, '1~AAAAAAAA.7');
  const answer = { owner: true, gap: null, entries, position: '1~AAAAAAAA.8', complete: true, isSearching: false };
  harness.requests.onAnswer(OWNER, { type: 'read-answer', req, channel: 'c', ...answer });
  const more = [{ ...entry(A, 9), time: 600 }];
  harness.feeds.onMessage(OWNER, { type: 'feed-entries', channel: 'c', streamId, at: 1, entries: more });
  t.deepEqual([late.state, late.got.length], ['live', 3], 'it asks only once');
});

test('of many readers that wait for the stream, none starts after a message that comes before its turn', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const readers = Array.from({ length: 500 }, () => new TestReader('c', 'now'));
  for (const reader of readers) harness.feeds.attach(reader);
  const { streamId } = harness.lastSent('interest');
  startStream(harness, '1~AAAAAAAA.7', 3);
  harness.feeds.onMessage(OWNER, { type: 'feed-entries', channel: 'c', streamId, at: 0, entries: [entry(A, 8)] });
  takePerTurn(harness, () => 0);
  t.true(readers.filter(({ hasStarted }) => hasStarted).length <= 250);
  // the first of the others asks the owner, and the rest share the next read
  for (let reads = 0; reads < 2; reads++) {
    const { req, after } = harness.lastSent('read');
    t.is(after, '1~AAAAAAAA.7');
    const answer = { owner: true, gap: null, entries: [entry(A, 8)], position: '1~AAAAAAAA.8', complete: true };
    harness.requests.onAnswer(OWNER, { type: 'read-answer', req, channel: 'c', ...answer, isSearching: false });
  }
  t.true(readers.every(({ got, state }) => got.length === 2 && got[1] === 'A8 at 1~AAAAAAAA.8' && state === 'live'));
});

test('a feed that misses an entry requests the stream again from its position', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  const first = harness.lastSent('interest');
  startStream(harness, '1~AAAAAAAA.7', 0);
  // `at` 1: the owner sent one entry before this one, but it did not arrive
  harness.feeds.onMessage(OWNER, {
    type: 'feed-entries',
    channel: 'c',
    streamId: first.streamId,
    at: 1,
    entries: [entry(A, 9)],
  });
  harness.tick(1_000);
  const second = harness.lastSent('interest');
  t.not(second.streamId, first.streamId);
  t.is(second.after, '1~AAAAAAAA.7');
  harness.feeds.onMessage(OWNER, {
    type: 'feed-entries',
    channel: 'c',
    streamId: first.streamId,
    at: 0,
    entries: [entry(A, 8)],
  });
  t.is(reader.got.length, 1, 'an entry of the earlier stream is ignored');
});

test('readers get no gap if the owner skips an entry, for example a duplicate of a message in another log', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  const { streamId } = harness.lastSent('interest');
  startStream(harness, '1~AAAAAAAA.7', 0);
  harness.feeds.onMessage(OWNER, { type: 'feed-entries', channel: 'c', streamId, at: 0, entries: [entry(A, 9)] });
  t.is(reader.got.at(-1), 'A9 at 1~AAAAAAAA.9');
});

test('the position of a feed does not grow with each new log', (t) => {
  const harness = new FeedHarness();
  harness.feeds.attach(new TestReader('c', 'now'));
  const logs = Array.from({ length: 2 * LIMITS.positionLogsMax }, (_, i) => newLogName(i * 600_000, '-----'));
  for (const log of logs) harness.commit(entry(log, 1));
  const late = new TestReader('c', 'now');
  harness.feeds.attach(late);
  const cursor = parsePosition(late.got[0]!.split(' ')[1]!);
  t.true(cursor.size <= LIMITS.positionLogsMax);
  // logs that the position no longer names count as read
  t.true(logs.every((log) => readUpTo(cursor, log) >= 1));
});

test('an ephemeral message reaches live readers in order, and does not change their position', (t) => {
  const harness = new FeedHarness();
  const live = new TestReader('c', 'now');
  harness.feeds.attach(live);
  harness.feeds.onEphemeral(typing);
  harness.commit(entry(A, 1), entry(B, 1, '~AAAAAAAA.1'));
  harness.feeds.onEphemeral(typing);
  t.deepEqual(live.got, [
    'started 1~ recovered',
    'typing at 1~',
    'A1 at 1~AAAAAAAA.1',
    'B1 at 1~BBBBBBBB.1~AAAAAAAA.1',
    'typing at 1~AAAAAAAA.1~BBBBBBBB.1',
  ]);
});

test('a reader that is ahead of the others keeps its position when it gets an ephemeral message', (t) => {
  const harness = new FeedHarness();
  const ahead = new TestReader('c', parsePosition('1~AAAAAAAA.7'));
  harness.feeds.attach(ahead);
  harness.feeds.onEphemeral(typing);
  t.is(ahead.got.at(-1), 'typing at 1~AAAAAAAA.7');
});

test('a reader learns that a channel has ended once it has all messages, and otherwise first gets the rest', (t) => {
  const harness = new FeedHarness();
  harness.stored.push(entry(A, 1), { ...entry(A, 2), kind: 'end' });
  const startedFrom = (after: 'now' | Position) => {
    const reader = new TestReader('c', after);
    harness.feeds.attach(reader);
    return reader.got;
  };
  t.deepEqual(startedFrom('now'), ['started 1~AAAAAAAA.2 recovered, at the end']);
  t.deepEqual(startedFrom(parsePosition('1~AAAAAAAA.2')), ['started 1~AAAAAAAA.2 recovered, at the end']);
  t.deepEqual(startedFrom(parsePosition('1~AAAAAAAA.1')), ['started 1~AAAAAAAA.1 recovered', 'A2 at 1~AAAAAAAA.2']);
});

test('a channel stays ended if one of its messages is deleted, unless it is the `end` message', (t) => {
  const harness = new FeedHarness();
  harness.feeds.attach(new TestReader('c', 'now'));
  harness.commit(entry(A, 1), { ...entry(A, 2), kind: 'end' }, { ...entry(A, 3), kind: 'deletion', data: '"A1"' });
  const started = (): string => {
    const reader = new TestReader('c', 'now');
    harness.feeds.attach(reader);
    return reader.got[0]!;
  };
  t.regex(started(), /at the end$/);
  harness.commit({ ...entry(A, 4), kind: 'deletion', data: '"A2"' });
  t.notRegex(started(), /at the end/);
});

test('a feed learns from the owner that its channel has ended', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  const { streamId } = harness.lastSent('interest');
  const start = { type: 'feed-start', channel: 'c', streamId, position: '1~AAAAAAAA.7', recovered: true } as const;
  harness.feeds.onMessage(OWNER, { ...start, hasEnded: true });
  t.deepEqual(reader.got, ['started 1~AAAAAAAA.7 recovered, at the end']);
});
