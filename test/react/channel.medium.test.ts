/** Tests the React hooks with a real node. */
import test from 'ava';
import React, { createElement, type ReactNode, StrictMode } from 'react';
import { renderToString } from 'react-dom/server';
import { connect, type PresenceState } from '../../lib/client/index.js';
import { createNode } from '../../lib/index.js';
import {
  type ChannelView,
  HalodProvider,
  type StateView,
  useChannel,
  useChannelState,
  useMessages,
  usePresence,
} from '../../lib/react/index.js';
import { until } from '../client/cluster.js';
import { MemoryStorage } from '../sim/model/memory-storage.js';
import { act, createRoot, open, textOf, untilShows } from './page.js';

/** What `useChannel` returned to the most recently rendered `List`. */
let channel: ChannelView<number>;

function List({ last }: { readonly last?: number }): ReactNode {
  channel = useChannel<number>('room', last === undefined ? {} : { last });
  const { messages, status } = channel;
  return createElement(
    'p',
    null,
    `${status} ${messages.map((m) => (m.pending ? `(${m.data} of ${m.user})` : m.data)).join()}`,
  );
}

test.serial('components that show one channel share its messages, each shown once in StrictMode', async (t) => {
  const room = await open(t, [createElement(List, { key: 1, last: 2 }), createElement(List, { key: 2, last: 2 })], 3);
  await untilShows(t, room, 'connected 1,2 / connected 1,2');
  await act(() => channel.publish(3));
  await untilShows(t, room, 'connected 1,2,3 / connected 1,2,3');
});

test.serial('`loadOlder` adds older messages at the front, until there are no more', async (t) => {
  const room = await open(t, createElement(List, { last: 1 }), 5);
  await untilShows(t, room, 'connected 4');
  t.true(await act(() => channel.loadOlder(2)));
  await untilShows(t, room, 'connected 2,3,4');
  t.false(await act(() => channel.loadOlder(9)));
  await untilShows(t, room, 'connected 0,1,2,3,4');
});

for (const [data, end, listed] of [
  [null, true, [0]],
  ['it broke', 'error', [0]],
  [1, true, [0, 1]],
] as const) {
  test.serial(`\`loadOlder\` lists the end of a channel only if it has content (data: ${data})`, async (t) => {
    const room = await open(t, null, 1);
    await room.node.publish('room', data, { end });
    await room.show(createElement(List));
    await act(() => channel.loadOlder());
    t.deepEqual(
      channel.messages.map((m) => m.data),
      [...listed],
    );
  });
}

test.serial('`loadOlder` reports that there are more messages if one answer cannot have all of them', async (t) => {
  const room = await open(t, createElement(List, { last: 1 }), 1_002);
  await untilShows(t, room, 'connected 1001');
  // an answer has at most 1,000 messages
  t.true(await act(() => channel.loadOlder(5_000)));
  t.is(channel.messages.length, 1_001);
  t.false(await act(() => channel.loadOlder(5_000)));
  t.is(channel.messages.length, 1_002);
});

test.serial('a deleted message leaves the list', async (t) => {
  const room = await open(t, createElement(List, { last: 5 }), 3);
  await untilShows(t, room, 'connected 0,1,2');
  const { id } = channel.messages[1]!;
  await act(async () => void (await fetch(`${room.url}/v1/history/room/${id}`, { method: 'DELETE' })));
  await untilShows(t, room, 'connected 0,2');
});

test.serial('a component that is replaced, as by hot reload, continues with the same messages', async (t) => {
  const room = await open(t, createElement(List, { key: 'before', last: 5 }), 2);
  await untilShows(t, room, 'connected 0,1');
  await room.show(createElement(List, { key: 'after', last: 5 }));
  t.is(textOf(room.page), 'connected 0,1');
  await act(() => channel.publish(2));
  await untilShows(t, room, 'connected 0,1,2');
});

test.serial(
  'an own message shows at once as pending, then once in its place, or not at all if it is refused',
  async (t) => {
    const room = await open(t, createElement(List, { last: 5 }), 1);
    await untilShows(t, room, 'connected 0');
    const shown = new Set<string>();
    let results!: Promise<unknown>;
    act(() => {
      results = Promise.allSettled([
        channel.publish(1),
        channel.publish(2, { id: 'two' }),
        channel.publish(Number.NaN),
      ]);
    });
    t.is(textOf(room.page), 'connected 0,(1 of alice),(2 of alice),(NaN of alice)');
    const { id } = channel.messages[1]!;
    while (channel.messages.some(({ pending }) => pending)) {
      await act(() => new Promise((resolve) => setImmediate(resolve)));
      shown.add(channel.messages.map(({ data }) => data).join());
    }
    await act(() => results);
    t.deepEqual([...shown], ['0,1,2']);
    t.is(channel.messages[1]!.id, id);
    // the channel keeps one message with this id
    await act(() => channel.publish(3, { id: 'two' }));
    await untilShows(t, room, 'connected 0,1,2');
  },
);

test.serial('an edited message keeps its place, and keys are not in the list, also among older messages', async (t) => {
  const room = await open(t, null, 2);
  for (const key of ['a', 'b', 'c']) await room.client.publish('room', 7, { key });
  await room.client.publish('room', 2);
  await room.show(createElement(List, { last: 2 }));
  await untilShows(t, room, 'connected 2');
  for (let i = 0; i < 2; i++) await act(() => channel.loadOlder(3));
  await untilShows(t, room, 'connected 0,1,2');
  await act(() => channel.publish(10, { replaces: channel.messages[1]!.id }));
  await untilShows(t, room, 'connected 0,10,2');
  t.is(typeof channel.messages[1]!.edited, 'number');
});

/** What `useChannelState` returned to the most recently rendered `Keys`. */
let keys: StateView<number>;

function Keys(): ReactNode {
  keys = useChannelState<number>('room');
  return createElement('p', null, `${keys.status} ${[...keys.state].map((entry) => entry.join('='))}`);
}

test.serial('components show the keys of a channel beside its messages', async (t) => {
  const room = await open(t, null, 1);
  await room.client.publish('room', 1, { key: 'a' });
  await room.show([
    createElement(Keys, { key: 1 }),
    createElement(List, { key: 2, last: 5 }),
    createElement(Keys, { key: 3 }),
  ]);
  await untilShows(t, room, 'connected a=1 / connected 0 / connected a=1');
  const before = keys.state;
  await act(() => Promise.all([keys.set('b', 2), keys.remove('a')]));
  await untilShows(t, room, 'connected b=2 / connected 0 / connected b=2');
  t.deepEqual([...before], [['a', 1]]);
});

function Listener({ onData }: { readonly onData: (data: unknown) => void }): ReactNode {
  useMessages('room', ({ data }) => onData(data));
  return null;
}

test.serial('a message with `keep: false` reaches a handler, but is not added to the list', async (t) => {
  const seen: unknown[] = [];
  const room = await open(t, [
    createElement(List, { key: 1 }),
    createElement(Listener, { key: 2, onData: (data) => seen.push(data) }),
  ]);
  await untilShows(t, room, 'connected ');
  await act(() => channel.publish(1, { keep: false }));
  await act(() => channel.publish(2));
  await untilShows(t, room, 'connected 2');
  t.deepEqual(seen, [1, 2]);
});

function People(state: PresenceState): ReactNode {
  const { members, anonymous } = usePresence('room', state);
  return createElement('p', null, `${members.map(({ user, state }) => user + JSON.stringify(state))} and ${anonymous}`);
}

test.serial('a page shows the present users and their states', async (t) => {
  const room = await open(t, createElement(People, { typing: false }));
  await untilShows(t, room, 'alice{"typing":false} and 0');
  await room.show(createElement(People, { typing: true }));
  await untilShows(t, room, 'alice{"typing":true} and 0');
  await room.show(createElement(People, { status: 'away' }));
  await untilShows(t, room, 'alice{"status":"away"} and 0');
});

/** What each render of a `Members` has shown. */
const rendered: string[] = [];

function Members({ name }: { readonly name: string }): ReactNode {
  rendered.push(`${name}: ${usePresence(name).users}`);
  return createElement('p', null, rendered.at(-1));
}

test.serial('no render shows the members of a channel that the component has left, or was kicked from', async (t) => {
  const room = await open(t, createElement(Members, { name: 'room' }), 0, {
    authorize: (_who, _action, name) => name !== 'shut',
  });
  await untilShows(t, room, 'room: alice');
  await room.show(createElement(Members, { name: 'shut' }));
  t.false(rendered.includes('shut: alice'));
  await room.show(createElement(Members, { name: 'room' }));
  await untilShows(t, room, 'room: alice');
  room.client.on('error', () => undefined);
  await act(() => room.node.kick('alice', 'room'));
  await untilShows(t, room, 'room: ');
});

test.serial('a component that unmounts takes its presence fields with it, and leaves those of others', async (t) => {
  const staying = createElement(People, { key: 1, status: 'here' });
  const room = await open(t, [staying, createElement(People, { key: 2, status: 'busy', typing: true })]);
  const both = 'alice{"status":"busy","typing":true} and 0';
  await untilShows(t, room, `${both} / ${both}`);
  await room.show([staying]);
  await untilShows(t, room, 'alice{"status":"here"} and 0');
});

function OneKey(): ReactNode {
  keys = useChannelState<number>('room');
  return createElement('p', null, `${keys.state.size} ${keys.state.get('k7')}`);
}

test.serial('a change of one key among thousands neither copies the others nor changes earlier maps', async (t) => {
  const room = await open(t, null);
  await Promise.all(Array.from({ length: 2_000 }, (_, i) => room.node.publish('room', 0, { key: `k${i}` })));
  await room.show(createElement(OneKey));
  await untilShows(t, room, '2000 0');
  const first = keys.state;
  let copies = 0;
  const { state } = room.client.subscribe('room', { state: true }).on('message', () => undefined);
  const iterate = state[Symbol.iterator].bind(state);
  Object.assign(state, { [Symbol.iterator]: () => ++copies && iterate() });
  for (let n = 1; n <= 5; n++) {
    await act(() => keys.set('k7', n));
    await untilShows(t, room, `2000 ${n}`);
  }
  await act(() => keys.remove('k7'));
  await untilShows(t, room, '1999 undefined');
  t.is(copies, 0);
  t.is(first.get('k7'), 0);
  t.deepEqual([...keys.state], [...state]);
});

// React has `Activity` since version 19.2
if (React.Activity) {
  test.serial(
    'a list that is hidden and shown again catches up, and still knows that its channel has failed',
    async (t) => {
      const inMode = (mode: string) => createElement(React.Activity, { mode } as never, createElement(List, {}));
      const room = await open(t, inMode('visible'));
      const whileHidden = async (action?: () => Promise<unknown>): Promise<void> => {
        await room.show(inMode('hidden'));
        await act(() => new Promise((resolve) => setTimeout(resolve)));
        await action?.();
        await room.show(inMode('visible'));
      };
      await untilShows(t, room, 'connected ');
      await whileHidden(() => room.node.publish('room', 1));
      await untilShows(t, room, 'connected 1');
      await whileHidden(() => room.node.publish('room', 'it broke', { end: 'error' }));
      await untilShows(t, room, 'closed 1');
      t.is(channel.error?.message, 'it broke');
      await whileHidden();
      // this renders after a round trip to the node
      await act(() => channel.loadOlder());
      await untilShows(t, room, 'closed 1');
      t.is(channel.error?.message, 'it broke');
    },
  );

  test.serial(
    'a component that is hidden and shown again does not keep the error of its earlier subscription',
    async (t) => {
      let isAllowed = false;
      const inMode = (mode: 'visible' | 'hidden') =>
        createElement(React.Activity, { mode } as never, createElement(List, {}));
      const room = await open(t, inMode('visible'), 0, { authorize: () => isAllowed });
      await untilShows(t, room, 'closed ');
      await room.show(inMode('hidden'));
      await act(() => new Promise((resolve) => setTimeout(resolve)));
      isAllowed = true;
      await room.show(inMode('visible'));
      await untilShows(t, room, 'connected ');
      t.is(channel.error, undefined);
    },
  );
}

test.serial('a provider with a URL connects once, and disconnects when the page is gone', async (t) => {
  const node = await createNode({ port: 0, history: 2_000 });
  t.teardown(() => node.close());
  const clients = (): number => node.core.cluster().nodes[0]!.connections;
  const page = document.createElement('main');
  const root = createRoot(page);
  const provider = createElement(HalodProvider, { url: node.url }, createElement(List, {}));
  await act(async () => root.render(createElement(StrictMode, null, provider)));
  await untilShows(t, { page }, 'connected ');
  t.is(clients(), 1);
  await act(async () => root.unmount());
  await until('nobody is connected', () => clients() === 0);
  t.pass();
});

test.serial("another user's message with the same id is not taken for the pending one", async (t) => {
  let release!: () => void;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const room = await open(t, createElement(List, {}), 0, {
    onPublish: () => released.then(() => true),
  });
  await untilShows(t, room, 'connected ');
  await room.node.publish('room', 1, { id: 'same', as: 'bob' });
  await untilShows(t, room, 'connected 1');
  await act(async () => void channel.publish(2, { id: 'same' }));
  await room.node.publish('room', 3, { id: 'same', as: 'cy' });
  await untilShows(t, room, 'connected 1,3,(2 of alice)');
  release();
  await untilShows(t, room, 'connected 1,3,2');
});

test.serial('after a reload, the messages in the outbox are pending until they are stored', async (t) => {
  let isOnline = false;
  const node = await createNode({
    port: 0,
    onPublish: () => until('online', () => isOnline).then(() => true),
  });
  t.teardown(() => node.close());
  const options = { user: 'alice', outbox: new MemoryStorage() };
  const before = connect(node.url, options);
  const written = [before.publish('room', 1), before.publish('room', 2, { key: 'k' }), before.publish('other', 3)];
  await Promise.allSettled([...written, before.close()]);
  const page = document.createElement('main');
  const root = createRoot(page);
  await act(async () =>
    root.render(createElement(HalodProvider, { url: node.url, ...options }, createElement(List, {}))),
  );
  await untilShows(t, { page }, 'connected (1 of alice)');
  isOnline = true;
  await untilShows(t, { page }, 'connected 1');
  await act(async () => root.unmount());
});

test.serial('on a server the page is rendered without a connection', (t) => {
  const html = renderToString(createElement(HalodProvider, { url: '/halod' }, createElement(List, { last: 5 })));
  t.is(html, '<p>connecting </p>');
});

test.serial('a component outside a provider throws an error that names the provider', (t) => {
  t.throws(() => renderToString(createElement(List, {})), { message: /HalodProvider/ });
});

function Orders({ heard }: { heard: string[] }): ReactNode {
  const { state, status } = useChannelState<string>({ match: 'order:*' });
  useMessages({ match: 'note:*' }, ({ channel }) => heard.push(channel));
  return createElement('p', null, [status, ...[...state].map(([name, keys]) => `${name} ${keys.get('is')}`)].join());
}

test.serial('the hooks follow the keys and the messages of all channels that match a pattern', async (t) => {
  const heard: string[] = [];
  const room = await open(t, null);
  // `useMessages` has no status, and its pattern may become active after the other one
  const subscribe = room.client.subscribe.bind(room.client);
  const active = new Set<string>();
  room.client.subscribe = ((pattern: { match: string }, options?: object) =>
    subscribe(pattern, options).on('subscribed', () => active.add(pattern.match))) as never;
  await room.show(createElement(Orders, { heard }));
  await act(() => until('both patterns are active', () => active.size === 2));
  await untilShows(t, room, 'connected');
  await room.node.publishToMany(['order:1', 'note:1'], 'new', { key: 'is' });
  await room.node.publish('order:2', 'paid', { key: 'is' });
  await untilShows(t, room, 'connected,order:1 new,order:2 paid');
  await room.node.publish('order:1', null, { key: 'is' });
  await untilShows(t, room, 'connected,order:2 paid');
  await until('the message', () => heard.length > 0);
  t.deepEqual(heard, ['note:1']);
});
