/** A room with too many users to list, while its owner changes. */
import test from 'ava';
import { ChannelMembers } from '../../../../lib/client/core/channel-members.js';
import { TestCluster, type TestNode } from '../../cluster.js';

const [SIZE, SHRUNK] = [1_200, 700];

/** The room grows beyond the limit on two nodes, and a third one owns it. The app keeps one list with snapshots and one without. */
function createRoom() {
  const cluster = new TestCluster();
  const options = { sessionsPerSecond: 1e6 };
  cluster.startAll(3, options);
  const [byEvents, withSnapshots] = [new Set<string>(), new Set<string>()];
  const events: string[] = [];
  const observe = (node: TestNode): void =>
    node.core.observePresence(
      (event) => {
        if (!('channel' in event)) return;
        events.push(event.type);
        if ('user' in event)
          for (const list of [byEvents, withSnapshots]) list[event.type === 'join' ? 'add' : 'delete'](event.user);
      },
      cluster.now,
      ({ slot, joined }) => {
        if (slot !== node.core.placement.slotOf('room')) return;
        withSnapshots.clear();
        for (const { user } of joined) withSnapshots.add(user);
      },
    );
  cluster.nodes.forEach(observe);
  cluster.run(4_000);
  const owner = cluster.nodes.find((n) => n.core.homeOf('room').self)!;
  const hosts = cluster.nodes.filter((n) => n !== owner);
  const clients = Array.from({ length: SIZE }, (_, i) => {
    const client = cluster.connect(hosts[i % 2]!, `user${i}`, { relay: true });
    client.session.onMessage(
      { type: 'subscribe', channel: 'room', ...(i >= SIZE - 2 && { presence: {} }) },
      cluster.now,
    );
    if (i % 100 === 99) cluster.run(500);
    return client;
  });
  cluster.run(6_000);
  /** A new node that weighs so much that it gets the room. */
  const addOwner = (): void => {
    const node = cluster.start({ ...options, seeds: [hosts[0]!.index], weight: 1_000 });
    observe(node);
    cluster.runUntil(() => node.core.state === 'serving' && node.core.homeOf('room').self, 20_000);
  };
  return { cluster, owner, addOwner, clients, events, byEvents, withSnapshots };
}

const CHANGES: Record<string, (room: ReturnType<typeof createRoom>) => void> = {
  'its owner dies': ({ cluster, owner }) => cluster.kill(owner),
  'a new node takes it over': ({ addOwner }) => addOwner(),
  'it changes its owner twice': ({ cluster, owner, addOwner }) => {
    cluster.kill(owner);
    cluster.run(10_000);
    addOwner();
  },
};

for (const [name, change] of Object.entries(CHANGES)) {
  test(`when ${name}, neither the app nor a client sees a change, and the list is right once the room has shrunk`, (t) => {
    const room = createRoom();
    const { cluster, clients, events, byEvents, withSnapshots } = room;
    const watchers = clients.slice(-2).map(({ sink }) => sink);
    const before = [...byEvents].sort();
    t.is(before.length, 1_000);
    events.length = 0;
    for (const { sent } of watchers) sent.length = 0;
    change(room);
    cluster.run(15_000);
    t.deepEqual(events, []);
    t.deepEqual([...withSnapshots].sort(), before);
    for (const m of watchers.flatMap(({ sent }) => sent)) {
      if (m.type === 'members') t.deepEqual([m.members, m.count], [null, SIZE]);
      if (m.type === 'members-changed') t.deepEqual([m.joined, m.count], [[], SIZE]);
    }
    for (const { session } of clients.splice(0, SIZE - SHRUNK)) session.onClosed(cluster.now);
    cluster.run(6_000);
    const present = clients.map(({ session }) => session.user).sort();
    t.deepEqual([...byEvents].sort(), present);
    t.deepEqual([...withSnapshots].sort(), present);
  });
}

const LIST = { type: 'members', channel: 'room', complete: true, anonymous: 0 } as const;
const CHANGE = { type: 'members-changed', channel: 'room', joined: [], updated: [], left: [], anonymous: 0 } as const;

test('a client that moves meanwhile keeps its counts until the list is complete', (t) => {
  const members = new ChannelMembers(undefined, 0);
  members.onMessage({ ...LIST, version: 'a.1', members: null, count: SIZE });
  members.onMessage({ ...LIST, version: 'b.1?', complete: false, members: [{ user: 'ann', states: [] }], count: 1 });
  members.onMessage({ ...CHANGE, version: 'b.2?', joined: [{ user: 'bob', states: [] }], count: 2 });
  t.like(members.presence, { users: [], count: SIZE });
  members.onMessage({ ...LIST, version: 'b.3', members: [{ user: 'bob', states: [] }], count: 1 });
  t.like(members.presence, { users: ['bob'], count: 1 });
});
