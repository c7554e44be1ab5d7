/** Keys, edits and `echo: false` in the client and the publisher, with a real node. */
import test, { type ExecutionContext } from 'ava';
import { type Client, type ClientOptions, connect, publisher, type Subscription } from '../../lib/client/index.js';
import { createNode, type GivenOptions } from '../../lib/index.js';
import { until } from './cluster.js';

/** Starts a node, and returns a function that connects users to it. */
async function start(t: ExecutionContext, common: ClientOptions = {}, options: GivenOptions = {}) {
  const node = await createNode({ port: 0, ...options });
  const clients: Client[] = [];
  t.teardown(async () => {
    await Promise.all(clients.map((client) => client.close()));
    await node.close({ drain: false });
  });
  const join = (user: string, more?: ClientOptions): Client => {
    clients.push(connect(node.url, { user, ...common, ...more }));
    return clients.at(-1)!;
  };
  return { node, join };
}

/** Records the events of a subscription as short texts. */
function eventsOf(room: Subscription): string[] {
  const events: string[] = [];
  room.on('state', (state) => events.push(`state ${[...state].sort().map((entry) => entry.join('='))}`));
  room.on('message', ({ data }) => events.push(`message ${data}`));
  room.on('edited', ({ id, user, data }) => events.push(`edited ${id} of ${user}: ${data}`));
  return events;
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  const over = { transports: [transport] };

  test(`over ${transport}, a subscription begins with the state, and then follows each change`, async (t) => {
    const { join } = await start(t, over);
    const writer = join('ann').subscribe('room');
    await Promise.all([writer.set('topic', 'lunch'), writer.set('gone', 1), writer.remove('gone')]);
    await Promise.all([writer.set('topic', 'dinner'), writer.publish('hello')]);
    const client = join('bob');
    const room = client.subscribe('room', { last: 1, state: true });
    const events = eventsOf(room);
    await client.ready();
    t.deepEqual([...room.state], [['topic', 'dinner']]);
    await Promise.all([writer.set('place', 'here'), writer.remove('topic'), writer.publish('bye')]);
    await until('the last message', () => events.includes('message bye'));
    t.deepEqual(events, [
      'state topic=dinner',
      'message hello',
      'state place=here,topic=dinner',
      'message here',
      'state place=here',
      'message bye',
    ]);
  });

  test(`over ${transport}, an edit is an event, also for a reader that comes back`, async (t) => {
    const { join } = await start(t, over);
    const ann = join('ann');
    const room = ann.subscribe('room');
    const events = eventsOf(room);
    await ann.ready();
    const { position } = await room.publish('helo', { id: 'a' });
    await room.publish('hello', { replaces: 'a' });
    await t.throwsAsync(join('bob').publish('room', 'forged', { replaces: 'a' }));
    const back = eventsOf(join('eve').subscribe('room', { after: position }));
    // a second subscription of the same client reads the history instead
    const second = eventsOf(ann.subscribe('room', { after: position }));
    await room.publish('end');
    await until('the last message', () => [events, back, second].every((each) => each.includes('message end')));
    t.deepEqual(events, ['message helo', 'edited a of ann: hello', 'message end']);
    t.deepEqual(back, events.slice(1));
    t.deepEqual(second.toSorted(), events.slice(1));
  });

  test(`over ${transport}, a message with \`echo: false\` reaches all but its own client`, async (t) => {
    const { join } = await start(t, over);
    const clients = [join('ann'), join('ann')];
    const [own, other] = clients.map((client) => client.subscribe('room', { state: true })) as [
      Subscription,
      Subscription,
    ];
    await Promise.all(clients.map((client) => client.ready()));
    const [ownEvents, otherEvents] = [eventsOf(own), eventsOf(other)];
    const echo = false;
    await Promise.all([own.publish(1, { echo }), own.publish(2, { echo, id: 'two' }), own.set('k', 3, { echo })]);
    await own.publish(4, { echo, keep: false, key: 'cursor' });
    await own.publish('end');
    await until('the last message', () => [ownEvents, otherEvents].every((each) => each.includes('message end')));
    t.deepEqual(ownEvents, ['state k=3', 'message end']);
    // a long-poll may be between two requests when a message that is not stored passes
    const stored = otherEvents.filter((event) => transport !== 'poll' || event !== 'message 4');
    const passing = transport === 'poll' ? [] : ['message 4'];
    t.deepEqual(stored, ['message 1', 'message 2', 'state k=3', 'message 3', ...passing, 'message end']);
  });

  test(`over ${transport}, publishes that follow a refused one arrive once and in order`, async (t) => {
    const { node, join } = await start(t, over);
    const room = join('ann').subscribe('room');
    const outcomes = await Promise.allSettled([
      room.set('editor', 0, { ifAbsent: true }),
      room.set('editor', 1, { ifAbsent: true }),
      room.publish(2),
      room.publish(3, { replaces: 'nothing' }),
      room.publish(4),
      room.publish(5),
    ]);
    t.deepEqual(
      outcomes.map((outcome) => (outcome.status === 'rejected' ? outcome.reason.code : 'stored')),
      ['stored', 'exists', 'stored', 'not-found', 'stored', 'stored'],
    );
    t.deepEqual(
      (await node.history('room')).messages.map(({ data }) => data),
      [0, 2, 4, 5],
    );
  });
}

test('the state is complete even if it takes several pages, has outlived the history, and changes meanwhile', async (t) => {
  const { node, join } = await start(t, {}, { history: 10 });
  const app = publisher(node.url);
  t.teardown(() => app.close());
  const setAll = (data: number | null, count: number) =>
    app.publishMany(Array.from({ length: count }, (_, n) => ({ channel: 'room', key: `k${n}`, data })));
  await setAll(1, 2_500);
  const room = join('ann').subscribe('room', { state: true });
  room.on('gap', () => {});
  await Promise.all([setAll(2, 2_500), setAll(null, 500), app.publish('room', 2, { key: 'last' })]);
  await until('the last key', () => room.state.has('last') && room.state.size === 2_001);
  t.deepEqual(new Set(room.state.values()), new Set([2]));
});

test('a loop gets its first message after the state, and a message that it has not read yet as edited', async (t) => {
  const { join } = await start(t);
  const writer = join('ann').subscribe('room');
  const [, { id }] = await Promise.all([writer.publish('first'), writer.publish('secnod'), writer.set('k', 1)]);
  const room = join('bob').subscribe('room', { after: 'start', state: true });
  const loop = room[Symbol.asyncIterator]();
  t.is((await loop.next()).value.data, 'first');
  t.is(room.state.get('k'), 1);
  await Promise.all([new Promise((resolve) => room.on('edited', resolve)), writer.publish('second', { replaces: id })]);
  t.like((await loop.next()).value, { id, data: 'second' });
});

test('a subscription to a channel that has ended gets the state and the messages before it ends', async (t) => {
  const { join } = await start(t);
  const writer = join('ann').subscribe('room');
  await Promise.all([writer.set('k', 1), writer.publish('last', { end: true })]);
  const room = join('bob').subscribe('room', { after: 'start', state: true });
  const events = eventsOf(room);
  await new Promise((resolve) => room.on('close', resolve));
  t.deepEqual(events, ['state k=1', 'message 1', 'message last']);
});

test('deleting a value removes its key, and deleting the history removes all', async (t) => {
  const { node, join } = await start(t);
  const room = join('ann').subscribe('room', { state: true });
  const [{ id }] = await Promise.all([room.set('a', 1), room.set('b', 2)]);
  await until('both keys', () => room.state.size === 2);
  await fetch(`${node.url}/v1/history/room/${id}`, { method: 'DELETE' });
  await until('one key', () => room.state.size === 1);
  t.deepEqual([...room.state], [['b', 2]]);
  await fetch(`${node.url}/v1/history/room`, { method: 'DELETE' });
  await until('no key', () => room.state.size === 0);
});

test("the listeners of the user's own channel get neither edits nor removals, and a subscription has its state", async (t) => {
  const { node, join } = await start(t);
  const client = join('ann');
  const seen: unknown[] = [];
  client.on('message', ({ data }) => seen.push(data));
  await client.ready();
  await node.publish('@ann', 1, { id: 'a' });
  await node.publish('@ann', 2, { replaces: 'a' });
  await node.publish('@ann', null, { key: 'k' });
  await node.publish('@ann', 3, { key: 'k' });
  await until('the last message', () => seen.includes(3));
  t.deepEqual(seen, [1, 3]);
  const own = client.subscribe('@ann', { state: true });
  await client.ready();
  t.deepEqual([...own.state], [['k', 3]]);
});

test('a key that is not a name is refused', async (t) => {
  const room = (await start(t)).join('ann').subscribe('room');
  for (const key of [undefined, '', 7, 'k'.repeat(256)])
    await t.throwsAsync(room.set(key as string, 1), { code: 'bad-request', message: /a key must be/ });
  await t.throwsAsync(room.publish(1, { ifAbsent: true }), { code: 'bad-request', message: /ifAbsent/ });
});

test("`echo: false` does not hide another user's message with the same id", async (t) => {
  const { join } = await start(t);
  const [ann, bob] = [join('ann'), join('bob')];
  const events = eventsOf(ann.subscribe('room'));
  await ann.ready();
  await ann.publish('room', 'own', { id: '1', echo: false });
  await bob.publish('room', 'other', { id: '1' });
  await bob.publish('room', 'end');
  await until('the last message', () => events.includes('message end'));
  t.deepEqual(events, ['message other', 'message end']);
});
