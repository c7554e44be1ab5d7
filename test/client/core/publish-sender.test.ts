/** A publish ends as stored, refused or unknown. A publisher's sequence number never refers to two messages. */

import test from 'ava';
import { WINDOW_BYTES_MIN } from '../../../lib/base/ephemeral-window.js';
import { plainError } from '../../../lib/base/error-meanings.js';
import type { ErrorCode } from '../../../lib/base/errors.js';
import { LIMITS } from '../../../lib/base/limits.js';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import type { ClientMessageOf, PublishItem, PublishOutcome } from '../../../lib/wire/messages.js';
import { ScriptedClient, type ScriptedConnection } from './script.js';

type Frame = ClientMessageOf<'publish'>;

/** After this time every publish has passed its deadline. */
const PAST_DEADLINE_MS = TIMEOUTS.publishDeadlineMs + 1_000;

// for `answer`: what the node reports about one message
const stored = (item: PublishItem): PublishOutcome => ({
  id: item.id ?? `${item.publisher}.${item.seq}`,
  channel: item.channel,
  position: '1~log-id-1.1',
  copies: 2,
});
const refused = (code: ErrorCode): PublishOutcome => ({ error: plainError(code).toBody() });

function connected(): { s: ScriptedClient; connection: ScriptedConnection } {
  const s = new ScriptedClient({ urls: ['http://a', 'http://b'] }).start();
  return { s, connection: s.accept() };
}

/** Loses the connection. The client opens the next one within 200 ms. */
function reconnect(s: ScriptedClient, connection: ScriptedConnection): ScriptedConnection {
  s.lose(connection);
  s.advance(1_000);
  return s.accept();
}

/** The publish frames that the client has sent on its newest connection since the last call. */
function takeFrames(s: ScriptedClient): Frame[] {
  s.flush();
  return s.takeSent(s.newestConnection, 'publish');
}

function answer(
  s: ScriptedClient,
  connection: ScriptedConnection,
  frame: Frame,
  outcome: (item: PublishItem) => PublishOutcome,
): void {
  s.receive(connection, { type: 'published', ref: frame.ref, results: frame.messages.map(outcome) });
}

const seqsOf = (frame: Frame): number[] => frame.messages.map((item) => item.seq!);

/** A client that has just uploaded so much that pacing no longer limits it. */
function onFastLink(): ReturnType<typeof connected> {
  const { s, connection } = connected();
  for (let i = 0; i < 100; i++) {
    s.publish('warm-up', 'x'.repeat(60_000));
    answer(s, connection, takeFrames(s)[0]!, stored);
  }
  return { s, connection };
}

test('large messages wait until earlier ones are answered, also in other channels', (t) => {
  const { s, connection } = onFastLink();
  for (let i = 0; i < 100; i++) s.publish(`room:${i}`, 'x'.repeat(60_000));
  const first = takeFrames(s);
  for (const frame of first) answer(s, connection, frame, stored);
  t.deepEqual(
    [first, takeFrames(s)].map((frames) => frames.flatMap(({ messages }) => messages).length),
    [67, 33],
  );
});

test('messages published in one turn of the event loop are sent in one frame, and each channel has its own numbers', (t) => {
  const { s, connection } = connected();
  const results = [s.publish('a', '1'), s.publish('b', '2'), s.publish('a', '3')];
  const [frame, ...more] = takeFrames(s);
  t.deepEqual(more, []);
  const { messages } = frame!;
  t.deepEqual(
    messages.map(({ channel, seq, data }) => [channel, seq, data]),
    [
      ['a', 1, '1'],
      ['a', 2, '3'],
      ['b', 1, '2'],
    ],
  );
  t.is(messages[0]!.publisher, messages[1]!.publisher);
  t.not(messages[0]!.publisher, messages[2]!.publisher);
  answer(s, connection, frame!, stored);
  t.true(results.every(({ outcome }) => outcome !== undefined && !('error' in outcome)));
});

test('a message whose id the application chose gets no number, and is sent alone to keep its place in the order', (t) => {
  const { s, connection } = connected();
  const results = [s.publish('a', '1'), s.publish('a', '2', 'order-7'), s.publish('a', '3'), s.publish('a', '4')];
  const sent: unknown[] = [];
  for (let more = takeFrames(s); more.length > 0; more = takeFrames(s)) {
    for (const frame of more) {
      sent.push(frame.messages.map(({ seq, id, data }) => [seq, id, data]));
      answer(s, connection, frame, stored);
    }
  }
  t.deepEqual(sent, [
    [[1, undefined, '1']],
    [[undefined, 'order-7', '2']],
    [
      [2, undefined, '3'],
      [3, undefined, '4'],
    ],
  ]);
  t.true(results.every(({ outcome }) => outcome !== undefined));
  const withId = s.publish('a', '5', 'order-8');
  const next = s.publish('a', '6');
  answer(s, connection, takeFrames(s)[0]!, () => refused('forbidden'));
  t.like(withId.outcome, { error: { code: 'forbidden' } });
  t.deepEqual(seqsOf(takeFrames(s)[0]!), [4], 'the refused message had no number, so none is missing');
  t.is(next.outcome, undefined);
});

test('up to 32 messages per channel are in flight, the rest wait', (t) => {
  const { s, connection } = connected();
  const results = Array.from({ length: 100 }, (_, i) => s.publish('a', String(i)));
  const [first] = takeFrames(s);
  t.is(first!.messages.length, 32);
  answer(s, connection, first!, stored);
  const [second] = takeFrames(s);
  t.deepEqual(
    seqsOf(second!),
    Array.from({ length: 32 }, (_, i) => i + 33),
  );
  answer(s, connection, second!, stored);
  answer(s, connection, takeFrames(s)[0]!, stored);
  answer(s, connection, takeFrames(s)[0]!, stored);
  t.true(results.every(({ outcome }) => outcome !== undefined));
});

test('up to 1,024 messages per client are in flight, and at most 16,384 more wait', (t) => {
  const { s, connection } = connected();
  // more than 1,024 in total, but only 32 per channel
  for (let i = 0; i < 40; i++) for (let n = 0; n < 32; n++) s.publish(`c${i}`, '0');
  const sent = takeFrames(s);
  t.is(
    sent.reduce((sum, frame) => sum + frame.messages.length, 0),
    1_024,
  );
  answer(s, connection, sent[0]!, stored);
  t.is(
    takeFrames(s).reduce((sum, frame) => sum + frame.messages.length, 0),
    sent[0]!.messages.length,
  );
  let last = s.publish('a', '0');
  for (let i = 0; i < 17_000; i++) last = s.publish('a', '0');
  t.like(last.outcome, { error: { code: 'overloaded' } });
});

test('a publish on a lost connection is sent again on the next one, with the same number', (t) => {
  const { s, connection } = connected();
  const result = s.publish('a', '1');
  const [first] = takeFrames(s);
  const next = reconnect(s, connection);
  const [again] = takeFrames(s);
  t.not(next.id, connection.id);
  t.like(again!.messages[0], { publisher: first!.messages[0]!.publisher!, seq: 1, data: '1' });
  t.true(again!.messages[0]!.ageMs! > 0);
  t.is(first!.messages[0]!.ageMs, undefined);
  answer(s, next, again!, stored);
  t.like(result.outcome, { copies: 2 });
});

test('a publish that is refused temporarily is sent again with the same number, after growing delays', (t) => {
  // with a second address, the client would move there
  const s = new ScriptedClient({ urls: ['http://a'] }).start();
  const connection = s.accept();
  const result = s.publish('a', '1');
  const attemptsMs: number[] = [];
  const start = s.now;
  while (s.now < start + 10_000) {
    for (const frame of takeFrames(s)) {
      attemptsMs.push(s.now - start);
      t.deepEqual(seqsOf(frame), [1]);
      answer(s, connection, frame, () => refused('copies'));
    }
    s.advance(10);
  }
  t.is(result.outcome, undefined);
  // the first delay is at most 50 ms, the later ones up to a second
  t.true(attemptsMs[1]! <= 60 && attemptsMs.length > 10 && attemptsMs.length < 30, attemptsMs.join());
  s.advance(2_000);
  answer(s, connection, takeFrames(s)[0]!, stored);
  t.like(result.outcome, { copies: 2 });
});

test('if a message is refused because an earlier one is not stored yet, both are sent again, in order', (t) => {
  const { s, connection } = connected();
  s.publish('a', '1');
  const [first] = takeFrames(s);
  s.publish('a', '2');
  const [second] = takeFrames(s);
  answer(s, connection, second!, () => refused('order'));
  answer(s, connection, first!, () => refused('moved'));
  s.advance(200);
  const [again] = takeFrames(s);
  t.deepEqual(seqsOf(again!), [1, 2]);
});

test('a publish not answered by its deadline ends as unknown, and the next one has a new publisher name', (t) => {
  const { s, connection } = connected();
  const unanswered = s.publish('a', '1');
  const name = takeFrames(s)[0]!.messages[0]!.publisher;
  const sentAt = s.now;
  while (s.now < sentAt + PAST_DEADLINE_MS) {
    s.advance(1_000);
    // the node is alive, so the client keeps the connection
    s.receive(connection, { type: 'pong' });
    for (const frame of takeFrames(s)) t.is(frame.messages[0]!.publisher, name);
  }
  t.like(unanswered.outcome, { error: { code: 'unknown', retry: false } });
  s.publish('a', '2');
  const [next] = takeFrames(s);
  t.not(next!.messages[0]!.publisher, name);
  t.deepEqual(seqsOf(next!), [1]);
});

test('a message that was never sent is reported at the deadline as not stored', (t) => {
  const s = new ScriptedClient().start();
  const result = s.publish('a', '1');
  s.advance(PAST_DEADLINE_MS);
  t.like(result.outcome, { error: { code: 'timeout' } });
  t.regex(JSON.stringify(result.outcome), /is not stored/);
});

test('after a final refusal, later messages that no node has stored are sent again under a new publisher name', (t) => {
  const { s, connection } = connected();
  const [refusedPublish, later] = [s.publish('a', '1'), s.publish('a', '2')];
  const [frame] = takeFrames(s);
  s.receive(connection, {
    type: 'published',
    ref: frame!.ref,
    results: [refused('forbidden'), refused('order')],
  });
  t.like(refusedPublish.outcome, { error: { code: 'forbidden' } });
  const [again] = takeFrames(s);
  t.deepEqual(seqsOf(again!), [1]);
  t.not(again!.messages[0]!.publisher, frame!.messages[0]!.publisher);
  // readers recognise it by this id, should a node have stored it after all
  t.like(again!.messages[0], { data: '2', id: `${frame!.messages[0]!.publisher}.2` });
  answer(s, connection, again!, stored);
  t.like(later.outcome, { copies: 2 });
});

test('if a message is refused after an unanswered attempt, it ends as unknown, and so do the messages after it', (t) => {
  const { s, connection } = connected();
  const results = [s.publish('a', '1'), s.publish('a', '2')];
  takeFrames(s);
  const next = reconnect(s, connection);
  const [again] = takeFrames(s);
  answer(s, next, again!, ({ seq }) => refused(seq === 1 ? 'forbidden' : 'order'));
  for (const { outcome } of results) t.like(outcome, { error: { code: 'unknown' } });
});

for (const [code, reported] of [
  ['exists', 'exists'],
  ['deleted', 'deleted'],
  ['refused', 'refused'],
  // an owner that was cut off may still have the first attempt
  ['keys-full', 'unknown'],
  ['ended', 'unknown'],
] as const) {
  test(`after an unanswered attempt, \`${code}\` is reported as \`${reported}\``, (t) => {
    const { s, connection } = connected();
    const result = s.publish('a', '1');
    takeFrames(s);
    answer(s, reconnect(s, connection), takeFrames(s)[0]!, () => refused(code));
    t.like(result.outcome, { error: { code: reported } });
  });
}

test('a claim in doubt fails at once, so that the next message to its channel is sent', (t) => {
  const { s, connection } = connected();
  const claim = s.publish('a', '1');
  const error = { ...plainError('unavailable').toBody(), subcode: 'claim-in-doubt' } as const;
  answer(s, connection, takeFrames(s)[0]!, () => ({ error }));
  t.deepEqual(claim.outcome, { error });
  s.publish('a', '2');
  t.like(takeFrames(s)[0]!.messages, [{ data: '2', seq: 1 }]);
});

for (const code of ['too-many', 'draining'] as const) {
  test(`an attempt that ended with \`${code}\` does not hide a later refusal`, (t) => {
    const { s, connection } = connected();
    const result = s.publish('a', '1');
    answer(s, connection, takeFrames(s)[0]!, () => refused(code));
    s.advance(100);
    answer(s, connection, takeFrames(s)[0]!, () => refused('keys-full'));
    t.like(result.outcome, { error: { code: 'keys-full' } });
  });
}

/** Publishes to these channels at a node that stores one message a second. Returns the codes of the failures. */
function failuresAtSlowNode(channels: readonly string[], publishDeadlineMs?: number): string[] {
  const s = new ScriptedClient({ publishDeadlineMs }).start();
  const connection = s.accept();
  const results = channels.map((channel) => s.publish(channel, '1'));
  while (results.some(({ outcome }) => outcome === undefined)) {
    const frames = takeFrames(s);
    s.advanceWithHeartbeats(connection, 1_000);
    const first = frames[0]?.messages[0];
    for (const frame of frames)
      answer(s, connection, frame, (item) => (item === first ? stored(item) : refused('too-many')));
  }
  return results.flatMap(({ outcome }) => ('error' in outcome! ? [outcome.error.code] : []));
}

test('a backlog that is being stored does not miss the default deadline, in one channel or in many', (t) => {
  t.deepEqual(failuresAtSlowNode(Array(100).fill('a')), []);
  t.deepEqual(failuresAtSlowNode(Array.from({ length: 100 }, (_, i) => `c${i}`)), []);
});

test('a deadline that the application has set is not extended', (t) => {
  t.true(failuresAtSlowNode(Array(100).fill('a'), 30_000).length >= 70);
});

test('successes in other channels do not extend the deadline of a channel that fails', (t) => {
  const { s, connection } = connected();
  const result = s.publish('down', '1');
  for (let ms = 0; ms < PAST_DEADLINE_MS; ms += 500) {
    s.publish('up', '1');
    for (const frame of takeFrames(s))
      answer(s, connection, frame, (item) => (item.channel === 'up' ? stored(item) : refused('copies')));
    s.advance(500);
  }
  t.like(result.outcome, { error: { code: 'unknown' } });
});

test('an answer that comes after the publish was sent again counts only if it is a success', (t) => {
  const { s, connection } = connected();
  const [a, b] = [s.publish('a', '1'), s.publish('b', '2')];
  const [first] = takeFrames(s);
  s.advanceWithHeartbeats(connection, TIMEOUTS.answerMs + 1_000);
  const [second] = takeFrames(s);
  answer(s, connection, second!, () => refused('too-many'));
  answer(s, connection, first!, (item) => (item.channel === 'a' ? stored(item) : refused('refused')));
  t.like(a.outcome, { copies: 2 });
  t.is(b.outcome, undefined);
  s.advance(100);
  answer(s, connection, takeFrames(s)[0]!, stored);
  t.like(b.outcome, { copies: 2 });
});

test('after a long pause, a publish begins a new session', (t) => {
  const { s, connection } = connected();
  const seqs = [0, TIMEOUTS.publisherIdleMs - 1, TIMEOUTS.publisherIdleMs - 1, TIMEOUTS.publisherIdleMs + 1].flatMap(
    (ms) => {
      s.advanceWithHeartbeats(connection, ms);
      s.publish('a', '1');
      const [frame] = takeFrames(s);
      answer(s, connection, frame!, stored);
      return seqsOf(frame!);
    },
  );
  t.deepEqual(seqs, [1, 2, 3, 1]);
});

test('if the nodes forgot an idle publisher, its next publish starts a new session without an error', (t) => {
  const { s, connection } = connected();
  s.publish('a', '1');
  answer(s, connection, takeFrames(s)[0]!, stored);
  const result = s.publish('a', '2');
  const [frame] = takeFrames(s);
  t.deepEqual(seqsOf(frame!), [2]);
  answer(s, connection, frame!, () => refused('publisher-unknown'));
  const [again] = takeFrames(s);
  t.deepEqual(seqsOf(again!), [1]);
  answer(s, connection, again!, stored);
  t.like(result.outcome, { copies: 2 });
});

test('if the nodes forgot the publisher after an unanswered attempt, the publish ends as unknown', (t) => {
  const { s, connection } = connected();
  const result = s.publish('a', '1');
  takeFrames(s);
  const next = reconnect(s, connection);
  answer(s, next, takeFrames(s)[0]!, () => refused('publisher-unknown'));
  t.like(result.outcome, { error: { code: 'unknown' } });
});

test('a publish during the pause of an idle channel is sent, even if another channel has retried meanwhile', (t) => {
  const { s, connection } = connected();
  const first = s.publish('a', '1');
  // after these failures, the next pause of `a` lasts at least 400 ms
  for (let i = 0; i < 3; i++) {
    answer(s, connection, takeFrames(s)[0]!, () => refused('timeout'));
    s.advance(500);
  }
  answer(s, connection, takeFrames(s)[0]!, () => refused('publisher-unknown'));
  t.like(first.outcome, { error: { code: 'unknown' } });
  s.publish('b', '1');
  answer(s, connection, takeFrames(s)[0]!, () => refused('timeout'));
  s.advance(100);
  answer(s, connection, takeFrames(s)[0]!, stored);

  s.publish('a', '2');
  t.deepEqual(takeFrames(s), []);
  s.advance(1_000);
  t.deepEqual(takeFrames(s).map(seqsOf), [[1]]);
});

test('if the first request of a session is lost, later messages wait for its retry, with growing pauses', (t) => {
  const { s, connection } = connected();
  const results = [s.publish('a', '1')];
  takeFrames(s);
  results.push(s.publish('a', '2'));
  const attempts: number[][] = [];
  for (let ms = 0; ms < PAST_DEADLINE_MS; ms += 20) {
    for (const frame of takeFrames(s)) {
      const isKnown = attempts.push(seqsOf(frame)) && attempts.flat().includes(1);
      answer(s, connection, frame, isKnown ? stored : () => refused('publisher-unknown'));
    }
    s.receive(connection, { type: 'pong' });
    s.advance(20);
  }
  t.like(results, [{ outcome: { copies: 2 } }, { outcome: { copies: 2 } }]);
  t.true(attempts.length < 40, `${attempts.length} attempts`);
});

test('if every attempt is answered with `publisher-unknown`, the retries are spaced out', (t) => {
  const { s, connection } = connected();
  const result = s.publish('a', '1');
  let attempts = 0;
  const end = s.now + PAST_DEADLINE_MS;
  while (s.now < end) {
    for (let more = takeFrames(s); more.length > 0; more = takeFrames(s)) {
      attempts += more.length;
      for (const frame of more) answer(s, connection, frame, () => refused('publisher-unknown'));
    }
    s.receive(connection, { type: 'pong' });
    s.advance(20);
  }
  t.true(attempts < 100, `${attempts} attempts`);
  t.like(result.outcome, { error: { code: 'publisher-unknown' } });
});

test('if a frame is refused as a whole, each of its messages is refused', (t) => {
  const { s, connection } = connected();
  const result = s.publish('a', '1');
  const [frame] = takeFrames(s);
  s.receive(connection, { type: 'error', ref: frame!.ref, error: plainError('too-large').toBody() });
  t.like(result.outcome, { error: { code: 'too-large' } });
});

test('frames stay below the size that a node accepts', (t) => {
  const { s } = onFastLink();
  const data = JSON.stringify('x'.repeat(60_000));
  for (let i = 0; i < 20; i++) s.publish('a', data);
  const sent = takeFrames(s);
  t.true(sent.length > 1);
  // a character takes up to three bytes in UTF-8
  for (const frame of sent) t.true(3 * JSON.stringify(frame).length < LIMITS.clientFrameBytesMax);
  t.deepEqual(
    sent.flatMap(seqsOf),
    Array.from({ length: 20 }, (_, i) => i + 1),
  );
});

test('unanswered queries are sent again on the next connection', (t) => {
  const { s, connection } = connected();
  const answers: unknown[] = [];
  s.core.query({ type: 'history', channel: 'a', limit: 5 }, (value) => answers.push(value), s.now);
  s.core.query({ type: 'presence', channel: 'a' }, (value) => answers.push(value), s.now);
  t.is(s.takeSent(connection, 'history').length, 1);
  const next = reconnect(s, connection);
  const [history] = s.takeSent(next, 'history');
  const [presence] = s.takeSent(next, 'presence');
  s.receive(next, { type: 'history', ref: history!.ref, messages: [], position: '1~', gap: false });
  s.receive(next, {
    type: 'presence',
    ref: presence!.ref,
    users: ['bob'],
    count: 1,
    members: [{ user: 'bob', states: [] }],
    anonymous: 0,
  });
  t.like(answers, [{ messages: [] }, { users: ['bob'] }]);
});

test('a query without an answer fails at its deadline', (t) => {
  const s = new ScriptedClient().start();
  const answers: unknown[] = [];
  s.core.query({ type: 'presence', channel: 'a' }, (value) => answers.push(value), s.now);
  s.advance(TIMEOUTS.queryMs + 1_000);
  t.like(answers, [{ error: { code: 'timeout' } }]);
});

for (const others of ['ended', 'order', 'publisher-unknown'] as const) {
  test(`all publishes to an ended channel fail with the first answer, if it says \`${others}\` for the later ones`, (t) => {
    const { s, connection } = connected();
    const results = Array.from({ length: 100 }, (_, n) => s.publish('job', String(n)));
    const retry = s.publish('job', '0', 'stored-before');
    answer(s, connection, takeFrames(s)[0]!, ({ seq }) => refused(seq === 1 ? 'ended' : others));
    for (const { outcome } of results) t.deepEqual(outcome, refused('ended'));
    answer(s, connection, takeFrames(s)[0]!, stored);
    t.like(retry.outcome, { id: 'stored-before' });
  });
}

test('`ended` does not fail a publish that began while the answer was on its way, because the channel may be cleared by then', (t) => {
  const { s, connection } = connected();
  s.publish('job', 'first');
  const [first] = takeFrames(s);
  s.advance(100);
  const later = s.publish('job', 'later');
  answer(s, connection, takeFrames(s)[0]!, () => refused('order'));
  answer(s, connection, first!, () => refused('ended'));
  answer(s, connection, takeFrames(s)[0]!, stored);
  t.like(later.outcome, { copies: 2 });
});

test('a refused publish does not delay the next one', (t) => {
  const { s, connection } = connected();
  for (let n = 0; n < 5; n++) {
    const result = s.publish('job', String(n));
    answer(s, connection, takeFrames(s)[0]!, () => refused('forbidden'));
    t.deepEqual(result.outcome, refused('forbidden'));
  }
});

for (const [firstError, outcome] of [
  ['order', 'a new session begins'],
  ['overloaded', 'the session continues'],
] as const) {
  test(`if the oldest message keeps getting \`${firstError}\` and the next one \`order\`, ${outcome}`, (t) => {
    const { s, connection } = connected();
    s.publish('a', 'acknowledged');
    const [first] = takeFrames(s);
    answer(s, connection, first!, stored);
    const results = [s.publish('a', '2'), s.publish('a', '3')];
    const judge = (item: PublishItem): PublishOutcome =>
      item.publisher === first!.messages[0]!.publisher ? refused(item.seq === 2 ? firstError : 'order') : stored(item);
    for (let ms = 0; ms < 6_000; ms += 100) {
      for (const frame of takeFrames(s)) answer(s, connection, frame, judge);
      s.advance(100);
    }
    const expected = firstError === 'order' ? true : undefined;
    t.deepEqual(
      results.map((result) => result.outcome && 'copies' in result.outcome),
      [expected, expected],
    );
  });
}

test('a message with `keep: false` is sent even if a callback publishes it during a flush', (t) => {
  const { s } = connected();
  // these messages fail as soon as their frame is full, because they are too large for the node
  s.core.manager.main!.messageSize = 1_000;
  const keyed = { channel: 'a', kind: 'ephemeral', key: 'k', data: '1'.repeat(60_000) } as const;
  s.core.publish(keyed, () => s.core.publish({ channel: 'a', kind: 'ephemeral', data: '2' }, () => {}, s.now), s.now);
  for (let i = 0; i < 5; i++) s.core.publish({ ...keyed, key: `k${i}` }, () => {}, s.now);
  t.like(takeFrames(s), [{ messages: [{ data: '2' }] }]);
});

/** Publishes an ephemeral message that fills the window of a link that is not known to be fast. Returns its frame. */
function fillUplink(s: ScriptedClient): Frame {
  s.core.publish({ channel: 'a', kind: 'ephemeral', data: '1'.repeat(WINDOW_BYTES_MIN) }, () => {}, s.now);
  return takeFrames(s)[0]!;
}

const sentData = (s: ScriptedClient) => takeFrames(s).flatMap(({ messages }) => messages.map(({ data }) => data));

test('on a slow uplink, a stored message passes ephemeral ones, of which the newest of each key follows', (t) => {
  const { s, connection } = connected();
  const unanswered = fillUplink(s);
  const outcomes: PublishOutcome[] = [];
  const publish = (item: Omit<PublishItem, 'channel'>) =>
    s.core.publish({ channel: 'a', ...item }, (outcome) => outcomes.push(outcome), s.now);
  for (let n = 0; n < 2_000; n++) publish({ kind: 'ephemeral', key: `k${n % 2}`, data: `${n}` });
  for (let n = 0; n < 2_000; n++) publish({ kind: 'ephemeral', data: '"typing"' });
  publish({ data: '"chat"' });
  t.deepEqual(sentData(s), ['"chat"']);
  s.advance(1_000);
  publish({ kind: 'ephemeral', key: 'k0', data: '2000' });
  s.advance(500);
  answer(s, connection, unanswered, stored);
  t.deepEqual(sentData(s), ['2000', '1999']);
  t.is(outcomes.filter((outcome) => !('error' in outcome)).length, 3_999);
});

test('an ephemeral value that waits is not sent after a stored value of its key', (t) => {
  const { s, connection } = connected();
  const unanswered = fillUplink(s);
  s.core.publish({ channel: 'a', kind: 'ephemeral', key: 'card', data: '"dragged"' }, () => {}, s.now);
  s.core.publish({ channel: 'a', key: 'card', data: '"dropped"' }, () => {}, s.now);
  answer(s, connection, unanswered, stored);
  t.deepEqual(sentData(s), ['"dropped"']);
});

for (const [story, refusalsMs, expected] of [
  ['is not reported if the new owner refuses only once', [100], []],
  ['is reported once if it follows a failover', [3_000], ['order']],
  ['is reported again if another failover restarts it', [3_000, 3_000], ['order', 'order']],
] as const) {
  test(`the wait for missing earlier messages ${story}`, (t) => {
    const { s, connection } = connected();
    const answerFor = (durationMs: number, outcome: (item: PublishItem) => PublishOutcome): void => {
      let frames = takeFrames(s);
      for (let ms = 0; frames.length === 0 && ms < 1_000; ms += 100) {
        s.advance(100);
        frames = takeFrames(s);
      }
      for (let ms = 0; ms < durationMs; ms += 100) {
        for (const frame of ms === 0 ? frames : takeFrames(s)) answer(s, connection, frame, outcome);
        s.advance(100);
      }
    };
    s.publish('a', 'acknowledged');
    answerFor(100, stored);

    const delayed = s.publish('a', 'delayed');
    for (const refusalMs of refusalsMs) {
      answerFor(6_000, () => refused('timeout'));
      answerFor(refusalMs, () => refused('order'));
    }
    t.deepEqual(
      s.problems.map(({ code }) => code),
      [...expected],
    );

    answerFor(100, stored);
    t.like(delayed.outcome, { copies: 2 });
  });
}

test('the application learns once why a publish with its own id keeps waiting', (t) => {
  const s = new ScriptedClient({ urls: ['http://a'] }).start();
  const connection = s.accept();
  s.core.publish({ channel: 'a', data: '1', id: 'again' }, () => t.fail(), s.now);
  for (let ms = 0; ms < 10_000; ms += 100) {
    for (const frame of takeFrames(s)) answer(s, connection, frame, () => refused('copies'));
    s.advance(100);
  }
  t.deepEqual(
    s.problems.map(({ code }) => code),
    ['copies'],
  );
});

for (const [firstError, code] of [
  ['overloaded', 'overloaded'],
  ['timeout', 'unknown'],
] as const) {
  test(`a publish that gets ${firstError} and is then refused until its deadline fails as ${code}, with the reason`, (t) => {
    const { s, connection } = connected();
    const [first, ...later] = Array.from({ length: 40 }, () => s.publish('a', '1'));
    for (let ms = 0; ms < PAST_DEADLINE_MS; ms += 10) {
      const refusal = refused(ms === 0 ? firstError : 'overloaded');
      for (const frame of takeFrames(s))
        answer(s, connection, frame, ({ seq }) => (seq === 1 ? refusal : refused('order')));
      s.advance(10);
    }
    t.like(first!.outcome, { error: { code } });
    t.true(JSON.stringify(first!.outcome).includes(plainError('overloaded').message));
    for (const { outcome } of later) t.deepEqual(outcome, refused('overloaded'));
  });
}

for (const channels of [1, 12]) {
  test(`at 8 kB/s, a burst of large messages to ${channels} channels is stored, and each is sent once`, (t) => {
    const { s, connection } = connected();
    const results = Array.from({ length: 12 }, (_, i) => s.publish(`c${i % channels}`, '1'.repeat(30_000)));
    const uplink = takeFrames(s);
    for (const frame of uplink) {
      s.advanceWithHeartbeats(connection, JSON.stringify(frame).length / 8);
      answer(s, connection, frame, stored);
      uplink.push(...takeFrames(s));
    }
    for (const { outcome } of results) t.like(outcome, { copies: 2 });
    t.is(uplink.flatMap(({ messages }) => messages).length, 12);
  });
}

test('on a fast link, the number of large messages in flight doubles with each round trip', (t) => {
  const { s, connection } = connected();
  for (let i = 0; i < 32; i++) s.publish('room', '1'.repeat(30_000));
  for (const expected of [2, 2, 4, 8, 16]) {
    const frames = takeFrames(s);
    t.is(frames.flatMap(({ messages }) => messages).length, expected);
    s.advance(20);
    for (const frame of frames) answer(s, connection, frame, stored);
  }
});
