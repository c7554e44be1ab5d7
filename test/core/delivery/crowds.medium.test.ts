/** Many readers ask for large answers at once. The owner sends them only as fast as the readers' node takes them. */
import test from 'ava';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { StreamPositions } from '../../../lib/core/clients/session/stream-positions.js';
import { ANSWER_WINDOW_BYTES } from '../../../lib/core/cluster/answer-queues.js';
import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import type { HistoryResult } from '../../../lib/core/delivery/history/history-answer.js';
import type { PatternPage } from '../../../lib/core/features/patterns/reads.js';
import { LongPoll } from '../../../lib/core/long-poll.js';
import type { ResultCallback } from '../../../lib/core/runtime/result.js';
import { TestCluster, type TestNode } from '../cluster.js';

const MESSAGES = 10;
const TEXT = 'x'.repeat(20_000);
const ROOM_BYTES = MESSAGES * TEXT.length;
const ROOMS = 40;

const range = (n: number): number[] => Array.from({ length: n }, (_, i) => i);

/** Two nodes. One owns all `rooms`, and the other has the readers. */
class Crowd extends TestCluster {
  readonly owner: TestNode;
  readonly node: TestNode;
  readonly rooms: string[];
  /** The frames that the owner has sent since the rooms were filled. */
  #frames: { at: number; bytes: number }[] = [];

  constructor(roomCount = ROOMS, messages = MESSAGES) {
    super();
    const history = { messages: 1_000, bytes: 8_000_000, ageMs: 3_600_000 };
    this.startAll(2, { timing: TIMINGS.wan, channels: { copies: 1, acks: 1, history } });
    [this.owner, this.node] = this.nodes as [TestNode, TestNode];
    this.rooms = this.channelsOf(this.owner, 'room', roomCount);
    this.delayMs = 5;
    this.onOutput = (from, frame) => {
      if (from === this.owner && frame !== null) this.#frames.push({ at: this.now, bytes: frame.length });
    };
    this.fill(this.rooms, messages);
  }

  channelsOf({ core }: TestNode, prefix: string, count: number): string[] {
    const names = range(10 * count + 10).map((i) => `${prefix}:${i}:`);
    return names.filter((name) => core.locate(name).owner.id === core.id).slice(0, count);
  }

  fill(rooms: readonly string[], messages: number): void {
    for (const room of rooms) {
      const node = this.nodes.find(({ core }) => core.id === core.locate(room).owner.id)!;
      const all = range(messages).map((i) => this.publish(node, room, TEXT, undefined, undefined, { key: `k${i}` }));
      this.runUntil(() => all.every(({ result }) => result?.ok), 5_000);
    }
    this.#frames = [];
  }

  get sentBytes(): number {
    return this.#frames.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The most that the owner has sent within a round trip. */
  get peakBytes(): number {
    const sentFrom = (from: number): number =>
      this.#frames.reduce((sum, { at, bytes }) => (at >= from && at < from + 2 * this.delayMs ? sum + bytes : sum), 0);
    return Math.max(...this.#frames.map(({ at }) => sentFrom(at)));
  }

  subscribe(channel: string, after: string, node = this.node) {
    const { sink, session } = this.connect(node, '', { relay: true });
    session.onMessage({ type: 'subscribe', channel, after }, this.now);
    return { sink, session };
  }

  /** `count` is the number of messages in the answer, or the code of the error. */
  history(channel: string, after = '', limit = 1_000, node = this.node): { count?: number | string } {
    const out: { count?: number | string } = {};
    const answer: ResultCallback<HistoryResult> = (result) => {
      out.count = result.ok ? result.value.entries.length : result.error.code;
    };
    node.core.history(channel, after, limit, answer, this.now);
    return out;
  }

  poll(channels: readonly string[]): LongPoll<string> {
    const request = { user: '', grants: ALL_GRANTS, firstConnectedAt: this.wallNow, waitMs: 0 };
    const poll = new LongPoll<string>(
      { ...request, positions: new StreamPositions(channels), after: 'start', hasMismatchedPosition: false },
      {
        core: this.node.core,
        now: () => this.now,
        render: ({ channel }) => JSON.stringify(channel),
        setTimer() {},
        finishSoon() {},
        onFinished() {},
      },
    );
    poll.start();
    return poll;
  }
}

/** Each starts a reader of one room, and returns whether it has got everything. */
const READERS: Record<string, (crowd: Crowd, room: string) => () => boolean> = {
  subscriptions(crowd, room) {
    const { sink } = crowd.subscribe(room, `last-${MESSAGES}`);
    return () => sink.entries.length === MESSAGES;
  },
  'queries for history'(crowd, room) {
    const out = crowd.history(room);
    return () => out.count === MESSAGES;
  },
  'queries for the state'(crowd, room) {
    const out = crowd.history(room, 'state');
    return () => out.count === MESSAGES;
  },
  'long polls'(crowd, room) {
    const poll = crowd.poll([room]);
    return () => poll.messages.length === MESSAGES;
  },
};

for (const [kind, startReader] of Object.entries(READERS)) {
  test(`${kind} in one room share their reads`, (t) => {
    const crowd = new Crowd(1);
    const readers = range(50).map(() => startReader(crowd, crowd.rooms[0]!));
    crowd.runUntil(() => readers.every((isDone) => isDone()), 2_000);
    t.true(crowd.sentBytes < 4 * ROOM_BYTES, `${crowd.sentBytes} bytes`);
  });

  test(`${kind} in many rooms are answered within the window`, (t) => {
    const crowd = new Crowd();
    const readers = crowd.rooms.map((room) => startReader(crowd, room));
    crowd.runUntil(() => readers.every((isDone) => isDone()), 2_000);
    t.true(crowd.peakBytes < ANSWER_WINDOW_BYTES + 1.1 * ROOM_BYTES, `${crowd.peakBytes} bytes`);
  });

  test(`${kind} that wait at the owner are answered after the link has broken`, (t) => {
    const crowd = new Crowd();
    const readers = crowd.rooms.map((room) => startReader(crowd, room));
    crowd.runUntil(() => readers.some((isDone) => isDone()), 2_000);
    crowd.breakLink(crowd.owner, crowd.node);
    t.notThrows(() => crowd.runUntil(() => readers.every((isDone) => isDone()), 2_000));
  });
}

test('readers of different ranges of one room get exactly their range, and then the new messages', (t) => {
  const crowd = new Crowd(1, 40);
  const [room] = crowd.rooms as [string];
  const sinks = range(40).map((i) => crowd.subscribe(room, `last-${i + 1}`).sink);
  crowd.run(30);
  for (const n of range(100)) {
    crowd.publish(crowd.owner, room, n);
    crowd.run(5);
  }
  crowd.runUntil(() => crowd.node.core.feeds.readersOf(room).every(({ state }) => state === 'live'), 2_000);
  crowd.run(50);
  for (const [i, { entries }] of sinks.entries())
    t.deepEqual(
      entries.map(({ data }) => (data === TEXT ? 'old' : data)),
      [...Array(i + 1).fill('old'), ...range(100)],
    );
  t.true(crowd.peakBytes < ANSWER_WINDOW_BYTES + 41 * TEXT.length, `${crowd.peakBytes} bytes`);
});

test('feeds that resume after a broken link get what they have missed within the window', (t) => {
  const crowd = new Crowd(ROOMS, 0);
  const sinks = crowd.rooms.map((room) => crowd.subscribe(room, 'now').sink);
  crowd.run(200);
  crowd.cut(crowd.owner, crowd.node);
  crowd.run(10);
  crowd.fill(crowd.rooms, MESSAGES);
  crowd.heal();
  crowd.runUntil(() => sinks.every(({ entries }) => entries.length === MESSAGES), 5_000);
  t.true(crowd.peakBytes < 2 * (ANSWER_WINDOW_BYTES + ROOM_BYTES), `${crowd.peakBytes} bytes`);
});

test('lists of members are sent within the window', (t) => {
  const crowd = new Crowd(ROOMS, 0);
  const info = JSON.stringify('x'.repeat(1_000));
  for (const i of range(100)) {
    const options = { relay: true, info };
    const { session } = crowd.connect(crowd.owner, `user${i}`, options);
    for (const channel of crowd.rooms) session.onMessage({ type: 'subscribe', channel }, crowd.now);
  }
  crowd.run(1_000);
  const counts: unknown[] = [];
  for (const room of crowd.rooms)
    crowd.node.core.presence(room, 'app', (result) => counts.push(result.ok && result.value.count), crowd.now);
  crowd.runUntil(() => counts.length === ROOMS, 2_000);
  t.deepEqual(counts, Array(ROOMS).fill(100));
  t.true(crowd.peakBytes < ANSWER_WINDOW_BYTES + ROOM_BYTES, `${crowd.peakBytes} bytes`);
});

test('pages of patterns are sent within the window', (t) => {
  const crowd = new Crowd();
  let count = 0;
  const readOn = (room: string, after: string): void => {
    const query = { choice: { names: [`${room}*`], isLiteral: false }, after, limit: 100, waitMs: 2_000 };
    const onPage: ResultCallback<PatternPage> = (page) => {
      if (!page.ok) return t.fail(page.error.message);
      count += page.value.items.length;
      next.push([room, page.value.position]);
    };
    crowd.node.core.readPattern(query, onPage, crowd.now);
  };
  const next: [string, string][] = crowd.rooms.map((room) => [room, 'start']);
  crowd.runUntil(() => {
    for (const [room, after] of next.splice(0)) readOn(room, after);
    return count === ROOMS * MESSAGES;
  }, 4_000);
  t.true(crowd.peakBytes < ANSWER_WINDOW_BYTES + 2 * ROOM_BYTES, `${crowd.peakBytes} bytes`);
});

test('batches of jobs are sent within the window', (t) => {
  const crowd = new Crowd(ROOMS, 0);
  const { core } = crowd.node;
  let exists = false;
  core.putGroup(
    'work',
    { choice: { names: ['room:*'], isLiteral: false }, leaseMs: 30_000 },
    ({ ok }) => (exists = ok),
    crowd.now,
  );
  crowd.runUntil(() => exists, 2_000);
  crowd.fill(crowd.rooms, MESSAGES);
  let jobs = 0;
  for (const _ of crowd.rooms)
    core.nextBatch('work', MESSAGES, 2_000, (batch) => (jobs += batch.ok ? batch.value.items.length : 0), crowd.now);
  crowd.runUntil(() => jobs === ROOMS * MESSAGES, 2_000);
  t.true(crowd.peakBytes < ANSWER_WINDOW_BYTES + 2 * ROOM_BYTES, `${crowd.peakBytes} bytes`);
});

test('on a slow link no query times out, and few are answered twice', (t) => {
  const crowd = new Crowd(3 * ROOMS);
  crowd.delayMs = 200;
  const beganAt = crowd.now;
  const queries = crowd.rooms.map((room) => crowd.history(room));
  crowd.runUntil(() => queries.every(({ count }) => count !== undefined), TIMEOUTS.queuedReadMs);
  t.true(crowd.now - beganAt > 2 * TIMEOUTS.readMs);
  t.true(queries.every(({ count }) => count === MESSAGES));
  t.true(crowd.sentBytes < 1.25 * crowd.rooms.length * ROOM_BYTES, `${crowd.sentBytes} bytes`);
});

test('readers of the state of a pattern wait their turn, and do not hold up its messages', (t) => {
  const crowd = new Crowd(2);
  crowd.delayMs = 200;
  const { core } = crowd.node;
  const choice = { names: ['room:*'], isLiteral: false };
  const beganAt = crowd.now;
  const outcomes: boolean[] = [];
  for (const i of range(100))
    core.readPatternState({ ...choice, names: ['room:*', `other:${i}`] }, '', ({ ok }) => outcomes.push(ok), crowd.now);
  let answeredBefore: number | undefined;
  const onPage = ({ ok }: { ok: boolean }): void => {
    if (ok) answeredBefore = outcomes.length;
  };
  core.readPattern({ choice, after: 'now', limit: 1, waitMs: 0 }, onPage, crowd.now);
  crowd.runUntil(() => outcomes.length === 100, TIMEOUTS.queuedReadMs);
  t.true(crowd.now - beganAt > 2 * TIMEOUTS.readMs);
  t.false(outcomes.includes(false));
  t.true(answeredBefore! < 50);
});

test('readers of the state of one pattern share their pages', (t) => {
  const crowd = new Crowd(2);
  const counts: number[] = [];
  const choice = { names: ['room:*'], isLiteral: false };
  for (const _ of range(200))
    crowd.node.core.readPatternState(
      choice,
      '',
      (page) => counts.push(page.ok ? page.value.entries.length : -1),
      crowd.now,
    );
  crowd.runUntil(() => counts.length === 200, TIMEOUTS.readMs);
  t.deepEqual(new Set(counts), new Set([2 * MESSAGES]));
  t.true(crowd.sentBytes < 20 * 2 * ROOM_BYTES, `${crowd.sentBytes} bytes`);
});

test('waiting pages of a state fail together once an owner stops answering', (t) => {
  const crowd = new Crowd(2);
  let answered = 0;
  for (const i of range(100))
    crowd.node.core.readPatternState(
      { names: ['room:*', `other:${i}`], isLiteral: false },
      '',
      () => answered++,
      crowd.now,
    );
  crowd.stall([crowd.owner], 2 * TIMEOUTS.readMs);
  t.is(answered, 100);
});

test('a queued query fails once the owner stops answering', (t) => {
  const crowd = new Crowd();
  const queries = crowd.rooms.map((room) => crowd.history(room));
  crowd.runUntil(() => crowd.node.core.hasQueuedReads(), 1_000);
  crowd.stall([crowd.owner], 2 * TIMEOUTS.readMs);
  t.true(queries.every(({ count }) => count !== undefined));
});

test('a small read and a publish do not wait for the crowd', (t) => {
  const crowd = new Crowd();
  const [small] = crowd.channelsOf(crowd.owner, 'small', 1) as [string];
  const queries = crowd.rooms.map((room) => crowd.history(room));
  const published = crowd.publish(crowd.node, small, 1);
  crowd.runUntil(() => published.result !== undefined, 1_000);
  const query = crowd.history(small);
  crowd.runUntil(() => query.count === 1, 1_000);
  t.is(queries[ROOMS / 2]!.count, undefined);
});

test('an answer that takes several reads is completed before later ones begin', (t) => {
  const crowd = new Crowd(1, 150);
  const queries = range(12).map((i) => crowd.history(crowd.rooms[0]!, 'start', 500 + i));
  crowd.runUntil(() => queries[0]!.count === 150, 2_000);
  t.true(crowd.sentBytes < 10_000_000, `${crowd.sentBytes} bytes`);
});

test('the owner does not answer readers that have left', (t) => {
  const crowd = new Crowd();
  const readers = crowd.rooms.map((room) => crowd.subscribe(room, 'start'));
  crowd.runUntil(() => crowd.node.core.hasQueuedReads(), 1_000);
  for (const { session } of readers) session.onClosed(crowd.now);
  crowd.run(1_000);
  t.true(crowd.sentBytes < (ROOMS / 2) * ROOM_BYTES, `${crowd.sentBytes} bytes`);
});

test('a query finds a message that was stored while the answer to an equal query was under way', (t) => {
  const crowd = new Crowd(1, 1);
  const [room] = crowd.rooms as [string];
  const first = crowd.history(room);
  crowd.runUntil(() => crowd.sentBytes > TEXT.length, 1_000);
  const published = crowd.publish(crowd.owner, room, 'new');
  crowd.runUntil(() => published.result !== undefined, 1_000);
  t.is(first.count, undefined);
  const second = crowd.history(room);
  crowd.runUntil(() => second.count !== undefined, 1_000);
  t.deepEqual([first.count, second.count], [1, 2]);
});

for (const where of ['owner', 'node'] as const) {
  test(`the readers at the ${where} get their answers over many turns`, (t) => {
    const crowd = new Crowd(1);
    const [room] = crowd.rooms as [string];
    const sinks = range(ROOMS).map(() => crowd.subscribe(room, 'start', crowd[where]).sink);
    const queries = range(ROOMS).map(() => crowd.history(room, '', MESSAGES, crowd[where]));
    const servedPerTurn: number[] = [];
    let served = 0;
    crowd.runUntil(() => {
      const before = served;
      served = sinks.filter(({ entries }) => entries.length > 0).length + queries.filter(({ count }) => count).length;
      servedPerTurn.push(served - before);
      return served === 2 * ROOMS;
    }, 1_000);
    t.true(Math.max(...servedPerTurn) <= 2 * Math.ceil(ANSWER_WINDOW_BYTES / ROOM_BYTES), String(servedPerTurn));
  });
}

test('a long poll that waits in a queue for one channel keeps only the beginning of another', (t) => {
  const crowd = new Crowd();
  const [nearby] = crowd.channelsOf(crowd.node, 'nearby', 1) as [string];
  crowd.fill([nearby], MESSAGES);
  for (const room of crowd.rooms) crowd.history(room);
  crowd.runUntil(() => crowd.node.core.hasQueuedReads(), 1_000);
  const poll = crowd.poll([nearby, crowd.rooms[0]!]);
  crowd.runUntil(() => poll.messages.length > 0, 2_000);
  const { messages, position } = JSON.parse(poll.answer());
  t.deepEqual(messages, [nearby, ...Array(MESSAGES).fill(crowd.rooms[0])]);
  const positions = new StreamPositions([nearby, crowd.rooms[0]!]);
  positions.resume(position);
  const rest = crowd.history(nearby, positions.positionOf(nearby));
  crowd.runUntil(() => rest.count !== undefined, 1_000);
  t.is(rest.count, MESSAGES - 1);
});
