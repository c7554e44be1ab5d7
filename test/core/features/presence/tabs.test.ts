/** A member's `states`: one for each tab, while the tabs' connections come and go. */

import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import type { TabRequest } from '../../../../lib/core/features/presence/types.js';
import { TestCluster, type TestNode } from '../../cluster.js';

/** Long enough for a change to reach every client. */
const SPREAD_MS = 300;

/** Three nodes, of which the first owns the channel and has a client that watches ann. */
function startRoom() {
  const cluster = new TestCluster();
  cluster.startAll(3);
  cluster.run(4_000);
  const owner = cluster.nodes.find(({ core }) => core.homeOf('room').self)!;
  const [a, b] = cluster.nodes.filter((node) => node !== owner) as [TestNode, TestNode];
  const enter = (node: TestNode, presence: TabRequest | null, user = 'ann') => {
    const client = cluster.connect(node, user, { relay: true });
    client.session.onMessage({ type: 'subscribe', channel: 'room', ...(presence && { presence }) }, cluster.now);
    return client;
  };
  const { sink } = enter(owner, {}, 'watcher');
  cluster.run(SPREAD_MS);
  /** Lets changes spread, and returns each list of ann's states that the watcher has received since the last call. */
  const seen = (waitMs = SPREAD_MS): unknown[][] => {
    cluster.run(waitMs);
    const members = sink.ofType('members-changed').flatMap(({ joined, updated }) => [...joined, ...updated]);
    sink.sent.length = 0;
    return members.filter(({ user }) => user === 'ann').map(({ states }) => states.toSorted());
  };
  return { cluster, owner, a, b, enter, seen };
}

test('each connection that uses presence has a state, on any node, and one without a state has an empty one', (t) => {
  const { owner, a, b, enter, seen } = startRoom();
  enter(a, { state: 1 });
  enter(a, { state: 1 });
  enter(b, { state: 2 });
  enter(b, null);
  enter(owner, {});
  enter(owner, { state: null });
  t.deepEqual(seen().at(-1), [1, 1, 2, {}, {}]);
});

test("a closed tab's state leaves at once, or after the time for a reload if it was the last on its node", (t) => {
  const { cluster, a, b, enter, seen } = startRoom();
  const tabs = [enter(a, { state: 1 }), enter(a, { state: 2 }), enter(b, { state: 3 })];
  seen();
  tabs[1]!.session.onClosed(cluster.now);
  t.deepEqual(seen(), [[1, 3]]);
  tabs[2]!.session.onClosed(cluster.now);
  t.deepEqual(seen(TIMEOUTS.goneMs + SPREAD_MS), [[1]]);
});

test("the reload of a user's only tab changes nothing", (t) => {
  const { cluster, a, enter, seen } = startRoom();
  const { session } = enter(a, { tab: 'before', state: 1 });
  seen();
  session.onClosed(cluster.now);
  cluster.run(1_000);
  enter(a, { tab: 'after', state: 1 });
  t.deepEqual(seen(2 * TIMEOUTS.goneMs), []);
});

test('a tab that reconnects while its old connection seems open has one state, the newer', (t) => {
  const { a, b, enter, seen } = startRoom();
  enter(a, { tab: 'x', state: 1 });
  seen();
  enter(a, { tab: 'x', state: 2 });
  t.deepEqual(seen(), [[2]]);
  enter(b, { tab: 'x', state: 3 });
  t.deepEqual(seen(), [[3]]);
});

test('a tab that moves away from another one is neither missing nor listed twice', (t) => {
  const { cluster, a, b, enter, seen } = startRoom();
  enter(a, { tab: 'stays', state: 1, ageMs: 1_000 });
  const { session } = enter(a, { tab: 'moves', state: 2 });
  seen();
  session.state = 'moving';
  session.onClosed(cluster.now);
  cluster.run(500);
  enter(b, { tab: 'moves', state: 2, ageMs: 800 });
  t.deepEqual(seen(2 * TIMEOUTS.goneMs), []);
});

test('when a node dies, a tab that comes back keeps its one state, and that of another tab leaves', (t) => {
  const { cluster, a, b, enter, seen } = startRoom();
  enter(b, { tab: 'stays', state: 1, ageMs: 1_000 });
  enter(a, { tab: 'back', state: 2 });
  enter(a, { tab: 'gone', state: 3 });
  seen();
  cluster.kill(a);
  cluster.run(500);
  enter(b, { tab: 'back', state: 2, ageMs: 800 });
  t.deepEqual(seen(PRESENCE_TIMES.lostMs + SPREAD_MS), [[1, 2]]);
});

for (const [what, name] of [
  ['that names its tab', { tab: 'x' }],
  ['that names no tab', {}],
] as const) {
  test(`a client ${what} keeps one state while it polls at changing nodes, and loses it when it stops`, (t) => {
    const { cluster, owner, a, b, enter, seen } = startRoom();
    for (const node of [a, b]) enter(node, { state: 1 });
    seen();
    for (let i = 0; i < 12; i++) {
      const { session } = enter([a, a, b, owner][i % 4]!, { ...name, state: 2, isPoll: true });
      cluster.run(200);
      const isAnswered = i % 3 > 0;
      session.onClosed(cluster.now, isAnswered);
      cluster.run(200);
    }
    t.deepEqual(seen(), [[1, 1, 2]]);
    t.deepEqual(seen(TIMEOUTS.goneMs), [[1, 1]]);
  });
}

test('polls that end before their node reports still bring a new state', (t) => {
  const { cluster, a, enter, seen } = startRoom();
  enter(a, {}, 'bob');
  seen();
  for (const state of [1, 2]) {
    enter(a, { tab: 'x', state, isPoll: true }).session.onClosed(cluster.now, true);
    t.deepEqual(seen(), [[state]]);
  }
});

test('a query lists each tab once, although polls end and begin while it waits for other nodes', (t) => {
  const { cluster, a, enter } = startRoom();
  const poll = (state: number) => enter(a, { tab: `tab${state}`, state, isPoll: true }).session;
  const isAnswered = true;
  poll(1).onClosed(cluster.now, isAnswered);
  const open = poll(2);
  const { session, sink } = enter(a, null, 'asker');
  session.onMessage({ type: 'presence', ref: 1, channel: 'room' }, cluster.now);
  open.onClosed(cluster.now, isAnswered);
  for (const state of [1, 2]) poll(state);
  cluster.runUntil(() => sink.ofType('presence').length > 0, TIMEOUTS.readMs);
  t.deepEqual(sink.ofType('presence')[0]!.members.find(({ user }) => user === 'ann')?.states, [1, 2]);
});

test('of too many tabs, those that changed last are listed, and an omitted one returns with its next change', (t) => {
  const { cluster, a, b, enter, seen } = startRoom();
  const numbers = Array.from({ length: 3 * LIMITS.presenceStatesMax }, (_, i) => 100 + i);
  const tabs = numbers.map((state, i) => {
    cluster.run(5);
    return enter(i % 2 === 0 ? a : b, { state });
  });
  const newest = numbers.slice(-LIMITS.presenceStatesMax);
  t.deepEqual(seen().at(-1), newest);
  tabs[0]!.session.onMessage({ type: 'state', channel: 'room', state: 999 }, cluster.now);
  t.deepEqual(seen(), [[...newest.slice(1), 999]]);
});

test('large states are listed as far as their bytes fit together', (t) => {
  const { cluster, a, b, enter, seen } = startRoom();
  // with its quotes, each state has the largest size
  const states = ['ä', 'ö', 'ü'].map((letter) => letter.repeat(LIMITS.userStateBytesMax / 2 - 1));
  for (const [i, state] of states.entries()) {
    enter(i === 1 ? a : b, { state });
    cluster.run(5);
  }
  t.deepEqual(seen().at(-1), states.slice(1));
});
