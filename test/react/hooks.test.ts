/** Streams, and what all hooks have in common: batched renders, `null` for a channel, and a reason while they are not connected. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mock } from 'node:test';
import test from 'ava';
import { createElement, type ReactNode } from 'react';
import { renderToString } from 'react-dom/server';
import type { Client } from '../../lib/client/index.js';
import {
  HalodProvider,
  type StreamView,
  useChannel,
  useChannelState,
  useClient,
  useMessages,
  usePresence,
  useStream,
} from '../../lib/react/index.js';
import { until } from '../node/running.js';
import { act, open, textOf, untilShows } from './page.js';

/** What `useStream` returned to the most recently rendered `Answer`. */
let stream: StreamView;

function Answer({ channel }: { readonly channel: string | null }): ReactNode {
  stream = useStream(channel);
  return createElement('p', null, `${stream.status} ${stream.text}${stream.error?.message ?? ''}`);
}

const answer = (channel: string | null): ReactNode => createElement(Answer, { channel });

test.serial('a component that comes after a long stream shows all of it', async (t) => {
  const room = await open(t, null, 0, { authorize: () => true });
  const tokens = Array.from({ length: 2_000 }, (_, i) => `w${i} `);
  const writer = room.node.writable('long').getWriter();
  for (const token of tokens) await writer.write(token);
  await writer.close();
  await room.show(answer('long'));
  await untilShows(t, room, `done ${tokens.join('')}`);
  t.is(stream.gap, undefined);
});

test.serial('a stream shows its text and how it has ended, also to a component that comes later', async (t) => {
  const room = await open(t, null, 0, { authorize: () => true });
  const endings: Record<string, (writer: Pick<WritableStreamDefaultWriter, 'close' | 'abort'>) => Promise<unknown>> = {
    'done aé': (writer) => writer.close(),
    'failed aé!': (writer) => writer.abort('!'),
    'stopped aé': () => Promise.all([stream.stop(), stream.stop()]),
  };
  for (const [shown, end] of Object.entries(endings)) {
    const writer = room.node.writable(shown).getWriter();
    await room.show(answer(shown));
    // the bytes of é come in two chunks
    for (const chunk of ['a', Uint8Array.of(0xc3), Uint8Array.of(0xa9)]) await writer.write(chunk);
    await untilShows(t, room, 'streaming aé');
    await act(() => end(writer));
    await untilShows(t, room, shown);
  }
  for (const shown of Object.keys(endings)) {
    await room.show(answer(shown));
    await untilShows(t, room, shown);
  }
});

test.serial('a stop before the writer has begun takes effect at its first chunk', async (t) => {
  const room = await open(t, answer('answer'), 0, { authorize: () => true });
  const stopped = stream.stop();
  await act(() => t.throwsAsync(room.client.publish('answer', null, { end: true }), { code: 'forbidden' }));
  await room.node.writable('answer').getWriter().write('a');
  await act(() => stopped);
  await untilShows(t, room, 'stopped a');
});

test.serial('an early stop takes effect after the component has moved on to another channel', async (t) => {
  const room = await open(t, answer('answer'), 0, { authorize: () => true });
  const stopped = stream.stop();
  await room.show(answer('other'));
  await untilShows(t, room, 'streaming ');
  await room.node.writable('answer').getWriter().write('a');
  await act(() => stopped);
  t.like((await room.node.history('answer')).messages.at(-1), { data: 'stopped', end: 'error' });
});

test.serial('a stream says that its beginning is gone, and drops deleted text', async (t) => {
  const room = await open(t, null, 0, { history: 2 });
  for (const id of 'abc') await room.node.publish('answer', id, { id });
  await room.show(answer('answer'));
  await untilShows(t, room, 'streaming bc');
  t.true(stream.gap);
  await room.node.deleteMessage('answer', 'c', { as: 'another sender' });
  await room.node.deleteMessage('answer', 'b');
  await untilShows(t, room, 'streaming c');
});

test.serial('a stream that has left the history fails, instead of seeming to go on', async (t) => {
  const room = await open(t, null, 0, { historyAgeMs: 1_000 });
  await room.node.publish('answer', 'a', { end: true });
  await until(() => room.node.core.channels.store.channel('answer')?.hasEnded === false, 'the end to expire');
  await room.show(answer('answer'));
  await untilShows(t, room, 'failed the nodes no longer have this stream');
});

test.serial(
  'a page shows more finished streams than a client reads at once, and survives an invalid name',
  async (t) => {
    const room = await open(t, answer(''));
    await untilShows(t, room, `failed ${t.throws(() => room.client.subscribe('')).message}`);
    const channels = Array.from({ length: 150 }, (_, i) => `answer:${i}`);
    await room.node.publishToMany(channels, 'a', { end: true });
    await room.show(channels.map((channel) => createElement(Answer, { key: channel, channel })));
    await untilShows(t, room, channels.map(() => 'done a').join(' / '));
  },
);

const lengths = new Set<number>();

function Count(): ReactNode {
  const { messages, status } = useChannel('room');
  lengths.add(messages.length);
  return createElement('p', null, `${status} ${messages.length}`);
}

test.serial('messages that arrive within a frame of the screen cause one render, even in separate tasks', async (t) => {
  const room = await open(t, createElement(Count));
  await untilShows(t, room, 'connected 0');
  const arrivals = room.client.subscribe('room')[Symbol.asyncIterator]();
  // the frame lasts until the test ends it
  const renders: (() => void)[] = [];
  const { setTimeout } = globalThis;
  const timers = mock.method(globalThis, 'setTimeout', (run: () => void, ms: number) =>
    // the node's timers may have the same delay
    ms === 16 && new Error().stack!.includes('renderSoon') ? renders.push(run) : setTimeout(run, ms),
  );
  for (let n = 0; n < 20; n++) await act(() => Promise.all([room.node.publish('room', n), arrivals.next()]));
  timers.mock.restore();
  for (const render of renders) await act(async () => render());
  t.deepEqual([...lengths], [0, 20]);
});

function Reasons({ channel }: { readonly channel: string | null }): ReactNode {
  const pattern = channel === null ? null : { match: channel };
  const views = [
    useChannel(channel),
    useStream(channel),
    useChannelState(channel),
    useChannelState(pattern),
    usePresence(channel),
  ];
  useMessages(channel, () => {});
  const reasons = views.map(({ reason = 'none' }) => /404|may not read/.exec(reason)?.[0] ?? reason);
  return createElement('p', null, [...new Set(reasons)].join());
}

test.serial('each hook says why it is not connected', async (t) => {
  const reasons = (channel: string | null): ReactNode => createElement(Reasons, { channel });
  const room = await open(t, reasons(null), 0, { authorize: (_who, _action, channel) => channel === 'room' });
  t.is(textOf(room.page), 'no channel yet');
  await room.show(reasons('room'));
  await untilShows(t, room, 'none');
  await room.show(reasons('secret'));
  await untilShows(t, room, 'may not read');
  await room.show(answer(null));
  await t.throwsAsync(stream.stop(), { code: 'bad-channel' });
  const other = createServer((_, response) => response.writeHead(404).end()).listen(0, '127.0.0.1');
  t.teardown(() => void other.close());
  await once(other, 'listening');
  const url = `127.0.0.1:${(other.address() as AddressInfo).port}`;
  await room.show(createElement(HalodProvider, { url }, reasons('room')));
  await untilShows(t, room, '404');
});

let client: Client;

function Button(): ReactNode {
  client = useClient();
  return 'send';
}

test.serial("`useClient` gives the provider's client, and does not connect while a server renders", async (t) => {
  // outside a browser, `connect` would throw for the default URL
  t.is(renderToString(createElement(HalodProvider, null, createElement(Button))), 'send');
  const room = await open(t, createElement(Button));
  t.is(client, room.client);
  await room.show(createElement(HalodProvider, { url: room.url, user: 'bob' }, createElement(Button)));
  await client.publish('room', 1);
  t.like((await room.node.history('room')).messages[0], { user: 'bob' });
});
