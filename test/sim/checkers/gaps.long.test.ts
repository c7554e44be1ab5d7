/**
 * Tests of the checkers for gaps, and for messages that two owners have stored in two logs. `historyWithGap`: of ten messages,
 * entries 1 to 10 of a log, a reader gets the first, a gap up to the seventh, and the last three.
 */
import test from 'ava';
import { cleanHistory, type EventOf, historyWithGap, indexesOf, judge, kinds } from './example-history.js';
import type { HistoryEvent } from './history.js';

type Callback = EventOf<'callback'>;

test('a gap over messages that retention may have removed is justified', (t) => {
  const verdict = judge(historyWithGap(), { retention: { messages: 3 } });
  t.deepEqual(verdict.violations, []);
  t.is(verdict.counts.gapped, 6);
});

test('a gap is justified if a node reported the removal of its entries', (t) => {
  t.true(judge([{ t: 40, kind: 'evict', ch: 'c', lid: 'log-id-0', s: 7 }, ...historyWithGap()]).passed);
});

test('a gap over messages within the limits of retention is not justified', (t) => {
  t.deepEqual(kinds(judge(historyWithGap(), { retention: { messages: 30 } })), ['unjustified-gap']);
});

/** `historyWithGap`, and three messages in another log, published before message 1 (at 11 ms) and acknowledged at `ackedAt`. */
function withOtherLog(ackedAt: number): HistoryEvent[] {
  const published = [1, 2, 3].flatMap((n): HistoryEvent[] => [
    { t: 2 + n, kind: 'pub-invoke', p: 'far', n, ch: 'c', hash: `f${n}` },
    { t: ackedAt, kind: 'pub-ok', p: 'far', n, ch: 'c', copies: 2, at: `log-id-1.${n}` },
  ]);
  const received = [1, 2, 3].map((n): HistoryEvent => {
    return { t: 60 + n, kind: 'callback', client: 'r', ch: 'c', p: 'far', n, hash: `f${n}`, at: `log-id-1.${n}` };
  });
  return [...published, ...historyWithGap(), ...received];
}

test('messages that were in flight during a partition may be newer than those that the other side stored meanwhile', (t) => {
  // message 2 may have been removed if 90 % of 12 messages (`NEWER_SHARE_MIN`) may be newer: 8 in its log, 3 in the other
  const retention = { messages: 12 };
  t.true(judge(withOtherLog(40), { retention }).passed);
  t.deepEqual(kinds(judge(withOtherLog(6), { retention })), ['unjustified-gap']);
});

test('a reader must get a gap before the messages that follow it in the channel', (t) => {
  t.deepEqual(kinds(judge(historyWithGap(2), { retention: { messages: 3 } })), ['skipped']);
});

test('messages after the end of a gap are lost if the reader does not get them', (t) => {
  const events = historyWithGap().map((event) =>
    event.kind === 'gap' ? { ...event, position: '1~log-id-0.5' } : event,
  );
  const verdict = judge(events, { retention: { messages: 3 } });
  t.deepEqual(kinds(verdict), ['lost', 'skipped']);
  t.is(verdict.count('lost'), 2);
});

test('a gap that covers no missing message is allowed, but counted, if the run has retention', (t) => {
  const events = cleanHistory(3);
  const last = events[indexesOf(events, 'callback').at(-1)!] as Callback;
  events.push({ t: last.t, kind: 'gap', client: last.client, ch: last.ch, reason: 'age', position: `1~${last.at}` });
  const verdict = judge(events, { retention: { messages: 100_000 } });
  t.deepEqual(verdict.violations, []);
  t.is(verdict.counts.spuriousGaps, 1);
});

/** `historyWithGap`, but the gap covers entries 1 to 6 of a second log. No event here says which messages they are. */
function withGapInSecondLog(): HistoryEvent[] {
  return historyWithGap().map((e) => (e.kind === 'gap' ? { ...e, position: '1~log-id-1.6' } : e));
}

test('a gap over one of the entries of a message covers the message, if a node reported that entry', (t) => {
  const removed: HistoryEvent = { t: 45, kind: 'evict', ch: 'c', lid: 'log-id-1', s: 6 };
  const stored = [2, 3, 4, 5, 6, 7].map((n): HistoryEvent => {
    return { t: 40, kind: 'stored', ch: 'c', p: 'p', n, at: `log-id-1.${n - 1}` };
  });
  t.true(judge([removed, ...stored, ...withGapInSecondLog()]).passed);
  t.deepEqual(kinds(judge([removed, ...withGapInSecondLog()])), ['lost', 'skipped', 'unjustified-gap']);
});

test('an entry must not be stored as one message and delivered as another', (t) => {
  const events = cleanHistory(8);
  const { ch, p, n, at } = events[indexesOf(events, 'callback')[5]!] as Callback;
  t.deepEqual(kinds(judge([{ t: 1, kind: 'stored', ch, p, n: n + 1, at: at! }, ...events])), ['entry-clash']);
});

test('a gap without a position covers all earlier messages, but the reader may still get them later', (t) => {
  const events = cleanHistory(9);
  const index = indexesOf(events, 'callback')[200]!;
  const { t: time, client, ch } = events[index] as Callback;
  const gap: HistoryEvent = { t: time, kind: 'gap', client, ch, reason: 'size' };
  const withGap = [...events.slice(0, index), gap, ...events.slice(index)];
  // without limits, only an `evict` event justifies a gap over missing messages
  t.is(judge(withGap, { retention: {} }).counts.spuriousGaps, 1);
  t.true(judge(withGap, { retention: {} }).passed);
  const withoutMessage = withGap.filter((event) => event !== events[index]);
  t.true(kinds(judge(withoutMessage, { retention: {} })).includes('unjustified-gap'));
});

test('without the client library, a message may come again from a second log, but only over another connection', (t) => {
  const events = cleanHistory(5).map((event) =>
    event.kind === 'sub' ? { ...event, withoutLibrary: true as const } : event,
  );
  const first = events[indexesOf(events, 'callback')[3]!] as Callback;
  const { t: time, client, ch } = first;
  const again = { ...first, at: 'log-id-2.1' };
  t.deepEqual(kinds(judge([...events, again])), ['repeated-in-place']);
  const verdict = judge([
    ...events,
    // a new connection
    { t: time, kind: 'sub', client, ch, after: 'position', withoutLibrary: true },
    again,
  ]);
  t.true(verdict.passed);
  t.is(verdict.counts.repeatsWithoutLibrary, 1);
});

test('a client without the library must not get the same entry twice', (t) => {
  const events = cleanHistory(5).map((event) =>
    event.kind === 'sub' ? { ...event, withoutLibrary: true as const } : event,
  );
  events.push(events[indexesOf(events, 'callback')[3]!]!);
  t.deepEqual(kinds(judge(events)), ['repeated']);
});

/** `historyWithGap`, and then message 5, which the gap covered, from its entry in one of two logs. */
function withLateMessage(reader: 'with library' | 'without library', from: 'first log' | 'second log'): HistoryEvent[] {
  const events = historyWithGap().map((event) =>
    event.kind === 'sub' && reader === 'without library' ? { ...event, withoutLibrary: true as const } : event,
  );
  const isSecond = from === 'second log';
  const stored: HistoryEvent = { t: 40, kind: 'stored', ch: 'c', p: 'p', n: 5, at: 'log-id-1.1' };
  const at = isSecond ? 'log-id-1.1' : 'log-id-0.5';
  const late: HistoryEvent = { t: 70, kind: 'callback', client: 'r', ch: 'c', p: 'p', n: 5, hash: 'h5', at };
  return [...(isSecond ? [stored] : []), ...events, late];
}

test('a client without the library may get a message after a gap that covered it, but only from a second log', (t) => {
  const retention = { messages: 3 };
  const verdict = judge(withLateMessage('without library', 'second log'), { retention });
  t.deepEqual(verdict.violations, []);
  t.is(verdict.counts.lateWithoutLibrary, 1);
  t.deepEqual(kinds(judge(withLateMessage('with library', 'second log'), { retention })), ['out-of-order']);
  t.deepEqual(kinds(judge(withLateMessage('without library', 'first log'), { retention })), [
    'out-of-order',
    'position-back',
  ]);
});

test('a client without the library must not get a message late if no gap covered it', (t) => {
  const events = withLateMessage('without library', 'second log').map((event) => {
    return event.kind === 'gap' ? { ...event, position: '1~log-id-0.4' } : event;
  });
  t.true(kinds(judge(events, { retention: { messages: 3 } })).includes('out-of-order'));
});
