/** Presence as applications see it, over every transport and through the death of a node. */
import test from 'ava';
import { connect, type Subscription } from '../../lib/client/index.js';
import type { TransportName } from '../../lib/client/transports/transport.js';
import { ClientTestCluster, until } from './cluster.js';

/** Returns a list that grows with each presence event of the subscription, such as `join alice`. */
function recordEvents(room: Subscription): string[] {
  const events: string[] = [];
  for (const event of ['join', 'leave', 'update'] as const) {
    room.on(event, ({ user, state }) => events.push(`${event} ${user}${state ? ` ${JSON.stringify(state)}` : ''}`));
  }
  return events;
}

const usersIn = (room: Subscription): string =>
  room.members
    .map(({ user }) => user)
    .sort()
    .join();

for (const transport of ['websocket', 'sse', 'poll'] as const satisfies readonly TransportName[]) {
  test.serial(`over ${transport}: users see each other join, change their state and leave`, async (t) => {
    const cluster = await ClientTestCluster.start(2);
    t.teardown(() => cluster.close());
    const connectAs = (user: string, node: number) => {
      const client = connect(cluster.urls[node]!, { user, transports: [transport] });
      t.teardown(() => client.close());
      return client;
    };
    const alice = connectAs('alice', 0).subscribe('room', { presence: { status: 'online' } });
    const seen = recordEvents(alice);
    await until('alice sees herself', () => usersIn(alice) === 'alice');
    t.deepEqual(alice.members, [{ user: 'alice', state: { status: 'online' }, states: [{ status: 'online' }] }]);
    const bobsClient = connectAs('bob', 1);
    const bob = bobsClient.subscribe('room', { presence: true });
    await until('bob sees both', () => usersIn(bob) === 'alice,bob');
    // changes are collected, so alice could otherwise get the new state with the join
    await until('alice sees bob', () => seen.includes('join bob'));
    bob.setPresence({ typing: true });
    await until('bob types', () => seen.includes('update bob {"typing":true}'));
    alice.setPresence({ typing: true });
    await until("both fields of alice's state", () =>
      bob.members.some(({ state }) => JSON.stringify(state) === '{"status":"online","typing":true}'),
    );
    await bobsClient.close();
    await until('bob is gone', () => usersIn(alice) === 'alice');
    t.deepEqual(
      seen.filter((event) => event.includes('bob')),
      ['join bob', 'update bob {"typing":true}', 'leave bob {"typing":true}'],
    );
  });
}

test.serial('when a node dies, its users reconnect to other nodes, and nobody sees them leave or join', async (t) => {
  const cluster = await ClientTestCluster.start(3);
  t.teardown(() => cluster.close());
  const clients = cluster.nodes.map((node, i) => {
    // a client moves to the owner of its user's own channel, so each node serves one user
    const user = cluster.channelOwnedBy(node, `@user${i}-`).slice(1);
    const client = connect(cluster.urls, { user });
    t.teardown(() => client.close());
    return { user, room: client.subscribe('room', { presence: true }) };
  });
  const allUsers = clients
    .map(({ user }) => user)
    .sort()
    .join();
  await until('all see all', () => clients.every(({ room }) => usersIn(room) === allUsers));
  const events = clients.map(({ room }) => recordEvents(room));
  await cluster.ownerOf('room').close({ drain: false });
  // once the events of a guest arrive, the new owner has also sent its list of the other users
  const guest = connect(cluster.urls, { user: 'guest' });
  guest.subscribe('room', { presence: true });
  const joined = ['join guest'];
  await until('all see the guest', () => events.every((seen) => seen.length > 0));
  t.deepEqual(events, [joined, joined, joined]);
  await guest.close();
  const left = ['join guest', 'leave guest'];
  await until('the guest is gone', () => events.every((seen) => seen.length > 1));
  t.deepEqual(events, [left, left, left]);
  t.true(clients.every(({ room }) => usersIn(room) === allUsers));
});

for (const transport of ['websocket', 'sse', 'poll'] as const satisfies readonly TransportName[]) {
  test.serial(`over ${transport}: a reader is seen only while one of its subscriptions uses presence`, async (t) => {
    const cluster = await ClientTestCluster.start(2);
    t.teardown(() => cluster.close());
    const [alice, bob] = ['alice', 'bob'].map((user, i) =>
      connect(cluster.urls[i]!, { user, transports: [transport] }),
    );
    t.teardown(() => Promise.all([alice!.close(), bob!.close()]).then(() => undefined));
    const received: unknown[] = [];
    bob!.subscribe('room').on('message', ({ data }) => received.push(data));
    await bob!.ready();
    const room = alice!.subscribe('room', { presence: true });
    await until('alice sees only herself', () => usersIn(room) === 'alice');
    t.deepEqual((await alice!.presence('room')).users, ['alice']);
    for (const round of [1, 2]) {
      const withPresence = bob!.subscribe('room', { presence: true });
      await until('both see both', () => [room, withPresence].every((each) => usersIn(each) === 'alice,bob'));
      withPresence.close();
      await alice!.publish('room', round);
      await until('bob has left', () => usersIn(room) === 'alice');
    }
    await until('bob has gone on reading', () => received.length >= 2);
    t.deepEqual(received, [1, 2]);
  });
}

for (const transport of ['websocket', 'sse', 'poll'] as const satisfies readonly TransportName[]) {
  test.serial(`over ${transport}: a typing mark stays while a second tab opens, reloads and closes`, async (t) => {
    const cluster = await ClientTestCluster.start(2);
    t.teardown(() => cluster.close());
    const openTab = (user: string) => {
      const client = connect(cluster.urls, { user, transports: [transport] });
      t.teardown(() => client.close());
      return { client, room: client.subscribe('room', { presence: { typing: false } }) };
    };
    const { client, room } = openTab('alice');
    const marksIn = ({ members }: Pick<Subscription, 'members'>) =>
      members
        .find(({ user }) => user === 'bob')
        ?.states.map(({ typing }) => typing)
        .sort()
        .join();
    const first = openTab('bob');
    await until('bob has one tab', () => marksIn(room) === 'false');
    first.room.setPresence({ typing: true });
    await until('bob types', () => marksIn(room) === 'true');
    const seen = new Set<string | undefined>();
    room.on('presence', () => seen.add(marksIn(room)));
    for (const round of [1, 2]) {
      const second = openTab('bob');
      await until(`bob has two tabs in round ${round}`, () => marksIn(room) === 'false,true');
      t.is(marksIn(await client.presence('room')), 'false,true');
      await second.client.close();
      await until('the second tab is gone', () => marksIn(room) === 'true');
    }
    t.deepEqual([...seen].sort(), ['false,true', 'true']);
  });
}
