/** The stream of a channel's new messages, from its owner to the readers on all nodes. */

import test from 'ava';
import { Feeds } from '../../lib/core/feed/feeds.js';
import type { FeedParts } from '../../lib/core/feed/parts.js';
import { LEASE, PeerReaders } from '../../lib/core/feed/peer-readers.js';
import { FeedReader } from '../../lib/core/feed/reader.js';
import { FEED_TIMES } from '../../lib/core/feed/times.js';
import type { ReadResult } from '../../lib/core/history/read-result.js';
import { RemoteReads } from '../../lib/core/history/remote-reads.js';
import { Slices } from '../../lib/core/slices.js';
import type { Entry, Gap } from '../../lib/core/types.js';
import { positionAfter } from '../../lib/wire/entry.js';
import { newEntry } from '../../lib/wire/entry-bytes.js';
import type { LogId, NodeId } from '../../lib/wire/ids.js';
import { LIMITS } from '../../lib/wire/limits.js';
import { newLogName } from '../../lib/wire/log-name.js';
import { EMPTY_POSITION, formatPosition, type Position, parsePosition, readUpTo } from '../../lib/wire/position.js';
import type { RoutingMessage } from '../../lib/wire/routing.js';

const ME = 'me' as NodeId;
const OWNER = 'owner' as NodeId;
const PEER = 'peer' as NodeId;
/** Two logs of the channel. In a position such as `1~AAAAAAAA.7`, the 1 is the format, and the reader has log A up to entry 7. */
const A = 'AAAAAAAA' as LogId;
const B = 'BBBBBBBB' as LogId;

const MESSAGE = { channel: 'c', user: '', publisher: '', seq: 0, data: '1' };
const typing = newEntry({ ...MESSAGE, explicitId: 'typing', kind: 'ephemeral' });

class TestReader extends FeedReader {
  readonly got: string[] = [];

  constructor(channel: string, after: 'now' | Position) {
    super(channel, after, 0);
  }

  onStart(position: string, recovered: boolean, hasEnded: boolean): void {
    this.got.push(`started ${position} ${recovered ? 'recovered' : 'not recovered'}${hasEnded ? ', at the end' : ''}`);
  }

  onEntry(entry: Entry): void {
    this.got.push(`${entry.id} at ${positionAfter(entry)}`);
  }

  onGap(gap: Gap): void {
    this.got.push(`gap ${gap.reason} to ${formatPosition(gap.position)}`);
  }

  onPosition(position: Position): void {
    this.got.push(`moved ${formatPosition(position)}`);
  }
}

/** Entry number `s` of a log. `others` is the part of its position about other logs, such as `~BBBBBBBB.2`. */
function entry(logId: LogId, s: number, others = ''): Entry {
  return { ...newEntry({ ...MESSAGE, explicitId: `${logId[0]}${s}` }), logId, s, others };
}

/** The feeds of one node. Its only channel has the messages in `stored`, and `owner` says which node owns it. */
class FeedHarness {
  owner: NodeId = ME;
  holdsCopy = false;
  readonly stored: Entry[] = [];
  /** Those of `stored` that reads skip. */
  readonly duplicates = new Set<Entry>();
  gap: Gap | null = null;
  readonly sent: { to: NodeId; message: RoutingMessage }[] = [];
  readonly #network = { sendRouting: (to: NodeId, message: RoutingMessage) => void this.sent.push({ to, message }) };
  readonly reads = new RemoteReads(this.#network);
  readonly slices = new Slices(() => undefined);
  readonly feeds: Feeds;
  readonly peers: PeerReaders;

  constructor() {
    const parts: FeedParts = {
      self: ME,
      slices: this.slices,
      remoteReads: this.reads,
      network: this.#network,
      placement: { slotOf: () => 0, ownerOf: () => this.owner, isHolder: () => this.holdsCopy },
      channels: { hurry: () => {}, serves: () => this.owner === ME, isReadable: () => this.owner === ME },
      presence: { isTracked: () => false, onFeedMovedHere: () => {} },
      localReads: {
        hasNews: () => false,
        read: (_channel, { after }) => this.#read(after as Position | 'start'),
        head: () => this.#head(),
        hasEnded: () => this.stored.at(-1)?.kind !== undefined,
      },
    };
    this.feeds = new Feeds(parts);
    this.peers = new PeerReaders({ ...parts, feeds: this.feeds });
  }

  tick(now: number): void {
    this.slices.setTime(now);
    this.feeds.tick(now);
  }

  commit(...entries: Entry[]): void {
    this.stored.push(...entries);
    this.feeds.onEntries('c', entries);
  }

  lastSent<T extends RoutingMessage['type']>(type: T): Extract<RoutingMessage, { type: T }> {
    const found = this.sent.findLast(({ message }) => message.type === type);
    if (found === undefined) throw new Error(`no ${type} was sent`);
    return found.message as Extract<RoutingMessage, { type: T }>;
  }

  #head(): Position {
    const head = new Map<LogId, number>();
    for (const e of this.stored) head.set(e.logId, e.s);
    return head;
  }

  #read(after: Position | 'start'): ReadResult {
    const from = after === 'start' ? EMPTY_POSITION : after;
    const entries = this.stored.filter((e) => e.s > (from.get(e.logId) ?? 0) && !this.duplicates.has(e));
    return { gap: this.gap, entries, position: this.#head(), complete: true, notYet: null };
  }
}

/** The owner answers the last `interest` with a stream that begins after `position`. */
function startStream(harness: FeedHarness, position: string, now: number): void {
  harness.slices.setTime(now);
  const { streamId } = harness.lastSent('interest');
  harness.feeds.onMessage(OWNER, { type: 'feed-start', channel: 'c', streamId, position, recovered: true });
}

/** Runs slices until no work is left. Returns what `take` has returned before the first, and after each. */
function takePerTurn(harness: FeedHarness, take: () => number): number[] {
  const perTurn = [take()];
  for (let turn = 0; harness.slices.hasWork && turn < 1_000; turn++) {
    harness.slices.run(0);
    perTurn.push(take());
  }
  return perTurn;
}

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

test('of many readers that wait for the stream, none starts after a message that comes before its turn', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  const readers = Array.from({ length: 500 }, () => new TestReader('c', 'now'));
  for (const reader of readers) harness.feeds.attach(reader);
  const { streamId } = harness.lastSent('interest');
  startStream(harness, '1~AAAAAAAA.7', 3);
  harness.feeds.onMessage(OWNER, { type: 'feed-entries', channel: 'c', streamId, at: 0, entries: [entry(A, 8)] });
  const readsFrom = (after: string) =>
    harness.sent.splice(0).filter(({ message: m }) => m.type === 'read' && m.after === after);
  const asked = takePerTurn(harness, () => readsFrom('1~AAAAAAAA.7').length);
  const started = readers.filter(({ hasStarted }) => hasStarted);
  t.true(started.every(({ got }) => got.at(-1) === 'A8 at 1~AAAAAAAA.8'));
  t.is(started.length + asked.reduce((sum, count) => sum + count), readers.length);
  t.true(Math.max(started.length, ...asked) <= 250);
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

test('when the owner changes, live readers continue from their position', (t) => {
  const harness = new FeedHarness();
  const reader = new TestReader('c', 'now');
  harness.feeds.attach(reader);
  harness.commit(entry(A, 1));
  harness.owner = OWNER;
  harness.feeds.onTable();
  harness.feeds.tick(0);
  t.is(harness.lastSent('interest').after, '1~AAAAAAAA.1');
  harness.stored.push(entry(B, 1, '~AAAAAAAA.1'));
  harness.owner = ME;
  harness.feeds.onTable();
  harness.feeds.tick(0);
  t.deepEqual(reader.got.slice(1), ['A1 at 1~AAAAAAAA.1', 'B1 at 1~BBBBBBBB.1~AAAAAAAA.1']);
});

test('many feeds look for their new owner in slices', (t) => {
  const harness = new FeedHarness();
  for (let i = 0; i < 5_000; i++) harness.feeds.attach(new TestReader(`c${i}`, 'now'));
  harness.owner = OWNER;
  harness.feeds.onTable();
  harness.feeds.tick(0);
  const perTurn = takePerTurn(harness, () => harness.sent.splice(0).length);
  t.is(
    perTurn.reduce((sum, count) => sum + count),
    5_000,
  );
  t.true(Math.max(...perTurn) <= 250, String(perTurn));
});

test('the leases of many streams are renewed in slices', (t) => {
  const harness = new FeedHarness();
  harness.owner = OWNER;
  for (let i = 0; i < 10_000; i++) {
    harness.feeds.attach(new TestReader(`c${i}`, 'now'));
    const { channel, streamId } = harness.lastSent('interest');
    harness.feeds.onMessage(OWNER, { type: 'feed-start', channel, streamId, position: '1~', recovered: true });
  }
  const renewed = () =>
    harness.sent.splice(0).flatMap(({ message: m }) => (m.type === 'interest-renew' ? m.items : []));
  harness.peers.tick(0);
  const perTurn = [renewed()];
  for (let turn = 0; harness.slices.hasWork && turn < 1_000; turn++) {
    harness.slices.run(0);
    perTurn.push(renewed());
  }
  t.is(new Set(perTurn.flat().map(({ channel }) => channel)).size, 10_000);
  t.true(perTurn.every(({ length }) => length <= 2_000));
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
  harness.feeds.tick(0);
  t.deepEqual(reader.got.slice(1), ['B1 at 1~BBBBBBBB.1', 'B2 at 1~BBBBBBBB.2']);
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

test('the stream to a peer ends when its lease is not renewed', (t) => {
  const harness = new FeedHarness();
  harness.peers.onInterest(PEER, { type: 'interest', channel: 'c', streamId: 3, after: 'now' }, 0);
  harness.slices.setTime(LEASE.endsMs - LEASE.renewMs);
  harness.peers.tick(harness.slices.now);
  t.is(harness.feeds.size, 1);
  harness.slices.setTime(LEASE.endsMs + LEASE.renewMs);
  harness.peers.tick(harness.slices.now);
  t.is(harness.feeds.size, 0);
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
  harness.feeds.tick(0);
  startStream(harness, '1~AAAAAAAA.3', 0);
  harness.feeds.attach(second);
  return { harness, first, second, answerNoMore: (now) => answerRead(harness, '1~AAAAAAAA.1', [], now) };
}

function answerRead(harness: FeedHarness, position: string, entries: Entry[], now: number): void {
  harness.slices.setTime(now);
  const { req } = harness.lastSent('read');
  const answer = { owner: true, gap: null, entries, position, complete: true, isSearching: false };
  harness.reads.onAnswer(OWNER, { type: 'read-answer', req, channel: 'c', ...answer }, now);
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
  harness.feeds.tick(0);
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
    harness.feeds.tick(0);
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
  harness.peers.flush();
  const [first, last] = ['c0', 'c4999'].map((name) =>
    harness.sent.flatMap(({ message: m }) => ('channel' in m && m.channel === name ? [m.type] : [])),
  );
  t.deepEqual([first, last], [['feed-end'], ['feed-entries']]);
});
