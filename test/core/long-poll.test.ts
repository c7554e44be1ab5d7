/** A long-poll with many channels, whose owners answer when the test lets them. */
import test from 'ava';
import { LIMITS } from '../../lib/base/limits.js';
import { StreamPositions } from '../../lib/core/clients/session/stream-positions.js';
import type { Core } from '../../lib/core/core.js';
import { ALL_GRANTS } from '../../lib/core/delivery/grants.js';
import { LongPoll } from '../../lib/core/long-poll.js';
import { TestCluster } from './cluster.js';

const CHANNELS = Array.from({ length: 60 }, (_, i) => `c${i}`);

function startPoll(cluster: TestCluster) {
  const node = cluster.nodes[0]!;
  const { core } = node;
  const reads: Parameters<Core['history']>[] = [];
  const request = { user: 'ann', grants: ALL_GRANTS, firstConnectedAt: cluster.wallNow, waitMs: 25_000 };
  const timers: number[] = [];
  const poll = new LongPoll<string>(
    { ...request, positions: new StreamPositions([...CHANNELS, '@ann']), after: 'start', hasMismatchedPosition: false },
    {
      core: {
        channels: core.channels,
        permissions: core.permissions,
        hasQueuedReads: () => core.hasQueuedReads(),
        openSession: (...args) => core.openSession(...args),
        history: (...read) => void reads.push(read),
      },
      now: () => cluster.now,
      render: ({ channel, data }) => JSON.stringify({ channel, data }),
      setTimer: (ms) => timers.push(ms),
      finishSoon() {},
      onFinished() {},
    },
  );
  poll.start();
  /** Answers the reads so far, and returns their number. */
  const answerReads = (): number => {
    const round = reads.splice(0);
    for (const read of round) core.history(...read);
    node.needsFlush = true;
    cluster.run(100);
    return round.length;
  };
  return { poll, timers, answerReads };
}

test('a poll reads all its channels at once, and then only those that have more', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  for (const channel of CHANNELS) cluster.publish(cluster.nodes[0]!, channel, 0);
  for (let n = 1; n < 600; n++) cluster.publish(cluster.nodes[0]!, 'c7', n);
  cluster.run(500);
  const { poll, answerReads } = startPoll(cluster);
  t.deepEqual([answerReads(), answerReads(), answerReads()], [61, 1, 0]);
  const messages = poll.messages.map((message) => JSON.parse(message));
  t.is(messages.length, LIMITS.pollMessagesMax);
  t.is(new Set(messages.map(({ channel }) => channel)).size, CHANNELS.length);
  const busy = messages.filter(({ channel }) => channel === 'c7').map(({ data }) => Number(data));
  t.deepEqual(busy, [...busy.keys()]);
});

test('the user of a poll is present while its reads are slow, and leaves only after its end', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const events: string[] = [];
  for (const { core } of cluster.nodes) core.observePresence(({ type }) => void events.push(type), cluster.now);
  const count = (type: string) => events.filter((each) => each === type).length;
  const { poll, timers, answerReads } = startPoll(cluster);
  cluster.run(timers[0]!);
  poll.onTimer();
  cluster.run(3_000);
  t.is(count('join'), CHANNELS.length);
  answerReads();
  cluster.run(5_000);
  t.is(count('leave'), 0);
  poll.release(false);
  cluster.run(5_000);
  t.deepEqual([count('join'), count('leave')], [CHANNELS.length, CHANNELS.length]);
});

test('an answer says that a channel has ended only if it has neither messages nor a gap of it', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  cluster.publish(cluster.nodes[0]!, 'c0', 'last words');
  cluster.run(500);
  const { poll, answerReads } = startPoll(cluster);
  poll.send({ type: 'gap', channel: 'c1', reason: 'size', position: '1~' });
  for (const channel of ['c0', 'c1', 'c2'])
    poll.send({ type: 'subscribed', channel, position: '1~', recovered: true, ended: true });
  answerReads();
  const { messages, ended } = JSON.parse(poll.answer());
  t.deepEqual([messages, ended], [[{ channel: 'c0', data: '"last words"' }], ['c2']]);
});
