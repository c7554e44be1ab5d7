/** How a client connects, follows redirects, backs off, and moves to another node. */

import test from 'ava';
import { plainError } from '../../../lib/base/error-meanings.js';
import { CLOSE, CLOSED_ABNORMALLY } from '../../../lib/base/errors.js';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { backoffMs } from '../../../lib/client/core/backoff.js';
import { CLIENT_LIMITS } from '../../../lib/client/core/limits.js';
import { NO_CLUSTER } from '../../../lib/core/clients/reachability.js';
import { L1, message, ScriptedClient } from './script.js';

const FALLBACKS = ['http://b', 'http://c'];
/** After this time the client has tried to connect again: its first backoff takes at most 200 ms (`backoffBaseMs`). */
const RECONNECT_MS = 1_000;

/** Nodes a and b redirect the client to each other, until it must ask one of them to relay. */
function redirectInCircle(s: ScriptedClient): void {
  for (let i = 0; i <= CLIENT_LIMITS.redirectsMax; i++) {
    s.core.onOpen(s.newestConnection.id, s.now);
    s.receive(s.newestConnection, { type: 'redirect', url: i % 2 === 0 ? 'http://b' : 'http://a', reason: 'home' });
  }
}

test('sends `connect`, and is connected once the node has answered', (t) => {
  const s = new ScriptedClient({ user: 'alice' }).start();
  t.is(s.newestConnection.url, 'http://a');
  s.accept({ user: 'alice' });
  t.deepEqual(s.takeSent(s.newestConnection, 'connect'), [
    { type: 'connect', heartbeats: true, user: 'alice', after: 'now' },
  ]);
  t.deepEqual(
    s.states.map(({ state }) => state),
    ['connecting', 'connected'],
  );
  s.receive(s.newestConnection, message('@alice', 'm1', `${L1}.1`));
  t.deepEqual(s.seen, [], 'messages before `subscribed` are dropped');
});

test("`connect` resumes the user's own channel, without a `subscribe`", (t) => {
  const s = new ScriptedClient({ user: 'alice' }).start();
  const first = s.accept({ user: 'alice' });
  s.receive(first, { type: 'subscribed', channel: '@alice', position: '1~', recovered: true });
  s.receive(first, message('@alice', 'm1', `${L1}.1`));
  s.lose(first);
  s.advance(RECONNECT_MS);
  s.accept({ user: 'alice' });
  t.deepEqual(s.takeSent(s.newestConnection, 'connect'), [
    { type: 'connect', heartbeats: true, user: 'alice', after: `1~${L1}.1` },
  ]);
  t.deepEqual(s.takeSent(s.newestConnection, 'subscribe'), []);
  t.deepEqual(s.seen, ['m1']);
});

/** The addresses that the client tries in a minute in which no node answers. */
function addressesTried(s: ScriptedClient): string[] {
  const tried = new Set<string>();
  for (let seconds = 0, seen = s.connections.length; seconds < 60; seconds++) {
    s.advance(1_000);
    if (s.connections.length === seen) continue;
    seen = s.connections.length;
    tried.add(s.newestConnection.url);
    s.lose(s.newestConnection);
  }
  return [...tried].sort();
}

/** The configured node a dies, and the client continues at b. */
function failOverToB(): ScriptedClient {
  const s = new ScriptedClient().start();
  s.lose(s.accept({ next: ['http://b'] }));
  s.advance(RECONNECT_MS);
  s.accept({ next: ['http://a'] });
  s.receive(s.newestConnection, { type: 'next', next: [], spreadMs: 0 });
  return s;
}

test('a client keeps trying the node that it was last on, although no node recommends it', (t) => {
  const s = failOverToB();
  s.lose(s.newestConnection);
  t.deepEqual(addressesTried(s), ['http://a', 'http://b']);
});

test('a client keeps trying its last node after that has sent it to a dead one', (t) => {
  const redirected = failOverToB();
  redirected.receive(redirected.newestConnection, { type: 'redirect', url: 'http://c', reason: 'home' });
  redirected.lose(redirected.newestConnection);
  t.deepEqual(addressesTried(redirected), ['http://a', 'http://b']);

  const moved = failOverToB();
  const old = moved.newestConnection;
  moved.receive(old, { type: 'move', url: 'http://c', afterMs: 0, deadlineMs: 5_000 });
  moved.advance(1);
  moved.lose(old);
  moved.lose(moved.newestConnection);
  t.deepEqual(addressesTried(moved), ['http://a', 'http://b']);
});

test('over HTTP, the last node is the one that has served the stream, also after it has lost its peers', (t) => {
  const s = new ScriptedClient().start();
  const connection = s.accept({ node: '' });
  for (const next of [['http://a'], []]) s.accept({ node: 'b', url: 'http://b', next }, connection);
  s.lose(connection);
  t.deepEqual(addressesTried(s), ['http://a', 'http://b']);
});

test('a client never tries the private address of a single node behind a proxy', (t) => {
  const s = new ScriptedClient().start();
  const connection = s.accept({ node: '', url: 'http://private' });
  s.accept({ url: 'http://private' }, connection);
  s.lose(connection);
  t.deepEqual(addressesTried(s), ['http://a']);
});

test('follows a redirect immediately', (t) => {
  const s = new ScriptedClient({ user: 'alice' }).start();
  s.core.onOpen(s.newestConnection.id, s.now);
  s.receive(s.newestConnection, { type: 'redirect', url: 'http://b', reason: 'home' });
  t.is(s.connections.length, 2);
  t.is(s.connections[0]!.closedWith, CLOSE.normal);
  t.is(s.newestConnection.url, 'http://b');
  s.accept({ user: 'alice' });
  t.is(s.core.state.state, 'connected');
});

test('a client that is redirected in a circle follows five redirects, and at the sixth asks the node to relay', (t) => {
  const s = new ScriptedClient({ user: 'alice' }).start();
  redirectInCircle(s);
  t.is(s.connections.length, 7);
  t.is(s.newestConnection.url, 'http://b', 'the node that redirected it last');
  s.accept({ user: 'alice' });
  t.deepEqual(s.takeSent(s.newestConnection, 'connect'), [
    { type: 'connect', heartbeats: true, user: 'alice', relay: true, after: 'now' },
  ]);
});

test('a relayed client later looks for its home again, and keeps the relayed connection meanwhile', (t) => {
  const s = new ScriptedClient({ user: 'alice' }).start();
  redirectInCircle(s);
  const relayed = s.accept({ user: 'alice' });
  s.receive(relayed, { type: 'subscribed', channel: '@alice', position: '1~', recovered: true });
  const latest = s.now + 2 * CLIENT_LIMITS.retryHomeMs;
  while (s.core.state.state !== 'moving' && s.now < latest) s.advanceWithHeartbeats(relayed, 100);
  t.is(s.core.state.state, 'moving');
  t.is(relayed.closedWith, undefined);
  s.core.onOpen(s.newestConnection.id, s.now);
  s.receive(s.newestConnection, { type: 'redirect', url: 'http://c', reason: 'home' });
  const home = s.accept({ user: 'alice' });
  t.is(home.url, 'http://c');
  t.is(relayed.closedWith, undefined);
  s.receive(home, { type: 'subscribed', channel: '@alice', position: '1~', recovered: true });
  t.is(relayed.closedWith, CLOSE.normal);
  t.is(s.core.state.state, 'connected');
});

test('a relayed client leaves a silent node although a second connection to it awaits its greeting', (t) => {
  const s = new ScriptedClient().start();
  redirectInCircle(s);
  const relayed = s.accept();
  for (let i = 0; i < 300 && s.newestConnection === relayed; i++) s.advanceWithHeartbeats(relayed, 100);
  const second = s.newestConnection;
  t.is(second.url, relayed.url);
  s.core.onOpen(second.id, s.now);
  s.advance(TIMEOUTS.silenceMs + TIMEOUTS.suspectGraceMs + RECONNECT_MS);
  t.not(s.newestConnection.url, relayed.url);
});

test('a client that is redirected to a dead node asks to be relayed', (t) => {
  const s = new ScriptedClient({ user: 'alice' }).start();
  const first = s.accept({ user: 'alice', next: FALLBACKS });
  s.advance(CLIENT_LIMITS.stableMs);
  s.lose(first);
  // no backoff, because the connection was stable
  s.advance(10);
  t.is(s.newestConnection.url, 'http://b', 'the first fallback of the dead node');
  s.core.onOpen(s.newestConnection.id, s.now);
  s.receive(s.newestConnection, { type: 'redirect', url: 'http://a', reason: 'home, as far as b knows' });
  t.is(s.newestConnection.url, 'http://b');
  s.accept({ user: 'alice' });
  t.like(s.takeSent(s.newestConnection, 'connect')[0], { relay: true });
});

for (const [transport, nodeIds, relay] of [
  ['SSE', ['', 'a'], true],
  ['long polling', [''], true],
  ['WebSocket', ['a'], undefined],
] as const) {
  for (const outcome of ['times out', 'fails']) {
    test(`over ${transport}, a client whose ping ${outcome} reconnects ${relay ? 'with' : 'without'} \`relay\``, (t) => {
      const s = new ScriptedClient().start();
      const first = s.newestConnection;
      const connected = { type: 'connected', url: first.url, user: '', iteration: 'i', pingMs: 25_000 } as const;
      s.core.onOpen(first.id, s.now);
      for (const node of nodeIds) s.receive(first, { ...connected, node, next: FALLBACKS, spreadMs: 0 });
      s.advance(TIMEOUTS.silenceMs);
      if (outcome === 'fails') s.lose(first);
      s.advance(TIMEOUTS.suspectGraceMs + RECONNECT_MS);
      const second = s.accept();
      t.is(second.url, 'http://b');
      t.like(s.takeSent(second, 'connect'), [{ relay }]);
    });
  }
}

for (const [situation, node, isAnswered, moves] of [
  ['is unanswered over HTTP', '', false, true],
  ['is answered over HTTP', '', true, false],
  ['is unanswered over WebSocket', 'a', false, false],
] as const) {
  test(`a client whose first subscription ${situation} ${moves ? 'moves to a relayed connection' : 'stays'}`, (t) => {
    const s = new ScriptedClient().start();
    const first = s.newestConnection;
    const connected = { type: 'connected', url: first.url, user: 'ann', iteration: 'i', pingMs: 25_000 } as const;
    s.core.onOpen(first.id, s.now);
    s.receive(first, { ...connected, node, next: FALLBACKS, spreadMs: 0 });
    if (isAnswered) s.receive(first, { type: 'subscribed', channel: '@ann', position: '1~', recovered: true });
    s.advance(TIMEOUTS.silenceMs);
    s.receive(first, { type: 'pong' });
    s.advance(TIMEOUTS.suspectGraceMs);
    t.is(s.core.manager.main?.id, first.id);
    if (moves) t.like(s.core.manager.next, { url: first.url, relay: true });
    else t.is(s.core.manager.next, null);
  });
}

for (const [where, next] of [
  ['', FALLBACKS],
  [', even if it named no fallbacks', []],
] as const) {
  test(`clients of a dead node spread their reconnects over its \`spreadMs\`${where}`, (t) => {
    const waits: number[] = [];
    for (let seed = 0; seed < 200; seed++) {
      const s = new ScriptedClient({}, undefined, seed).start();
      const first = s.accept({ next, spreadMs: 4_000 });
      s.advance(CLIENT_LIMITS.stableMs);
      s.lose(first);
      waits.push(s.core.nextWakeAt() - s.now);
    }
    t.true(Math.max(...waits) <= 4_000);
    t.true(Math.min(...waits) < 200);
    const mean = waits.reduce((a, b) => a + b) / waits.length;
    t.true(mean > 1_600 && mean < 2_400, `mean ${mean}`);
  });
}

for (const [situation, connected, openMs] of [
  ['a crowd', { next: FALLBACKS, spreadMs: 100 }, TIMEOUTS.connectMs + 400],
  ['a few others', { next: FALLBACKS, spreadMs: 5 }, TIMEOUTS.openMs],
  ['a crowd through a load balancer', { next: [], spreadMs: 100 }, 15_000],
  ['a crowd through a load balancer, from a node that hangs,', { next: [], spreadMs: 100 }, TIMEOUTS.openMs],
] as const) {
  test(`a client that returns with ${situation} waits ${openMs} ms for its socket to open`, (t) => {
    const s = new ScriptedClient().start();
    const first = s.accept(connected);
    s.advance(CLIENT_LIMITS.stableMs);
    if (!situation.includes('hangs')) s.lose(first);
    for (let i = 0; i < 5 && s.connections.length < 2; i++) s.advance(s.core.nextWakeAt() - s.now);
    t.is(s.connections.length, 2);
    t.is(Math.round(s.core.nextWakeAt() - s.now), openMs);
  });
}

test('a client comes back when a busy node has told it to', (t) => {
  const s = new ScriptedClient().start();
  s.core.onOpen(s.newestConnection.id, s.now);
  s.receive(s.newestConnection, { type: 'error', error: plainError('overloaded').toBody(), retryAfterMs: 7_000 });
  s.lose(s.newestConnection, CLOSE.draining);
  t.is(s.core.nextWakeAt() - s.now, 7_000);
});

test('tries all addresses in turn, with waits that grow up to the cap', (t) => {
  const urls = ['http://a', 'http://b', 'http://c'];
  const s = new ScriptedClient({ urls, backoffBaseMs: 100, backoffCapMs: 2_000 }).start();
  const visited: string[] = [];
  const waits: number[] = [];
  for (let i = 0; i < 30; i++) {
    visited.push(s.newestConnection.url);
    const lostAt = s.now;
    const count = s.connections.length;
    s.lose(s.newestConnection);
    // time advances by at least 1 ms, so a wait may seem up to 1 ms longer
    while (s.connections.length === count) s.advance(Math.max(1, s.core.nextWakeAt() - s.now));
    waits.push(s.now - lostAt);
  }
  t.deepEqual([...new Set(visited)].sort(), urls);
  t.true(Math.max(...waits) <= 2_001);
  t.true(waits[0]! <= 101);
  t.true(Math.max(...waits.slice(10)) > 500);
});

/** The longest time between two attempts at the same one of three addresses, if every attempt ends with this code. */
function longestRoundMs(code: number, reason = ''): number {
  const s = new ScriptedClient({ urls: ['http://a', ...FALLBACKS] }).start();
  const triedAt = new Map<string, number>();
  let longestMs = 0;
  for (let attempts = 1; attempts < 100; attempts++) {
    const { id, url } = s.newestConnection;
    longestMs = Math.max(longestMs, s.now - (triedAt.get(url) ?? s.now));
    triedAt.set(url, s.now);
    s.core.onClose(id, code, reason, s.now);
    while (s.connections.length === attempts) s.advance(Math.max(1, s.core.nextWakeAt() - s.now));
  }
  return longestMs;
}

test('while all nodes are down, tries each of them within the cap of the backoff', (t) => {
  const roundMs = longestRoundMs(CLOSED_ABNORMALLY);
  t.true(roundMs > CLIENT_LIMITS.backoffCapMs / 2 && roundMs <= CLIENT_LIMITS.backoffCapMs, `${roundMs} ms`);
});

test('while nodes are starting, tries each of them within the cap of the backoff', (t) => {
  for (const error of [plainError('starting'), NO_CLUSTER])
    t.true(longestRoundMs(CLOSE.draining, error.message) <= CLIENT_LIMITS.backoffCapMs, error.message);
});

test('says why it waits at an address that is silent, before or after the socket opens', (t) => {
  const s = new ScriptedClient({ urls: ['http://a', 'http://b'] }).start();
  s.advance(TIMEOUTS.openMs);
  t.regex(s.core.state.reason, /no answer in time/);
  s.advance(RECONNECT_MS);
  s.core.onOpen(s.newestConnection.id, s.now);
  s.advance(TIMEOUTS.silenceMs);
  t.deepEqual(s.core.state, { state: 'connecting', reason: 'the node has not answered yet' });
});

test('many addresses shorten the backoff at most fivefold, and never below its base', (t) => {
  t.is(backoffMs({ urls: [] }, 20, 1, 100), 2_000);
  t.is(backoffMs({ urls: [], backoffBaseMs: 5_000, backoffCapMs: 5_000 }, 20, 1, 3), 5_000);
});

test('keeps the full backoff while nodes refuse the client', (t) => {
  for (const code of [CLOSE.tooMany, CLOSE.draining]) t.true(longestRoundMs(code) > CLIENT_LIMITS.backoffCapMs);
});

test('abandons a connection that does not open, or whose `connect` gets no answer', (t) => {
  const s = new ScriptedClient({ urls: ['http://a', 'http://b'] }).start();
  const first = s.newestConnection;
  s.advance(TIMEOUTS.openMs);
  t.is(first.closedWith, CLOSE.timeout);
  s.advance(RECONNECT_MS);
  const second = s.newestConnection;
  t.not(second.url, first.url);
  s.core.onOpen(second.id, s.now);
  s.advance(TIMEOUTS.connectMs - 1);
  t.is(second.closedWith, undefined, 'a busy node may keep new clients waiting');
  s.advance(1);
  t.is(second.closedWith, CLOSE.timeout);
});

test('pings a silent node, and leaves it for another if there is no answer', (t) => {
  const s = new ScriptedClient().start();
  const connection = s.accept({ url: 'http://served-here', next: ['http://served-here', 'http://b'] });
  s.advanceWithHeartbeats(connection, 60_000);
  t.is(s.takeSent(connection, 'ping').length, 0);
  s.advance(TIMEOUTS.silenceMs);
  t.is(s.takeSent(connection, 'ping').length, 1);
  s.advance(TIMEOUTS.suspectGraceMs - 1);
  t.is(connection.closedWith, undefined);
  s.advance(1);
  t.is(connection.closedWith, CLOSE.timeout);
  t.is(s.newestConnection.url, 'http://b');
});

test('a page whose timers fire only once a minute keeps a node that answers its pings', (t) => {
  const s = new ScriptedClient().start();
  const connection = s.accept();
  for (let minute = 0; minute < 3; minute++) {
    s.now += 60_000;
    s.core.tick(s.now);
    s.advance(100);
    t.is(s.takeSent(connection, 'ping').length, 1);
    s.receive(connection, { type: 'pong' });
  }
  t.is(connection.closedWith, undefined);
});

test('on a slow network, the answer to a ping may take as long as opening the socket did', (t) => {
  const s = new ScriptedClient().start();
  s.advance(4_500);
  const connection = s.accept();
  s.advance(TIMEOUTS.silenceMs + 4_499);
  t.is(connection.closedWith, undefined);
});

test('leaves a silent node sooner while a publish waits for its answer', (t) => {
  const s = new ScriptedClient({ urls: ['http://a', 'http://b'] }).start();
  const connection = s.accept();
  s.publish('room', '1');
  s.flush();
  s.advance(TIMEOUTS.suspectMs + TIMEOUTS.suspectGraceMs);
  t.is(connection.closedWith, CLOSE.timeout);
  s.advance(RECONNECT_MS);
  t.not(s.newestConnection.url, connection.url);
});

test('a move opens the new connection first, resumes everything there, then closes the old', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('one');
  s.core.subscribe('two');
  const old = s.accept();
  s.confirmSubscriptions(old);
  s.receive(old, message('one', 'm1', `${L1}.1`));
  s.receive(old, { type: 'move', url: 'http://b', afterMs: 300, deadlineMs: 10_000 });
  t.is(s.connections.length, 1);
  s.advance(300);
  t.is(s.core.state.state, 'moving');
  const newer = s.accept();
  t.deepEqual(
    s.takeSent(newer, 'subscribe').map(({ channel, after }) => [channel, after]),
    [
      ['one', `1~${L1}.1`],
      ['two', '1~'],
    ],
  );
  s.receive(old, message('one', 'm2', `${L1}.2`));
  s.receive(newer, { type: 'subscribed', channel: 'one', position: `1~${L1}.1`, recovered: true });
  s.receive(newer, message('one', 'm2', `${L1}.2`));
  t.is(old.closedWith, undefined);
  s.receive(newer, { type: 'subscribed', channel: 'two', position: '1~', recovered: true });
  t.is(old.closedWith, CLOSE.normal);
  s.receive(newer, message('one', 'm3', `${L1}.3`));
  t.deepEqual(s.seen, ['m1', 'm2', 'm3']);
  t.deepEqual(
    s.states.map(({ state }) => state),
    ['connecting', 'connected', 'moving', 'connected'],
  );
});

for (const channel of ['one', '@ann']) {
  test(`a move that begins before ${channel} has a position skips nothing between the answers of the two nodes`, (t) => {
    const s = new ScriptedClient(channel === '@ann' ? { user: 'ann' } : {}).start();
    const user = channel === '@ann' ? 'ann' : '';
    s.core.subscribe(channel);
    const old = s.accept({ user });
    s.receive(old, { type: 'move', url: 'http://b', afterMs: 0, deadlineMs: 10_000 });
    s.advance(1);
    const newer = s.accept({ user });
    s.takeSent(newer, 'subscribe');
    s.receive(old, { type: 'subscribed', channel, position: `1~${L1}.1`, recovered: true });
    s.receive(old, message(channel, 'm2', `${L1}.2`));
    s.receive(newer, { type: 'subscribed', channel, position: `1~${L1}.4`, recovered: true });
    s.receive(newer, message(channel, 'm5', `${L1}.5`));
    t.like(s.takeSent(newer, 'subscribe'), [{ channel, after: `1~${L1}.2` }]);
    s.receive(newer, { type: 'subscribed', channel, position: `1~${L1}.2`, recovered: true });
    for (const n of [3, 4, 5]) s.receive(newer, message(channel, `m${n}`, `${L1}.${n}`));
    t.deepEqual(s.seen, ['m2', 'm3', 'm4', 'm5']);
    t.is(old.closedWith, CLOSE.normal);
  });
}

test('a move that does not succeed in time leaves the client where it is', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('one');
  const old = s.accept();
  s.confirmSubscriptions(old);
  s.receive(old, { type: 'move', url: 'http://b', afterMs: 0, deadlineMs: 3_000 });
  s.advance(1);
  const newer = s.accept();
  s.advance(3_000);
  t.is(newer.closedWith, CLOSE.timeout);
  t.is(old.closedWith, undefined);
  t.is(s.core.state.state, 'connected');
  s.receive(old, message('one', 'm1', `${L1}.1`));
  t.deepEqual(s.seen, ['m1']);
});

test('if the old node dies during a move, the client continues on the new connection', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('one');
  const old = s.accept();
  s.confirmSubscriptions(old);
  s.receive(old, { type: 'move', url: 'http://b', afterMs: 0, deadlineMs: 3_000 });
  s.advance(1);
  s.lose(old);
  t.is(s.connections.length, 2);
  s.accept();
  s.confirmSubscriptions();
  t.is(s.core.state.state, 'connected');
  t.is(s.connections.length, 2);
});

test('a close code that forbids reconnecting ends the client and its subscriptions', (t) => {
  const s = new ScriptedClient().start();
  s.core.subscribe('one');
  const connection = s.accept();
  const sent = s.publish('one', '1');
  s.flush();
  const unsent = s.publish('one', '2');
  s.lose(connection, CLOSE.forbidden, 'forbidden: not you');
  t.like(s.core.state, { state: 'closed', error: { code: 'forbidden', message: 'not you' } });
  t.like(s.ended, [{ channel: 'one', error: { code: 'forbidden' } }]);
  t.like(sent.outcome, { error: { code: 'unknown' } });
  t.like(unsent.outcome, { error: { code: 'forbidden' } });
  t.throws(() => s.publish('one', '3'), { code: 'forbidden' });
  s.advance(600_000);
  t.is(s.connections.length, 1);
});

test('the pending calls of a refused client fail with the reason', (t) => {
  const s = new ScriptedClient().start();
  const publish = s.publish('one', '1');
  const answers: unknown[] = [];
  s.core.query({ type: 'presence', channel: 'one' }, (value) => answers.push(value), s.now);
  s.core.onOpen(s.newestConnection.id, s.now);
  s.lose(s.newestConnection, CLOSE.unauthorized, 'no token');
  t.like(publish.outcome, { error: { code: 'unauthorized', retry: false } });
  t.like(answers, [{ error: { code: 'unauthorized', retry: false } }]);
});

test('a connection that never opened is not reported as lost', (t) => {
  const s = new ScriptedClient().start();
  s.lose(s.newestConnection, CLOSED_ABNORMALLY, 'fetch failed');
  t.is(s.core.state.reason, `no connection to ${s.connections[0]!.url} (fetch failed)`);
});

test('reconnects after every close code that allows it', (t) => {
  const { slow, tooMany, draining, internal, goingAway, moved } = CLOSE;
  for (const code of [slow, tooMany, draining, internal, goingAway, CLOSED_ABNORMALLY, moved]) {
    const s = new ScriptedClient({ urls: ['http://a', 'http://b'] }).start();
    s.lose(s.accept(), code);
    s.advance(RECONNECT_MS);
    t.is(s.connections.length, 2, `${code}`);
  }
});

test('asks for a new token when its token is refused, and gives up after several refusals', (t) => {
  const s = new ScriptedClient({ token: 'callback' }).start();
  t.is(s.connections.length, 0);
  t.is(s.tokensRequested, 1);
  s.core.setToken('t1', s.now);
  s.accept({ user: 'alice' });
  t.deepEqual(s.takeSent(s.newestConnection, 'connect'), [{ type: 'connect', heartbeats: true, token: 't1' }]);
  s.lose(s.newestConnection, CLOSE.unauthorized);
  t.is(s.tokensRequested, 2);
  s.core.setToken('t2', s.now);
  s.core.onOpen(s.newestConnection.id, s.now);
  t.like(s.takeSent(s.newestConnection, 'connect')[0], { token: 't2' });
  // more often than `tokenTriesMax`
  for (let i = 3; i < 8 && s.core.state.state !== 'closed'; i++) {
    s.lose(s.newestConnection, CLOSE.unauthorized);
    s.advance(10_000);
    s.core.setToken(`t${i}`, s.now);
  }
  t.like(s.core.state, { state: 'closed', error: { code: 'unauthorized' } });
});

test('if a new token is refused too, waits more than a second before it asks for another', (t) => {
  // nodes refuse all tokens that were issued in the same second as a revocation
  const s = new ScriptedClient({ token: 'callback' }).start();
  s.core.setToken('t1', s.now);
  s.lose(s.accept(), CLOSE.unauthorized);
  t.is(s.tokensRequested, 2, 'the first new token is requested immediately');
  s.core.setToken('t2', s.now);
  s.core.onOpen(s.newestConnection.id, s.now);
  s.lose(s.newestConnection, CLOSE.unauthorized);
  s.advance(CLIENT_LIMITS.tokenRetryMs);
  t.is(s.tokensRequested, 2);
  s.advance(RECONNECT_MS);
  t.is(s.tokensRequested, 3);
  s.core.setToken('t3', s.now);
  s.accept();
  t.is(s.core.state.state, 'connected');
});

test('if the app has no new token, a client that is already reconnecting does not open another connection', (t) => {
  const s = new ScriptedClient({ token: 'callback' }).start();
  s.core.setToken('t1', s.now);
  const first = s.accept();
  s.receive(first, { type: 'error', error: { code: 'unauthorized', message: 'expired', retry: false } });
  s.lose(first);
  s.advance(RECONNECT_MS);
  t.is(s.connections.length, 2);
  s.core.tokenFailed('not logged in', s.now);
  s.advanceWithHeartbeats(s.accept(), 10_000);
  t.is(s.connections.length, 2);
  t.is(s.core.state.state, 'connected');
});

test('an expired token is replaced on the open connection', (t) => {
  const s = new ScriptedClient({ token: 'callback' }).start();
  s.core.setToken('t1', s.now);
  const connection = s.accept({ user: 'alice' });
  s.receive(connection, { type: 'error', error: { code: 'unauthorized', message: 'expired', retry: false } });
  t.is(s.tokensRequested, 2);
  s.core.setToken('t2', s.now);
  t.deepEqual(s.takeSent(connection, 'refresh'), [{ type: 'refresh', token: 't2' }]);
  t.is(s.core.state.state, 'connected');
});

test('a client leaves a node that sends an invalid message, and connects to another', (t) => {
  const s = new ScriptedClient({ urls: ['http://a', 'http://b'] }).start();
  s.core.subscribe('one');
  const connection = s.accept();
  s.confirmSubscriptions(connection);
  s.receive(connection, { ...message('one', 'm1', `${L1}.1`), position: 'nonsense' });
  t.is(connection.closedWith, CLOSE.badFrame);
  t.is(s.problems[0]!.code, 'bad-position');
  s.advance(RECONNECT_MS);
  t.is(s.connections.length, 2);
});

const UNAVAILABLE = { type: 'error', error: { code: 'unavailable', message: 'cut off', retry: true } } as const;

test('a client that its node cannot serve asks one node after the other to relay, and keeps its connection meanwhile', (t) => {
  const s = new ScriptedClient({ user: 'alice' }).start();
  const first = s.accept({ user: 'alice', next: FALLBACKS });
  for (const url of FALLBACKS) {
    s.receive(s.newestConnection, UNAVAILABLE);
    s.advance(RECONNECT_MS);
    const next = s.accept({ user: 'alice', next: ['http://a', ...FALLBACKS] });
    t.is(next.url, url);
    t.like(s.takeSent(next, 'connect'), [{ relay: true }]);
  }
  t.is(first.closedWith, undefined);
});

test('a client keeps a short backoff for as long as its only node is cut off', (t) => {
  const s = new ScriptedClient().start();
  s.accept();
  for (let attempts = 1; attempts < 50; attempts++) {
    t.is(s.connections.length, attempts);
    s.core.onOpen(s.newestConnection.id, s.now);
    s.receive(s.newestConnection, UNAVAILABLE);
    s.core.onClose(s.newestConnection.id, CLOSE.draining, '', s.now);
    s.advance(2_000);
  }
});
