/** Whole node cores together, also while nodes join, leave and die. Clients also read their own channel, `@<user>`. */
import test from 'ava';
import { CLOSE } from '../../lib/base/errors.js';
import { LIMITS } from '../../lib/base/limits.js';
import type { HistoryResult } from '../../lib/core/delivery/history/history-answer.js';
import { JournalError } from '../../lib/core/runtime/errors.js';
import type { ResultCallback } from '../../lib/core/runtime/result.js';
import { decodeFrame } from '../../lib/wire/peer/peer-frame.js';
import { decodeRouting, ROUTING_FROM } from '../../lib/wire/peer/routing.js';
import { formatPosition } from '../../lib/wire/position/position.js';
import { TestCluster, type TestNode } from './cluster.js';

test('three nodes agree on one table and each owns a third of the slots', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { slots: 1024 });
  const { nodes } = cluster.nodes[0]!.core.cluster();
  t.is(nodes.length, 3);
  for (const node of nodes) t.true(Math.abs(node.slots - 1024 / 3) <= 1);
});

test('a publish to a lone node succeeds with one copy', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1);
  const out = cluster.publish(cluster.nodes[0]!, 'room', { text: 'hi' });
  cluster.runUntil(() => out.result !== undefined, 50);
  t.like(out.result, { ok: true, copies: 1 });
});

test('a publish to any node reaches readers on every node once and in order', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const readers = cluster.nodes.map((node, i) => {
    const { sink, session } = cluster.connect(node, `reader${i}`, { relay: true });
    session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
    return sink;
  });
  cluster.run(200);
  for (let i = 0; i < 20; i++) {
    cluster.publish(cluster.nodes[i % 3]!, 'room', i);
    cluster.run(20);
  }
  for (const sink of readers) {
    t.deepEqual(
      sink.entries.filter((e) => e.channel === 'room').map((e) => e.data),
      Array.from({ length: 20 }, (_, i) => i),
    );
  }
});

test('the same id published twice through different nodes is one message', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const { sink, session } = cluster.connect(cluster.nodes[0]!, 'r', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room', after: 'start' }, cluster.now);
  const a = cluster.publish(cluster.nodes[0]!, 'room', 1, 'same');
  const b = cluster.publish(cluster.nodes[1]!, 'room', 1, 'same');
  cluster.run(300);
  t.true(a.result?.ok && b.result?.ok);
  t.is(sink.entries.length, 1);
});

test('a flush sends forwarded publishes first, then messages to readers, and answers to publishers last', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2, { channels: { copies: 1, acks: 1 } });
  const owner = cluster.nodes.find((n) => n.core.homeOf('@alice').self)!;
  const receiver = cluster.nodes.find((n) => n !== owner)!;
  const remoteRoom = Array.from({ length: 100 }, (_, i) => `room${i}`).find((c) => !owner.core.homeOf(c).self)!;
  const { sink } = cluster.connect(owner, 'alice');
  cluster.run(50);
  /** In order: the types of messages that the owner sends to the other node, and how many alice has been sent. */
  const sent: string[] = [];
  cluster.onOutput = (from, frame) => {
    if (from !== owner) return;
    // null: the owner writes to its clients
    if (frame === null) return void sent.push(`${sink.entries.length} messages`);
    // a message begins with the number of its type
    for (const message of decodeFrame(frame).messages)
      if ((message[0] as number) >= ROUTING_FROM) sent.push(decodeRouting(message).type);
  };
  const out = cluster.publish(receiver, '@alice', 1);
  cluster.run(5);
  t.true(out.result?.ok);
  // flushes before the message arrives count 0
  t.deepEqual(sent.filter((what) => what !== '0 messages').slice(0, 2), ['1 messages', 'answers']);
  sent.length = 0;
  cluster.publish(owner, '@alice', 2);
  cluster.publish(owner, remoteRoom, 3);
  cluster.run(1);
  t.deepEqual(sent.slice(0, 2), ['forwards', '2 messages']);
});

test('a client at the wrong node is redirected to the owner of its own channel', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const sinks = cluster.nodes.map((node) => cluster.connect(node, 'alice').sink);
  cluster.run(50);
  t.is(sinks.filter((sink) => sink.ofType('connected').length === 1).length, 1);
  const owner = cluster.nodes.find((n) => n.core.homeOf('@alice').self)!;
  for (const sink of sinks.filter((s) => s.closed !== undefined)) {
    t.is(sink.closed!.code, CLOSE.redirect);
    t.is(sink.ofType('redirect')[0]!.url, owner.url);
  }
});

test('a reader that comes back with its position gets what was acknowledged before the owner died', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const owner = cluster.nodes.find((n) => n.core.homeOf('@alice').self)!;
  const other = cluster.nodes.find((n) => n !== owner)!;
  const first = cluster.connect(owner, 'alice');
  cluster.run(50);
  const received = cluster.publish(other, '@alice', 'received');
  cluster.run(50);
  t.true(received.result?.ok && received.result.copies >= 2);
  const position = first.sink.entries[0]!.position;
  const missed = cluster.publish(other, '@alice', 'missed');
  cluster.runUntil(() => missed.result !== undefined, 1_000);
  cluster.kill(owner);
  cluster.runUntil(() => cluster.agreed(2), 10_000);
  cluster.run(1_000);
  const second = cluster.connect(other, 'alice', { after: position, relay: true });
  cluster.run(500);
  t.deepEqual(
    second.sink.entries.map((e) => e.data),
    ['missed'],
  );
  t.is(second.sink.ofType('subscribed')[0]!.recovered, true);
  t.deepEqual(second.sink.ofType('gap'), []);
});

test('a draining node hands over its data, moves its clients and leaves', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const [leaver, ...rest] = cluster.nodes;
  const out = cluster.publish(leaver!, 'room', 'kept');
  const user = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].find((u) => leaver!.core.homeOf(`@${u}`).self)!;
  const { sink, session } = cluster.connect(leaver!, user);
  cluster.runUntil(() => out.result !== undefined, 1_000);
  leaver!.core.drain(cluster.now);
  cluster.runUntil(() => sink.ofType('move').length === 1, 5_000);
  // as if the client had moved
  session.onClosed(cluster.now);
  cluster.runUntil(() => leaver!.core.state === 'left', 15_000);
  cluster.kill(leaver!);
  cluster.run(2_000);
  const reader = cluster.connect(rest[0]!, 'z', { relay: true });
  reader.session.onMessage({ type: 'subscribe', channel: 'room', after: 'start' }, cluster.now);
  cluster.run(500);
  t.deepEqual(
    reader.sink.entries.map((e) => e.data),
    ['kept'],
  );
});

test('presence includes the clients that a draining node still has', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const [asked, leaver] = cluster.nodes;
  const { session } = cluster.connect(leaver!, 'ann', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  cluster.run(100);
  leaver!.core.drain(cluster.now);
  cluster.runUntil(() => asked!.core.membership.get(leaver!.core.id)?.state === 'draining', 5_000);
  const present: string[][] = [];
  asked!.core.presence(
    'room',
    'app',
    (answer) => present.push(answer.ok ? answer.value.members.map(({ user }) => user) : []),
    cluster.now,
  );
  cluster.run(20);
  t.deepEqual(present, [['ann']]);
});

test('a node that leaves answers the publishes of its clients before it closes their connections', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const leaver = cluster.nodes[0]!;
  const { sink, session } = cluster.connect(leaver, '');
  leaver.core.drain(cluster.now);
  let ref = 0;
  while (sink.closed === undefined && ref < 10_000) {
    session.onMessage(
      { type: 'publish', ref: ++ref, messages: [{ channel: `room${ref % 50}`, data: '1' }] },
      cluster.now,
    );
    cluster.run(1);
  }
  t.is(leaver.core.state, 'draining');
  const answered = sink.sent.flatMap((m) => ('ref' in m ? [m.ref] : []));
  t.is(new Set(answered).size, ref);
});

test('no message is lost when a node drains while messages keep coming', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const [leaver, ...rest] = cluster.nodes;
  const outs: ReturnType<TestCluster['publish']>[] = [];
  const publishFor = (ms: number) => {
    for (let i = 0; i < ms / 5; i++) {
      outs.push(cluster.publish(rest[i % 2]!, `room${outs.length % 50}`, outs.length));
      cluster.run(5);
    }
  };
  publishFor(500);
  leaver!.core.drain(cluster.now);
  const startedAt = cluster.now;
  while (leaver!.core.state !== 'left' && cluster.now < startedAt + 9_000) publishFor(100);
  t.true(cluster.now - startedAt < 4_000, `left after ${cluster.now - startedAt} ms`);
  cluster.kill(leaver!);
  publishFor(200);
  cluster.run(2_000);
  t.deepEqual(
    outs.filter((out) => out.result?.ok !== true).map((out) => out.result),
    [],
  );
  const { sink, session } = cluster.connect(rest[0]!, 'z', { relay: true });
  for (let i = 0; i < 50; i++)
    session.onMessage({ type: 'subscribe', channel: `room${i}`, after: 'start' }, cluster.now);
  cluster.run(1_000);
  t.is(sink.entries.length, outs.length);
});

test('a publish to an owner that has just died goes to its successor once the table names one', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const owner = cluster.nodes.find((n) => n.core.id === cluster.nodes[0]!.core.locate('room').owner.id)!;
  const receiver = cluster.nodes.find((n) => n !== owner)!;
  cluster.kill(owner);
  cluster.run(5);
  t.is(receiver.core.locate('room').owner.id, owner.core.id);
  // the receiver does not learn that its frames to the dead owner are lost
  cluster.dropsFramesSilently = true;
  const out = cluster.publish(receiver, 'room', 1);
  cluster.runUntil(() => receiver.core.locate('room').owner.id !== owner.core.id, 5_000);
  t.is(out.result, undefined);
  cluster.runUntil(() => out.result !== undefined, 1_000);
  t.like(out.result, { ok: true });
});

test('a reader on the node that receives a publish gets the message before the publisher gets the answer', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1);
  const [node] = cluster.nodes as [TestNode];
  const { sink } = cluster.connect(node, 'alice');
  cluster.run(50);
  const receivedBefore: number[] = [];
  const done = () => void receivedBefore.push(sink.entries.length);
  const request = { channel: '@alice', user: '', publisher: '', seq: 0, data: '1', firstTriedAt: cluster.now, done };
  for (const explicitId of ['a', 'b']) node.core.publish({ ...request, explicitId }, cluster.now);
  cluster.run(5);
  t.deepEqual(receivedBefore, [2, 2]);
});

test('history from any node has the requested number of messages, or as many as fit into one answer', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { channels: { history: { messages: 5_000, bytes: 1e9, ageMs: 1e7 } } });
  const other = cluster.nodes.find((node) => !node.core.homeOf('room').self)!;
  const read = (after: string, limit: number) => {
    let result: Parameters<ResultCallback<HistoryResult>>[0] | undefined;
    other.core.history(
      'room',
      after,
      limit,
      (answer) => {
        result = answer;
      },
      cluster.now,
    );
    cluster.runUntil(() => result !== undefined, 200);
    if (result?.ok !== true) throw new Error('not answered');
    return result.value;
  };
  for (let i = 0; i < 1_200; i++) cluster.publish(cluster.nodes[i % 3]!, 'room', i);
  cluster.run(500);
  // '' reads the newest messages
  t.is(read('', 1_000).entries.length, 1_000);
  const first = read('start', 1_000);
  t.deepEqual([first.entries.length, first.gap], [1_000, false]);
  const rest = read(formatPosition(first.position), 1_000);
  t.deepEqual([rest.entries.length, rest.gap], [200, false]);
  t.is(new Set([...first.entries, ...rest.entries].map((e) => e.data)).size, 1_200);
  t.deepEqual(read('now', 10), { entries: [], position: rest.position, gap: false, gapReason: undefined });
  const large = 'x'.repeat(60_000);
  for (let i = 0; i < 400; i++) cluster.publish(cluster.nodes[i % 3]!, 'room', large);
  cluster.run(500);
  // a node reads until it has `historyAnswerBytes`, and its last read may add `catchUpReadBytes` and one entry
  const entriesMax = 1 + (LIMITS.historyAnswerBytes + LIMITS.catchUpReadBytes) / large.length;
  let received = 0;
  for (let position = formatPosition(rest.position); received < 400;) {
    const part = read(position, 1_000);
    t.true(part.entries.length > 0 && part.entries.length <= entriesMax);
    received += part.entries.length;
    position = formatPosition(part.position);
  }
  t.is(received, 400);
});

test('a node that cannot write the messages of a peer to its journal stops, instead of closing the link with the peer', (t) => {
  const cluster = new TestCluster();
  const fullDisks = new Set<number>();
  cluster.onWriting = (index) => {
    if (fullDisks.has(index)) throw new JournalError('no space left');
  };
  cluster.startAll(2);
  const receiver = cluster.nodes.find((n) => !n.core.homeOf('room').self)!;
  const first = cluster.publish(receiver, 'room', 1);
  cluster.runUntil(() => first.result !== undefined, 100);
  t.true(first.result?.ok);
  fullDisks.add(receiver.index);
  // the owner replicates the message to the receiver, which would answer the publisher once it has stored it
  const second = cluster.publish(receiver, 'room', 2);
  t.throws(() => cluster.run(100), { instanceOf: JournalError });
  t.is(second.result, undefined);
});

test('a publish with the highest possible age costs no link', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const results: boolean[] = [];
  const message = { user: '', explicitId: 'x', publisher: '', seq: 0, data: '1' };
  const firstTriedAt = cluster.now - Number.MAX_SAFE_INTEGER;
  cluster.run(10);
  for (let i = 0; i < 9; i++) {
    const done = ({ ok }: { ok: boolean }): void => void results.push(ok);
    cluster.nodes[0]!.core.publish({ ...message, channel: `room:${i}`, firstTriedAt, done }, cluster.now);
  }
  cluster.run(100);
  t.deepEqual(results, Array(9).fill(true));
});

test('a lone node commits a flood of publishes within the turn, each in its journal before it is delivered and answered', (t) => {
  const cluster = new TestCluster();
  let journal = '';
  cluster.onWriting = (_, record) => {
    journal += Buffer.from(record).toString('latin1');
  };
  const node = cluster.start();
  const { sink } = cluster.connect(node, 'ann');
  cluster.run(100);
  const texts = Array.from({ length: 200 }, (_, i) => `text ${i}.`);
  const sent = texts.map((text) => cluster.publish(node, '@ann', text));
  const answered = sent.filter(({ result }) => result?.ok).length;
  t.true(answered > 100 && answered < 200, `${answered} answers`);
  t.is(sink.entries.length, answered);
  t.true(journal.includes(texts[answered - 1]!));
  cluster.run(1);
  t.true(sent.every(({ result }) => result?.ok));
  t.deepEqual(
    sink.entries.map(({ data }) => data),
    texts,
  );
});

test('an error while a flood is committed reaches the flush of the turn, which stops the node, and no publisher', (t) => {
  const cluster = new TestCluster();
  const node = cluster.start();
  const { sink } = cluster.connect(node, 'ann');
  cluster.run(100);
  sink.entry = () => {
    throw new Error('a bug');
  };
  t.notThrows(() => Array.from({ length: 200 }, (_, i) => cluster.publish(node, '@ann', i)));
  t.throws(() => cluster.run(1), { message: 'a bug' });
});

test('a publish to an idle owner sets no timer that is due before its commit', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  cluster.run(4_000);
  const owner = cluster.nodes.find(({ core }) => core.homeOf('room').self)!;
  for (let i = 0; i < 10; i++) {
    cluster.run(333);
    const publish = cluster.publish(owner, 'room', i);
    owner.core.flush(cluster.now);
    t.true(owner.core.nextWakeAt() > cluster.now);
    cluster.runUntil(() => publish.result?.ok === true, 10);
  }
});
