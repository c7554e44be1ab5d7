/** The application gets each message once and in order, or a gap. `1~${L1}.4` is the position after entry 4 of log L1. */
import test from 'ava';
import { CLIENT_LIMITS } from '../../../lib/client/core/limits.js';
import { L1, L2, message, ScriptedClient } from './script.js';

/** A connected client whose subscription to `room` is active. */
function subscribedClient(after?: string): ScriptedClient {
  const s = new ScriptedClient().start();
  s.core.subscribe('room', after);
  s.accept();
  s.confirmSubscriptions();
  return s;
}

/** The client loses its connection, and opens the next one within 200 ms. */
function reconnect(s: ScriptedClient): void {
  s.lose(s.newestConnection);
  s.advance(1_000);
  s.accept();
}

test('a client that reconnects continues after the last message it has', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'm1', `${L1}.1`), message('room', 'm2', `${L1}.4`));
  reconnect(s);
  t.deepEqual(s.takeSent(s.newestConnection, 'subscribe'), [
    { type: 'subscribe', channel: 'room', after: `1~${L1}.4` },
  ]);
  s.receive(s.newestConnection, { type: 'subscribed', channel: 'room', position: `1~${L1}.4`, recovered: true });
  s.receive(s.newestConnection, message('room', 'm2', `${L1}.4`), message('room', 'm3', `${L1}.5`));
  t.deepEqual(s.seen, ['m1', 'm2', 'm3']);
});

test('a subscription from `now` resumes where it began, even if no message has arrived', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('room', 'now');
  s.accept();
  s.confirmSubscriptions(s.newestConnection, `1~${L1}.7`);
  reconnect(s);
  t.like(s.takeSent(s.newestConnection, 'subscribe')[0], { after: `1~${L1}.7` });
});

test('an empty channel has a position too, so a client does not skip messages published while it is away', (t) => {
  const s = subscribedClient('now');
  reconnect(s);
  t.like(s.takeSent(s.newestConnection, 'subscribe')[0], { after: '1~' });
  t.is(s.core.readers.export().channels['room']!.position, '1~');
});

test('a subscription that is not active yet is exported with the start that the application chose', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('room', 'now');
  const { channels } = s.core.readers.export();
  t.is(channels['room']!.position, 'now');
  t.is(s.core.readers.get('room')?.knownPosition, undefined);
  const next = new ScriptedClient({}, { version: 1, channels }).start();
  next.core.subscribe('room');
  next.accept();
  t.like(next.takeSent(next.newestConnection, 'subscribe')[0], { after: 'now' });
});

test('a subscription from `start` also gets the messages before the position that the node reports', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('room', 'start');
  s.accept();
  s.confirmSubscriptions(s.newestConnection, `1~${L1}.3`);
  s.receive(
    s.newestConnection,
    message('room', 'm1', `${L1}.1`),
    message('room', 'm2', `${L1}.2`),
    message('room', 'm3', `${L1}.3`),
  );
  t.deepEqual(s.seen, ['m1', 'm2', 'm3']);
});

test('the position names every log from which the client has a message', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'm1', `${L1}.1`), message('room', 'm2', `${L2}.1~${L1}.1`));
  s.receive(s.newestConnection, message('room', 'm3', `${L1}.2~${L2}.1`), message('room', 'm2', `${L2}.1~${L1}.1`));
  t.deepEqual(s.seen, ['m1', 'm2', 'm3']);
  t.is(s.core.readers.get('room')?.knownPosition, `1~${L2}.1~${L1}.2`);
});

test('the position of a message also names logs that the client knows but the node does not', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'm1', `${L1}.1`), message('room', 'm2', `${L2}.1~${L1}.1`));
  // the node does not know L2 yet, so the position that it sends does not name it
  s.receive(s.newestConnection, message('room', 'm3', `${L1}.2`));
  const position = s.messages[2]!.position;
  t.true(position.includes(`${L1}.2`) && position.includes(`${L2}.1`), position);
});

test('a message that was stored in two logs is delivered once', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'p.1', `${L1}.1`, ['publisher', 1]));
  s.receive(s.newestConnection, message('room', 'p.1', `${L2}.1~${L1}.1`, ['publisher', 1]));
  s.receive(s.newestConnection, message('room', 'p.2', `${L2}.2~${L1}.1`, ['publisher', 2]));
  t.deepEqual(s.seen, ['p.1', 'p.2']);
});

test('messages with the same id in two logs are delivered once, whether or not the publisher numbers them', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'order-1', `${L1}.1`), message('room', 'order-1', `${L2}.1~${L1}.1`));
  s.receive(s.newestConnection, message('room', 'order-1', `${L2}.2~${L1}.1`, ['publisher', 1]));
  s.receive(s.newestConnection, message('room', 'next', `${L2}.3~${L1}.1`, ['publisher', 2]));
  t.deepEqual(s.seen, ['order-1', 'next']);
});

test('a message published again in a new publisher session is recognised by its id, whichever of the two arrives first', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'publisher.1', `${L1}.1`, ['publisher', 1]));
  s.receive(s.newestConnection, message('room', 'publisher.1', `${L2}.1~${L1}.1`, ['session2', 1]));
  s.receive(s.newestConnection, message('room', 'publisher.2', `${L2}.2~${L1}.1`, ['session2', 2]));
  s.receive(s.newestConnection, message('room', 'publisher.2', `${L1}.2~${L2}.2`, ['publisher', 2]));
  s.receive(s.newestConnection, message('room', 'publisher.3', `${L1}.3~${L2}.2`, ['publisher', 3]));
  t.deepEqual(s.seen, ['publisher.1', 'publisher.2', 'publisher.3']);
});

test("a publisher's missing message is fetched by subscribing again from before it", (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'p.1', `${L1}.1`, ['publisher', 1]));
  // p.2 is lost on the way, and q.1, from another publisher, moves the position past it
  s.receive(s.newestConnection, message('room', 'q.1', `${L1}.3`, ['another1', 1]));
  s.receive(s.newestConnection, message('room', 'p.3', `${L1}.4`, ['publisher', 3]));
  t.deepEqual(s.takeSent(s.newestConnection, 'subscribe'), [
    { type: 'subscribe', channel: 'room', after: `1~${L1}.1` },
  ]);
  s.receive(s.newestConnection, message('room', 'p.4', `${L1}.5`, ['publisher', 4]));
  t.deepEqual(s.seen, ['p.1', 'q.1'], 'messages of the earlier subscription are dropped');
  s.receive(s.newestConnection, { type: 'subscribed', channel: 'room', position: `1~${L1}.1`, recovered: true });
  s.receive(s.newestConnection, message('room', 'p.2', `${L1}.2`, ['publisher', 2]));
  s.receive(s.newestConnection, message('room', 'q.1', `${L1}.3`, ['another1', 1]));
  s.receive(s.newestConnection, message('room', 'p.3', `${L1}.4`, ['publisher', 3]));
  s.receive(s.newestConnection, message('room', 'p.4', `${L1}.5`, ['publisher', 4]));
  t.deepEqual(s.seen, ['p.1', 'q.1', 'p.2', 'p.3', 'p.4']);
});

test('if a missing message does not come after several attempts, a gap is reported before the next message', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'p.1', `${L1}.1`, ['publisher', 1]));
  for (let tries = 0; tries <= CLIENT_LIMITS.rereadsMax; tries++) {
    s.receive(s.newestConnection, message('room', 'p.3', `${L1}.3`, ['publisher', 3]));
    s.confirmSubscriptions();
  }
  t.deepEqual(s.seen, ['p.1', 'gap:lost', 'p.3']);
});

test('after a gap, the client accepts one jump in the numbers of each publisher', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'p.1', `${L1}.1`, ['publisher', 1]));
  s.receive(s.newestConnection, { type: 'gap', channel: 'room', reason: 'size', position: `1~${L1}.4` });
  s.receive(s.newestConnection, message('room', 'p.5', `${L1}.5`, ['publisher', 5]));
  t.deepEqual(s.seen, ['p.1', 'gap:size', 'p.5']);
  // the second jump means that p.6 is missing
  s.receive(s.newestConnection, message('room', 'p.7', `${L1}.7`, ['publisher', 7]));
  t.is(s.takeSent(s.newestConnection, 'subscribe').length, 1);
});

test('the first message from a publisher may have any number', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'p.7', `${L1}.1`, ['publisher', 7]));
  t.deepEqual(s.seen, ['p.7']);
});

test('while two connections overlap, a gap on one is not reported if the other has delivered the messages', (t) => {
  const s = subscribedClient();
  const old = s.newestConnection;
  s.receive(old, message('room', 'm1', `${L1}.1`));
  s.receive(old, { type: 'move', url: 'http://b', afterMs: 0, deadlineMs: 9_000 });
  s.advance(1);
  const newer = s.accept();
  s.receive(old, message('room', 'm2', `${L1}.2`), message('room', 'm3', `${L1}.3`));
  // without an answer to this, the move does not finish, so both connections stay open
  s.core.subscribe('never-answered');
  s.receive(newer, { type: 'subscribed', channel: 'room', position: `1~${L1}.1`, recovered: false });
  s.receive(newer, { type: 'gap', channel: 'room', reason: 'size', position: `1~${L1}.2` });
  s.receive(newer, message('room', 'm3', `${L1}.3`), message('room', 'm4', `${L1}.4`));
  t.deepEqual(s.seen, ['m1', 'm2', 'm3', 'm4']);
});

test('while two connections overlap, a gap in a lost log that has returned is reported, so that the state is loaded again', (t) => {
  const s = subscribedClient();
  const old = s.newestConnection;
  s.receive(old, message('room', 'm1', `${L1}.2`));
  s.receive(old, { type: 'gap', channel: 'room', reason: 'lost', position: `1~${L1}-.2~${L1}.1` });
  s.receive(old, { type: 'move', url: 'http://b', afterMs: 0, deadlineMs: 9_000 });
  s.advance(1);
  const newer = s.accept();
  s.core.subscribe('never-answered');
  s.receive(newer, { type: 'subscribed', channel: 'room', position: `1~${L1}-.2~${L1}.1`, recovered: true });
  s.receive(newer, { type: 'gap', channel: 'room', reason: 'size', position: `1~${L1}-.2~${L1}.2` });
  t.deepEqual(s.seen, ['m1', 'gap:lost', 'gap:size']);
});

test('a final refusal ends a subscription with the reason, but after a temporary one the client subscribes again', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('secret');
  s.core.subscribe('busy');
  const connection = s.accept();
  s.takeSent(connection, 'subscribe');
  s.receive(connection, {
    type: 'error',
    channel: 'secret',
    error: { code: 'forbidden', message: 'no', retry: false },
  });
  s.receive(connection, {
    type: 'error',
    channel: 'busy',
    error: { code: 'overloaded', message: 'later', retry: true },
  });
  t.like(s.ended, [{ channel: 'secret', error: { code: 'forbidden' } }]);
  s.advance(1_000);
  t.deepEqual(
    s.takeSent(connection, 'subscribe').map(({ channel }) => channel),
    ['busy'],
  );
  s.receive(connection, { type: 'subscribed', channel: 'busy', position: '1~', recovered: true });
  s.receive(connection, message('busy', 'm1', `${L1}.1`));
  t.deepEqual(s.seen, ['m1']);
});

const FORBIDDEN = { code: 'forbidden', message: 'no', retry: false } as const;

/** A client that may not read `room` with its first token, and so has asked the application for a second one. */
function refusedClient(): ScriptedClient {
  const s = new ScriptedClient({ token: 'callback' }).start();
  s.core.setToken('t1', s.now);
  s.core.subscribe('room', 'start');
  s.accept();
  s.takeSent(s.newestConnection, 'subscribe');
  s.receive(s.newestConnection, { type: 'error', channel: 'room', error: FORBIDDEN });
  return s;
}

test('if the token does not allow a channel, the client subscribes once more with a new token', (t) => {
  const s = refusedClient();
  t.is(s.tokensRequested, 2);
  t.false(s.core.isFullySubscribed);
  s.core.setToken('t2', s.now);
  t.deepEqual(s.newestConnection.sent.slice(-2), [
    { type: 'refresh', token: 't2' },
    { type: 'subscribe', channel: 'room', after: 'start' },
  ]);
  s.confirmSubscriptions();
  t.true(s.core.isFullySubscribed);
  t.deepEqual(s.ended, []);
});

test('a subscription ends if the new token does not allow the channel either', (t) => {
  const s = refusedClient();
  s.core.setToken('t2', s.now);
  s.receive(s.newestConnection, { type: 'error', channel: 'room', error: FORBIDDEN });
  t.is(s.tokensRequested, 2);
  t.like(s.ended, [{ channel: 'room', error: { code: 'forbidden' } }]);
});

test('a refused subscription ends if the application has no new token', (t) => {
  const s = refusedClient();
  s.core.tokenFailed('not logged in', s.now);
  t.like(s.ended, [{ channel: 'room', error: { code: 'forbidden' } }]);
});

test('if access is revoked after the subscription was active, it ends, and the client does not ask for another token', (t) => {
  const s = refusedClient();
  s.core.setToken('t2', s.now);
  s.confirmSubscriptions();
  s.receive(s.newestConnection, { type: 'error', channel: 'room', error: FORBIDDEN });
  t.is(s.tokensRequested, 2);
  t.like(s.ended, [{ channel: 'room', error: { code: 'forbidden' } }]);
});

test('after unsubscribing and subscribing again, messages of the first subscription are dropped', (t) => {
  const s = subscribedClient();
  s.core.readers.unsubscribe('room');
  s.core.subscribe('room', 'start');
  // still on its way from the first subscription
  s.receive(s.newestConnection, message('room', 'm5', `${L1}.5`));
  s.receive(s.newestConnection, { type: 'unsubscribed', channel: 'room' });
  s.receive(s.newestConnection, { type: 'subscribed', channel: 'room', position: '1~', recovered: true });
  s.receive(s.newestConnection, message('room', 'm1', `${L1}.1`));
  t.deepEqual(s.seen, ['m1']);
  t.deepEqual(s.ended, []);
});

test('a client created with the exported state of another one continues there and repeats no message', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'p.1', `${L1}.1`, ['publisher', 1]), message('room', 'x', `${L1}.2`));
  const exported = JSON.parse(JSON.stringify(s.core.readers.export()));
  const next = new ScriptedClient({}, exported).start();
  next.core.subscribe('room');
  next.accept();
  t.like(next.takeSent(next.newestConnection, 'subscribe')[0], { after: `1~${L1}.2` });
  next.receive(next.newestConnection, { type: 'subscribed', channel: 'room', position: `1~${L1}.2`, recovered: true });
  next.receive(next.newestConnection, message('room', 'p.1', `${L2}.1~${L1}.2`, ['publisher', 1]));
  next.receive(next.newestConnection, message('room', 'x', `${L2}.2~${L1}.2`));
  next.receive(next.newestConnection, message('room', 'p.2', `${L2}.3~${L1}.2`, ['publisher', 2]));
  t.deepEqual(next.seen, ['p.2']);
});

test('a gap removes lost logs from the position, but does not lower it in the others', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'm1', `${L1}.1`), message('room', 'm2', `${L2}.9~${L1}.1`));
  // the position of the gap does not name L1, so that log is lost
  s.receive(s.newestConnection, { type: 'gap', channel: 'room', reason: 'lost', position: `1~${L2}.3` });
  t.is(s.core.readers.get('room')?.knownPosition, `1~${L2}.9`);
});

test('a client that reconnects does not name lost logs in its position, so that it does not get the same gap again', (t) => {
  const s = subscribedClient();
  s.receive(s.newestConnection, message('room', 'm1', `${L1}.1`));
  s.receive(s.newestConnection, { type: 'gap', channel: 'room', reason: 'unknown', position: `1~${L2}.3` });
  reconnect(s);
  t.deepEqual(s.takeSent(s.newestConnection, 'subscribe'), [
    { type: 'subscribe', channel: 'room', after: `1~${L2}.3` },
  ]);
});

test('after the history was deleted, an id is free again, and a repeated deletion changes nothing', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('room');
  const connection = s.accept();
  s.confirmSubscriptions();
  const clear = (vector: string) => ({ ...message('room', 'clear', vector), data: null, delete: true }) as const;
  s.receive(connection, message('room', 'a', `${L1}.1`), clear(`${L1}.2`), message('room', 'a', `${L1}.3`));
  s.receive(connection, clear(`${L2}.1~${L1}.3`), message('room', 'a', `${L2}.2~${L1}.3`));
  t.deepEqual(s.seen, ['a', 'clear', 'a']);
});

test('a second `subscribed` with `ended` ends an active subscription', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('room');
  const connection = s.accept();
  s.confirmSubscriptions();
  s.receive(connection, { type: 'subscribed', channel: 'room', position: '1~', recovered: true, ended: true });
  t.deepEqual(s.ended, [{ channel: 'room', error: undefined }]);
});
