/** Pings tell a node how far a client has read, so that ephemeral messages do not fill the buffer of a proxy. */

import test from 'ava';
import { WINDOW_BYTES_MIN } from '../../../../lib/base/ephemeral-window.js';
import { connect, type Message } from '../../../../lib/client/index.js';
import type { Pinger } from '../../../../lib/node/entrances/connections/pinger.js';
import { ReadProgress } from '../../../../lib/node/entrances/connections/read-progress.js';
import { TestLink } from '../../link.js';
import { call, startCluster, startNode, TestSocket, TestStream, until } from '../../running.js';

const MESSAGE_BYTES = 170;
/** About as often as eight cursors move. */
const MESSAGE_EVERY_MS = 2;
const OFFERED_BYTES_PER_S = (MESSAGE_BYTES * 1_000) / MESSAGE_EVERY_MS;

/** Sends for 30 s of virtual time over a link with an endless buffer. Returns the longest queue and the rate of the last 10 s. */
function sendOver(linkAt: (now: number) => { readonly bytesPerS: number; readonly roundTripMs: number }) {
  const progress = new ReadProgress();
  const pongs: { readonly number: number; readonly at: number }[] = [];
  let [idleAt, queueMs, bytes] = [0, 0, 0];
  for (let now = 0; now < 30_000; now += MESSAGE_EVERY_MS) {
    const { bytesPerS, roundTripMs } = linkAt(now);
    const ping = () => pongs.push({ number: progress.nextPing(now), at: Math.max(idleAt, now) + roundTripMs });
    while (pongs[0] !== undefined && pongs[0].at <= now) progress.onPong(pongs.shift()!.number, now);
    if (progress.needsPing) ping();
    if (!progress.hasRoom) continue;
    idleAt = Math.max(idleAt, now) + (MESSAGE_BYTES * 1_000) / bytesPerS;
    if (progress.onEphemeral(MESSAGE_BYTES, now)) ping();
    if (now < 20_000) continue;
    queueMs = Math.max(queueMs, idleAt - now);
    bytes += MESSAGE_BYTES;
  }
  return { queueMs, bytesPerS: bytes / 10 };
}

for (const roundTripMs of [2, 50, 300]) {
  test(`with a round trip of ${roundTripMs} ms, a fast link carries every message`, (t) => {
    t.is(sendOver(() => ({ bytesPerS: 5_000_000, roundTripMs })).bytesPerS, OFFERED_BYTES_PER_S);
  });

  test(`with a round trip of ${roundTripMs} ms, a link that becomes slow is kept busy with a short queue`, (t) => {
    for (const slow of [12_000, 50_000]) {
      const { queueMs, bytesPerS } = sendOver((now) => ({ bytesPerS: now < 5_000 ? 5_000_000 : slow, roundTripMs }));
      t.true(queueMs < 700, `${queueMs} ms at ${slow} B/s`);
      t.true(bytesPerS > 0.8 * slow, `${bytesPerS} of ${slow} B/s`);
    }
  });
}

test('a fast link carries every message again after its round trip has become longer', (t) => {
  const { bytesPerS } = sendOver((now) => ({ bytesPerS: 5_000_000, roundTripMs: now < 5_000 ? 2 : 300 }));
  t.is(bytesPerS, OFFERED_BYTES_PER_S);
});

test('a pong confirms the messages before its ping, and one that answers no ping confirms nothing', (t) => {
  const progress = new ReadProgress();
  const pings = ['a', 'b', 'c'].map((receipt) => {
    progress.addReceipt(receipt);
    return progress.nextPing(0);
  });
  for (const number of [Number.NaN, -1, 0.5, 3, Number.POSITIVE_INFINITY]) t.deepEqual(progress.onPong(number, 1), []);
  t.deepEqual(progress.onPong(pings[1]!, 1), ['a', 'b']);
  t.deepEqual(progress.onPong(pings[0]!, 1), []);
  t.deepEqual(progress.onPong(pings[2]!, 1), ['c']);
});

for (const transport of ['websocket', 'sse'] as const) {
  test(`over ${transport}, a stored message waits behind few cursors in a proxy, and their last values follow`, async (t) => {
    const nodes = await startCluster(t, 2, { relay: true, slots: 64 });
    const link = await TestLink.open(t, ...nodes);
    const client = connect(link.url, { transports: [transport] });
    t.teardown(() => client.close());
    const seen: Message[] = [];
    const room = client.subscribe('room', { after: 'start' }).on('message', (message) => seen.push(message));
    const owner = nodes.find(({ id }) => id === nodes[0]!.core.locate('room').owner.id)!;
    await owner.publish('room', 'first');
    await until(() => seen.length === 1);
    link.stall();
    const [keys, moves] = [100, 10];
    for (let n = 0; n < keys * moves; n++)
      await owner.publish('room', Math.floor(n / keys), { key: `cursor:${n % keys}`, keep: false });
    const { position } = await owner.publish('room', 'chat');
    await until(() => nodes.some(({ stats }) => stats.deliveries > 1 && stats.streams + stats.webSockets > 0));
    link.resume();
    await until(() => seen.filter(({ data }) => data === moves - 1).length === keys && room.position === position);
    const cursorsBeforeChat = seen.findIndex(({ data }) => data === 'chat');
    t.true(cursorsBeforeChat < (keys * moves) / 4, `${cursorsBeforeChat} cursors`);
  });
}

test('a reader that keeps up gets all of a burst without keys that is larger than the window, in order', async (t) => {
  const node = await startNode(t);
  const socket = new TestSocket(t, `${node.url}/v1/ws?channel=room`);
  await socket.waitFor('subscribed');
  const numbers = Array.from({ length: 500 }, (_, n) => n);
  await Promise.all(numbers.map((n) => node.publish('room', n, { keep: false })));
  await socket.waitFor('message', numbers.length);
  t.deepEqual(
    socket.of('message').map(({ data }) => data),
    numbers,
  );
});

test('a new stream gets pings only if it answers them, and only behind ephemeral messages; a lost answer is asked for again', async (t) => {
  const [node, other] = await startCluster(t, 2, { relay: true, slots: 64 });
  const open = async (query: string) => {
    const stream = await TestStream.open(t, `${node!.url}/v1/subscribe?${query}`, { accept: 'text/event-stream' });
    await until(() => stream.events.some(({ event }) => event === 'subscribed'));
    return stream;
  };
  const plain = await open('channel=cursors');
  const answering = await open('channel=cursors&pongs=1');
  const chat = await open('channel=chat&pongs=1');
  const pingsOf = ({ events }: TestStream) => events.filter(({ event }) => event === 'ping');
  const data = 'x'.repeat(WINDOW_BYTES_MIN);
  await node!.publish('chat', data);
  for (const key of ['a', 'b']) await node!.publish('cursors', data, { keep: false, key });
  await until(() => plain.messages.length === 2 && chat.messages.length === 1 && pingsOf(answering).length >= 2);
  t.deepEqual([pingsOf(plain), pingsOf(chat), answering.messages.length], [[], [], 1]);
  await call(other!, `/v1/subscribe?hello=pong&id=${pingsOf(answering).at(-1)!.data.id}`);
  await until(() => answering.messages.length === 2);
  t.like(await call(other!, '/v1/subscribe?hello=pong&id=1'), {
    status: 400,
    body: { error: { code: 'bad-request' } },
  });
});

test('the user of a stream that has stopped answering pings leaves, and the others stay', async (t) => {
  const node = await startNode(t);
  const open = async (query: string) => {
    const stream = await TestStream.open(t, `${node.url}/v1/subscribe?channel=room&${query}`, {
      accept: 'text/event-stream',
    });
    await until(() => stream.events.some(({ event }) => event === 'subscribed'));
    return stream;
  };
  await open('user=plain');
  await open('user=silent&pongs=1');
  const answering = await open('user=answering&pongs=1');
  const { pinger } = (node as unknown as { context: { pinger: Pinger } }).context;
  for (let second = 0; second < 65; second++) {
    pinger.tick();
    const ping = answering.events.findLast(({ event }) => event === 'ping');
    await call(node, ping ? `/v1/subscribe?hello=pong&id=${ping.data.id}` : '/livez');
  }
  const users = () => [...node.core.sessions.admitted].flatMap(({ user }) => user || []);
  await until(() => users().length < 3, 'a session to end');
  t.deepEqual(users(), ['plain', 'answering']);
});
