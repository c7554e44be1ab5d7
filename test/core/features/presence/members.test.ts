/** The users of a channel, as its clients receive them: a list, and then the changes. */

import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import type { PresenceRequest } from '../../../../lib/wire/messages.js';
import { type RecordingSink, TestCluster, type TestNode } from '../../cluster.js';

type Connected = ReturnType<TestCluster['connect']>;

/** Connects a user to this node, without a redirect, and subscribes to `room`. With null, the client only reads. */
function enter(cluster: TestCluster, node: TestNode, user: string, presence: PresenceRequest | null = {}): Connected {
  const client = cluster.connect(node, user, { relay: true });
  client.session.onMessage({ type: 'subscribe', channel: 'room', ...(presence && { presence }) }, cluster.now);
  return client;
}

/** Ends the connection. The user counts as gone 2 s later (`TIMEOUTS.goneMs`) unless another connection follows. */
function leave(cluster: TestCluster, client: Connected): void {
  client.session.onClosed(cluster.now);
}

/** The list of members that a client computes from the messages. */
function membersOf(sink: RecordingSink): string[] {
  const members = new Set<string>();
  for (const m of sink.sent) {
    if (m.type === 'members') {
      if (m.complete) members.clear();
      for (const { user } of m.members ?? []) members.add(user);
    } else if (m.type === 'members-changed') {
      for (const { user } of m.joined) members.add(user);
      for (const user of m.left) members.delete(user);
    }
  }
  return [...members].sort();
}

const joinsOf = (sink: RecordingSink): string[] =>
  sink.ofType('members-changed').flatMap((m) => m.joined.map((j) => j.user));
const leavesOf = (sink: RecordingSink): string[] => sink.ofType('members-changed').flatMap((m) => [...m.left]);

/** Starts a cluster, and waits as long as new owners wait for reports of users (`PRESENCE_TIMES.settleMs`). */
function startCluster(count: number): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(count);
  cluster.run(4_000);
  return cluster;
}

function ownerAndOther(cluster: TestCluster): [TestNode, TestNode] {
  const owner = cluster.nodes.find((n) => n.core.homeOf('room').self)!;
  return [owner, cluster.nodes.find((n) => n !== owner)!];
}

function expectMembers(t: ExecutionContext, sinks: readonly RecordingSink[], users: readonly string[]): void {
  for (const sink of sinks) t.deepEqual(membersOf(sink), [...users].sort());
}

test('clients on every node first receive the list of users, and then who joins and leaves', (t) => {
  const cluster = startCluster(3);
  enter(cluster, cluster.nodes[0]!, 'early');
  cluster.run(200);
  const watchers = cluster.nodes.map((node, i) => enter(cluster, node, `watcher${i}`, {}));
  cluster.run(500);
  const late = enter(cluster, cluster.nodes[1]!, 'late');
  cluster.run(500);
  expectMembers(
    t,
    watchers.map((w) => w.sink),
    ['early', 'late', 'watcher0', 'watcher1', 'watcher2'],
  );
  for (const { sink } of watchers) {
    t.false(joinsOf(sink).includes('early'));
    t.true(joinsOf(sink).includes('late'));
  }
  leave(cluster, late);
  cluster.run(1_500);
  for (const { sink } of watchers) t.deepEqual(leavesOf(sink), [], 'the user may come back');
  cluster.run(1_500);
  for (const { sink } of watchers) t.deepEqual(leavesOf(sink), ['late']);
});

test('a user with several connections on several nodes is one member, with the state that was set last', (t) => {
  const cluster = startCluster(3);
  const watcher = enter(cluster, cluster.nodes[0]!, 'watcher', {});
  const tabs = cluster.nodes.map((node) => enter(cluster, node, 'alice', { state: { status: 'online' } }));
  cluster.run(500);
  tabs[1]!.session.onMessage({ type: 'state', channel: 'room', state: { status: 'away' } }, cluster.now);
  cluster.run(500);
  t.is(joinsOf(watcher.sink).filter((user) => user === 'alice').length, 1);
  const update = watcher.sink
    .ofType('members-changed')
    .flatMap((m) => [...m.updated])
    .at(-1);
  t.like(update, { user: 'alice', state: { status: 'away' } });
  for (const tab of tabs.slice(0, 2)) leave(cluster, tab);
  cluster.run(4_000);
  t.deepEqual(leavesOf(watcher.sink), []);
  leave(cluster, tabs[2]!);
  cluster.run(4_000);
  t.deepEqual(leavesOf(watcher.sink), ['alice']);
});

test('a tab that reconnects does not restore an older state of its user', (t) => {
  const cluster = startCluster(2);
  const watcher = enter(cluster, cluster.nodes[0]!, 'watcher', {});
  const old = enter(cluster, cluster.nodes[0]!, 'alice', { state: 'away' });
  cluster.run(3_000);
  enter(cluster, cluster.nodes[1]!, 'alice', { state: 'here' });
  cluster.run(1_000);
  leave(cluster, old);
  // the tab resends the state that it set 4 s ago
  enter(cluster, cluster.nodes[1]!, 'alice', { state: 'away', ageMs: 4_000 });
  cluster.run(1_000);
  const states = watcher.sink
    .ofType('members-changed')
    .flatMap((m) => [...m.joined, ...m.updated].map((member) => member.state));
  t.deepEqual([...new Set(states)], ['away', 'here']);
  t.is(states.at(-1), 'here');
});

test('a user who reloads a page neither leaves nor joins', (t) => {
  const cluster = startCluster(3);
  const watcher = enter(cluster, cluster.nodes[0]!, 'watcher', {});
  const first = enter(cluster, cluster.nodes[1]!, 'alice');
  cluster.run(500);
  leave(cluster, first);
  cluster.run(1_000);
  enter(cluster, cluster.nodes[2]!, 'alice');
  cluster.run(5_000);
  t.deepEqual(
    joinsOf(watcher.sink).filter((user) => user === 'alice'),
    ['alice'],
  );
  t.deepEqual(leavesOf(watcher.sink), []);
});

test('anonymous readers are counted, and one that polls repeatedly counts once', (t) => {
  const cluster = startCluster(3);
  const watcher = enter(cluster, cluster.nodes[0]!, 'watcher', {});
  for (const node of cluster.nodes) enter(cluster, node, '');
  cluster.run(500);
  const anonymousCount = () => watcher.sink.sent.flatMap((m) => ('anonymous' in m ? [m.anonymous] : [])).at(-1);
  t.is(anonymousCount(), 3);
  const sentBefore = watcher.sink.sent.length;
  for (let i = 0; i < 20; i++) {
    const poll = enter(cluster, cluster.nodes[1]!, '');
    cluster.run(100);
    leave(cluster, poll);
    cluster.run(50);
  }
  t.is(anonymousCount(), 4);
  t.is(watcher.sink.sent.length, sentBefore + 1);
  cluster.run(3_000);
  t.is(anonymousCount(), 3);
});

test('of anonymous readers that have moved, their old node keeps one for a moment, so the channel stays occupied', (t) => {
  const cluster = startCluster(2);
  const [leaver, other] = cluster.nodes as [TestNode, TestNode];
  const watcher = enter(cluster, other, 'watcher', {});
  const readers = Array.from({ length: 20 }, () => cluster.connect(leaver, '', { relay: true }));
  for (const { session } of readers)
    session.onMessage({ type: 'subscribe', channel: 'room', presence: {} }, cluster.now);
  cluster.run(500);
  watcher.sink.sent.length = 0;
  for (const reader of readers) {
    reader.session.state = 'moving';
    leave(cluster, reader);
  }
  cluster.run(500);
  for (const _ of readers) enter(cluster, other, '');
  cluster.run(3_000);
  t.deepEqual(
    watcher.sink.sent.flatMap((m) => ('anonymous' in m ? [m.anonymous] : [])),
    [1, 21, 20],
  );
});

test('if the node with the newest state of a user dies, the state from the other connection soon applies again', (t) => {
  const cluster = startCluster(3);
  const [owner, victim] = ownerAndOther(cluster);
  const watcher = enter(cluster, owner, 'watcher', {});
  enter(cluster, owner, 'alice', { state: 'away' });
  cluster.run(500);
  enter(cluster, victim, 'alice', { state: 'here' });
  cluster.run(500);
  cluster.kill(victim);
  cluster.run(5_000);
  const states = watcher.sink
    .ofType('members-changed')
    .flatMap((m) => [...m.joined, ...m.updated].filter(({ user }) => user === 'alice').map(({ state }) => state));
  t.deepEqual(states, ['away', 'here', 'away']);
  t.deepEqual(leavesOf(watcher.sink), []);
});

test('when a node dies, its users soon leave, except those who come back on another node', (t) => {
  const cluster = startCluster(3);
  const [owner, victim] = ownerAndOther(cluster);
  const watcher = enter(cluster, owner, 'watcher', {});
  for (const user of ['gone', 'back']) enter(cluster, victim, user);
  cluster.run(500);
  cluster.kill(victim);
  cluster.run(1_000);
  enter(cluster, owner, 'back');
  t.deepEqual(leavesOf(watcher.sink), []);
  cluster.run(2_500);
  t.deepEqual(leavesOf(watcher.sink), ['gone']);
  t.deepEqual(
    joinsOf(watcher.sink).filter((user) => user === 'back'),
    ['back'],
  );
});

test('when the owner of the channel dies, clients see no leave or join of users who stay', (t) => {
  const cluster = startCluster(3);
  const [owner] = ownerAndOther(cluster);
  const others = cluster.nodes.filter((n) => n !== owner);
  const watchers = others.map((node, i) => enter(cluster, node, `watcher${i}`, {}));
  enter(cluster, owner, 'gone');
  enter(cluster, others[0]!, 'stays');
  cluster.run(500);
  for (const { sink } of watchers) sink.sent.length = 0;
  cluster.kill(owner);
  // long enough for the next owner to take over and treat missing users as gone
  cluster.run(12_000);
  for (const { sink } of watchers) {
    t.deepEqual(joinsOf(sink), []);
    t.deepEqual(leavesOf(sink), ['gone']);
  }
  const fresh = enter(cluster, others[1]!, 'fresh', {});
  cluster.run(500);
  expectMembers(t, [fresh.sink], ['fresh', 'stays', 'watcher0', 'watcher1']);
});

test('the first list waits for a node that reports its users late', (t) => {
  const cluster = startCluster(3);
  const [owner, slow] = ownerAndOther(cluster);
  const ann = enter(cluster, slow, 'ann', null);
  cluster.run(200);
  cluster.onOutput = (from) => void Object.assign(cluster, { delayMs: from === slow ? 600 : 1 });
  ann.session.onMessage({ type: 'subscribe', channel: 'room', presence: {} }, cluster.now);
  const { sink } = enter(cluster, owner, 'bob', {});
  cluster.runUntil(() => sink.ofType('members').length > 0, 5_000);
  expectMembers(t, [sink], ['ann', 'bob']);
});

test('a client that already has the current list does not get it again', (t) => {
  const cluster = startCluster(1);
  const [node] = cluster.nodes as [TestNode];
  const first = enter(cluster, node, 'alice', {});
  cluster.run(500);
  const { version } = first.sink.ofType('members')[0]!;
  leave(cluster, first);
  cluster.run(100);
  const second = enter(cluster, node, 'alice', { known: version });
  cluster.run(500);
  t.deepEqual([...second.sink.ofType('members'), ...second.sink.ofType('members-changed')], []);
  const third = enter(cluster, node, 'alice', { known: 'another' });
  t.is(third.sink.ofType('members').length, 1);
});

test('a channel with too many users shows only their number, and lists them again when there are fewer', (t) => {
  const cluster = startCluster(1);
  const [node] = cluster.nodes as [TestNode];
  const watcher = enter(cluster, node, 'watcher', {});
  const crowd = Array.from({ length: LIMITS.presenceListedMax + 9 }, (_, i) => enter(cluster, node, `u${i}`));
  cluster.run(3_000);
  const lists = () => watcher.sink.ofType('members');
  const userCount = crowd.length + 1;
  t.like(lists().at(-1), { members: null, count: userCount });
  const last = watcher.sink.sent.at(-1);
  t.true(last!.type === 'members' || (last!.type === 'members-changed' && last.joined.length === 0));
  for (const client of crowd.slice(0, 200))
    client.session.onMessage({ type: 'unsubscribe', channel: 'room' }, cluster.now);
  cluster.run(1_000);
  t.is(lists().at(-1)!.members!.length, userCount - 200);
});

test('many joins reach a client in few messages', (t) => {
  const cluster = startCluster(2);
  const watcher = enter(cluster, cluster.nodes[0]!, 'watcher', {});
  cluster.run(500);
  for (let i = 0; i < 200; i++) {
    enter(cluster, cluster.nodes[i % 2]!, `u${i}`);
    cluster.run(5);
  }
  cluster.run(200);
  t.is(membersOf(watcher.sink).length, 201);
  t.true(watcher.sink.ofType('members-changed').length <= 16, 'the first few at once, then one message every 100 ms');
});

/** Ann and a watcher in a quiet room, each on a node that does not own it. */
function startQuietRoom() {
  const cluster = startCluster(3);
  const [a, b] = cluster.nodes.filter(({ core }) => !core.homeOf('room').self);
  const { session } = enter(cluster, a!, 'ann');
  const { sink } = enter(cluster, b!, 'watcher');
  cluster.run(2_000);
  sink.sent.length = 0;
  const setState = (state: number) => session.onMessage({ type: 'state', channel: 'room', state }, cluster.now);
  return { cluster, setState, updates: () => sink.ofType('members-changed').flatMap(({ updated }) => updated) };
}

test('changes in a quiet room go out at once, also one after the other', (t) => {
  const { cluster, setState, updates } = startQuietRoom();
  for (let i = 0; i < 8; i++) {
    setState(i);
    cluster.runUntil(() => updates().length > i, 10);
  }
  t.like(updates().at(-1), { user: 'ann', state: 7 });
});

test('a state that changes 60 times a second reaches a client ten times a second', (t) => {
  const { cluster, setState, updates } = startQuietRoom();
  const changeForASecond = (): number => {
    const before = updates().length;
    for (let i = 0; i < 60; i++) {
      setState(i);
      cluster.run(1_000 / 60);
    }
    return updates().length - before;
  };
  changeForASecond();
  t.true(changeForASecond() <= 10);
  cluster.run(200);
  t.like(updates().at(-1), { user: 'ann', state: 59 });
});

test('a state that is too large is refused, and a state for a channel that the client does not read is ignored', (t) => {
  const cluster = startCluster(1);
  const client = enter(cluster, cluster.nodes[0]!, 'alice', { state: 'x'.repeat(LIMITS.userStateBytesMax) });
  client.session.onMessage({ type: 'state', channel: 'other', state: 1 }, cluster.now);
  t.deepEqual(
    client.sink.ofType('error').map(({ error }) => error.code),
    ['too-large'],
  );
});

test('clients neither see nor count readers that do not use presence, but the app does', (t) => {
  const cluster = startCluster(3);
  const appSaw: string[] = [];
  for (const { core } of cluster.nodes)
    core.observePresence((event) => void (event.type === 'join' && appSaw.push(event.user)), cluster.now);
  const watchers = cluster.nodes.map((node) => enter(cluster, node, 'watcher'));
  cluster.run(500);
  const sentBefore = watchers.map(({ sink }) => sink.sent.length);
  const readers = cluster.nodes.flatMap((node, i) =>
    [`reader${i}`, ''].map((user) => enter(cluster, node, user, null)),
  );
  cluster.run(500);
  const late = enter(cluster, cluster.nodes[1]!, 'watcher');
  t.like(late.sink.ofType('members'), [{ members: [{ user: 'watcher' }], count: 1, anonymous: 0 }]);
  // a further tab that stayed would be a change of the member
  leave(cluster, late);
  for (const reader of readers) leave(cluster, reader);
  cluster.run(4_000);
  t.deepEqual(
    watchers.map(({ sink }) => sink.sent.length),
    sentBefore,
  );
  t.deepEqual(appSaw.sort(), ['reader0', 'reader1', 'reader2', 'watcher']);
});

test('a client gets only its own list from a node that already has the roster for the app', (t) => {
  const cluster = startCluster(3);
  for (const { core } of cluster.nodes) core.observePresence(() => undefined, cluster.now);
  enter(cluster, cluster.nodes[0]!, 'reader', null);
  enter(cluster, cluster.nodes[0]!, 'ann');
  cluster.run(6_000);
  const watchers = cluster.nodes.map((node) => enter(cluster, node, 'ann'));
  cluster.run(100);
  expectMembers(
    t,
    watchers.map(({ sink }) => sink),
    ['ann'],
  );
});

for (const [where, other] of [
  ['the same node', 0],
  ['another node', 1],
] as const) {
  test(`a user with a tab that only reads on ${where} is seen while another tab uses presence, also during its reload`, (t) => {
    const cluster = startCluster(2);
    const [node] = cluster.nodes as [TestNode];
    const { sink } = enter(cluster, node, 'watcher');
    enter(cluster, cluster.nodes[other]!, 'alice', null);
    cluster.run(500);
    const first = enter(cluster, node, 'alice');
    cluster.run(500);
    leave(cluster, first);
    cluster.run(1_000);
    const second = enter(cluster, node, 'alice');
    cluster.run(4_000);
    t.deepEqual([joinsOf(sink), leavesOf(sink)], [['alice'], []]);
    leave(cluster, second);
    cluster.run(3_000);
    t.deepEqual([joinsOf(sink), leavesOf(sink)], [['alice'], ['alice']]);
  });
}

test('a client that subscribes again without presence leaves at once', (t) => {
  const cluster = startCluster(2);
  const { sink } = enter(cluster, cluster.nodes[0]!, 'watcher');
  const { session } = enter(cluster, cluster.nodes[1]!, 'alice');
  cluster.run(500);
  session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  cluster.run(500);
  t.deepEqual(leavesOf(sink), ['alice']);
});

test('a crowd that only reads does not keep the users with presence from being listed', (t) => {
  const cluster = startCluster(2);
  const [owner, other] = ownerAndOther(cluster);
  const { sink } = enter(cluster, other, 'watcher');
  cluster.run(500);
  enter(cluster, owner, 'ann');
  for (let i = 0; i < 3 * LIMITS.presenceListedMax; i++) enter(cluster, owner, `u${i}`, null);
  cluster.run(20_000);
  const bob = enter(cluster, other, 'bob');
  cluster.run(2_000);
  expectMembers(t, [sink, bob.sink], ['ann', 'bob', 'watcher']);
  t.deepEqual(joinsOf(sink), ['ann', 'bob']);
});
