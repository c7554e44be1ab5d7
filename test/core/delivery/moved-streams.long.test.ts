/** A node joins while thousands of users read channels of their own, half of which move to it. */
import test from 'ava';
import { FEED_TIMES } from '../../../lib/core/delivery/feed/times.js';
import { APP_GRANTS } from '../../../lib/core/delivery/grants.js';
import { PRESENCE_TIMES } from '../../../lib/core/features/presence/times.js';
import { decodeFrame } from '../../../lib/wire/peer/peer-frame.js';
import { encodeRouting } from '../../../lib/wire/peer/routing.js';
import { TestCluster } from '../cluster.js';

const SLOTS = 16_384;
const USERS = 6_000;
const [INTEREST] = encodeRouting({ type: 'interest', channel: '', streamId: 0, after: 'now' });
const [FEED_START] = encodeRouting({ type: 'feed-start', channel: '', streamId: 0, position: '', recovered: true });
const [FEED_END] = encodeRouting({ type: 'feed-end', channel: '', streamId: 0 });

/** Returns when the first node has adopted the table with the new node. */
function joinUnderUsers(delayMs = 1, { isObserved = false, beforeMove = (_: TestCluster): void => undefined } = {}) {
  const cluster = Object.assign(new TestCluster(), { delayMs });
  cluster.startAll(1, { slots: SLOTS, sessionsPerSecond: 1e6 });
  const first = cluster.nodes[0]!;
  if (isObserved) first.core.observePresence(() => undefined, cluster.now);
  const sinks = Array.from({ length: USERS }, (_, i) => cluster.connect(first, `u${i}`, { relay: true }).sink);
  cluster.run(1_000);
  const counts = { asked: 0, started: 0, refused: 0, unansweredMax: 0 };
  cluster.onOutput = (_, frame) => {
    for (const [type] of frame === null ? [] : decodeFrame(frame).messages) {
      if (type === INTEREST) counts.asked++;
      if (type === FEED_START) counts.started++;
      if (type === FEED_END) counts.refused++;
    }
    counts.unansweredMax = Math.max(counts.unansweredMax, counts.asked - counts.started - counts.refused);
  };
  beforeMove(cluster);
  cluster.start({ seeds: [0], slots: SLOTS });
  cluster.runUntil(() => first.core.placement.table.members.length === 2, 5_000);
  const moved = [...sinks.keys()].filter((i) => first.core.locate(`@u${i}`).owner.id !== first.core.id);
  return { cluster, first, sinks, counts, moved };
}

test('streams are requested a few at a time, each once', (t) => {
  const { cluster, counts, moved } = joinUnderUsers();
  cluster.run(2_000);
  t.true(moved.length > USERS / 3);
  t.like(counts, { asked: moved.length, started: moved.length, refused: 0 });
  t.true(counts.unansweredMax < 64, `${counts.unansweredMax} at a time`);
});

test('a message for the last feed in the queue does not wait for the other streams', (t) => {
  const { cluster, first, sinks, counts, moved } = joinUnderUsers();
  const last = moved.at(-1)!;
  cluster.publish(first, `@u${last}`, 'hello');
  cluster.runUntil(() => sinks[last]!.entries.length > 0, 2_000);
  t.true(counts.asked < moved.length / 10, `${counts.asked} streams were requested`);
  cluster.run(2_000);
  t.deepEqual(
    sinks[last]!.entries.map(({ data }) => data),
    ['hello'],
  );
});

test('the history of a slot that has not had its turn is read without waiting for the others', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, { slots: SLOTS });
  const { core } = cluster.start({ seeds: [0], slots: SLOTS });
  const served = () => core.channels.copies.servedSlots().length;
  cluster.runUntil(() => served() > 0, 5_000);
  const channels = Array.from({ length: 200 }, (_, i) => `c${i}`).map((channel) => core.locate(channel));
  const late = channels.find(({ slot, owner }) => slot > SLOTS * 0.9 && owner.id === core.id)!;
  core.history(late.channel, '', 1, () => {}, cluster.now);
  cluster.runUntil(() => core.channels.serves(late.slot), 2_000);
  t.true(served() < SLOTS / 20, `${served()} slots`);
});

test('over a slow link all streams are requested before the new owner reports their readers as absent', (t) => {
  const { cluster, counts, moved } = joinUnderUsers(40);
  cluster.run(PRESENCE_TIMES.settleMs * 0.6);
  t.is(counts.asked, moved.length);
});

/** Answers then take as long as those of a busy owner. */
const BUSY_DELAY_MS = 350;

test('a busy owner is asked for streams more slowly, but for all of them within a limit', (t) => {
  const { cluster, counts, moved } = joinUnderUsers();
  Object.assign(cluster, { delayMs: BUSY_DELAY_MS });
  cluster.run(FEED_TIMES.queueMs + 100);
  t.true(counts.asked < moved.length / 2, `${counts.asked} of ${moved.length}`);
  cluster.run(FEED_TIMES.queuePauseMs);
  t.like(counts, { asked: moved.length, refused: 0 });
});

test('channels whose readers are tracked do not wait for a busy owner', (t) => {
  const { cluster, counts, moved } = joinUnderUsers(1, { isObserved: true });
  Object.assign(cluster, { delayMs: BUSY_DELAY_MS });
  cluster.run(FEED_TIMES.queueMs + 100);
  t.is(counts.asked, moved.length);
});

test('a key that is tied to the presence of its user outlasts the wait for a busy owner', (t) => {
  const bindKeys = (cluster: TestCluster): void => {
    for (let i = USERS - 20; i < USERS; i++)
      cluster.publish(cluster.nodes[0]!, `@u${i}`, i, undefined, undefined, {
        user: `u${i}`,
        key: 'k',
        while: 'connected',
      });
  };
  const { cluster, sinks } = joinUnderUsers(1, { beforeMove: bindKeys });
  Object.assign(cluster, { delayMs: BUSY_DELAY_MS });
  cluster.run(FEED_TIMES.queueMs + FEED_TIMES.queuePauseMs + PRESENCE_TIMES.settleMs);
  for (const sink of sinks.slice(-20)) t.is(sink.entries.length, 1);
});

for (const afterMs of [500, 2 * PRESENCE_TIMES.settleMs]) {
  test(`an app that begins to watch a channel ${afterMs} ms after its move sees a reader whose stream still waits`, (t) => {
    const { cluster, counts, moved } = joinUnderUsers();
    Object.assign(cluster, { delayMs: BUSY_DELAY_MS });
    cluster.run(afterMs);
    t.true(counts.asked < moved.length - 200);
    const user = `u${moved.at(-1)}`;
    const { session, sink } = cluster.connect(cluster.nodes[1]!, '', { relay: true, grants: APP_GRANTS });
    session.onMessage({ type: 'subscribe', channel: `@${user}`, presence: {} }, cluster.now);
    cluster.run(FEED_TIMES.queuePauseMs);
    t.deepEqual(sink.ofType('members')[0]?.members, [{ user, states: [] }]);
    t.deepEqual(
      sink.ofType('members-changed').flatMap(({ left }) => left),
      [],
    );
  });
}
