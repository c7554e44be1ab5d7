/** Channels that end, such as the streamed answer of a language model, as seen by readers, late readers and publishers. */
import { ReadableStream } from 'node:stream/web';
import test from 'ava';
import { type Client, connect, type Subscription } from '../../lib/client/index.js';
import type { TransportName } from '../../lib/client/transports/transport.js';
import { createToken, type Node } from '../../lib/index.js';
import { post, startCluster, within } from '../node/running.js';
import { ClientTestCluster } from './cluster.js';

async function readAll(subscription: Subscription): Promise<unknown[]> {
  const all: unknown[] = [];
  for await (const { data } of subscription) all.push(data);
  return all;
}

for (const transport of ['websocket', 'sse', 'poll'] as const satisfies TransportName[]) {
  test(`over ${transport}: a reader's loop ends when the channel ends, whatever position the reader started from`, async (t) => {
    const nodes = await startCluster(t, 3);
    const connectTo = (node: number): Client => {
      const client = connect(nodes[node]!.url, { transports: [transport] });
      t.teardown(() => client.close());
      return client;
    };
    const [writer, reader] = [connectTo(0), connectTo(1)];
    const live = readAll(reader.subscribe('answer', { after: 'start' }));
    const { position } = await writer.publish('answer', 1);
    await writer.publish('answer', 2);
    const end = await writer.publish('answer', { total: 2 }, { end: true });
    t.deepEqual(await within(live, 'the end'), [1, 2, { total: 2 }]);

    const resumed = connectTo(2).subscribe('answer', { after: position });
    t.deepEqual(await within(readAll(resumed), 'the end after a position'), [2, { total: 2 }]);
    t.is(resumed.position, end.position);
    // one reader already has every message, the other wants only new ones
    const late = [connectTo(0).subscribe('answer', { after: end.position }), connectTo(1).subscribe('answer')];
    for (const subscription of late) t.deepEqual(await within(readAll(subscription), 'an immediate end'), []);

    await t.throwsAsync(writer.publish('answer', 3), { code: 'ended' });
    // the client still works for other channels
    t.true((await writer.publish('other', 1)).copies >= 2);
  });

  test(`over ${transport}: if the writer aborts, readers get the reason as an error`, async (t) => {
    const [node] = await startCluster(t, 1);
    const reader = connect(node!.url, { transports: [transport] });
    t.teardown(() => reader.close());
    const writer = node!.writable('answer').getWriter();
    await writer.write('half');
    await writer.abort('the model stopped');
    const seen: unknown[] = [];
    const reading = (async () => {
      for await (const { data } of reader.subscribe('answer', { after: 'start' })) seen.push(data);
    })();
    await t.throwsAsync(within(reading, 'the error'), { code: 'aborted', message: 'the model stopped' });
    t.deepEqual(seen, ['half']);
  });
}

const SECRET = 'a secret of more than thirty-two bytes';

for (const [method, code, endAccess] of [
  ['kick', 'forbidden', (node: Node) => node.kick('bob', 'answer')],
  ['disconnect', 'forbidden', (node: Node) => node.disconnect('bob')],
  ['revoke', 'unauthorized', (node: Node) => node.revoke({ user: 'bob' })],
] as const) {
  test(`after ${method}, a reader's loop throws, so that half an answer does not look complete`, async (t) => {
    const [node] = await startCluster(t, 1, { usersMay: ['read:*', 'publish:*'], tokenSecret: SECRET });
    const client = connect(node!.url, { token: await createToken({ user: 'bob', secret: SECRET }) });
    t.teardown(() => client.close());
    const answer = client.subscribe('answer');
    const errors: Error[] = [];
    answer.on('error', (error) => errors.push(error));
    const reading = readAll(answer);
    await client.ready();
    await node!.publish('answer', 'half');
    await endAccess(node!);
    await t.throwsAsync(within(reading, 'the error'), { code });
    t.like(errors, [{ code }]);
  });
}

test("a reader's loop ends without an error if the application closes the client", async (t) => {
  const [node] = await startCluster(t, 1);
  const client = connect(node!.url);
  const reading = readAll(client.subscribe('answer'));
  await client.ready();
  await client.close();
  t.deepEqual(await within(reading, 'the end'), []);
});

test("a publish over HTTP needs no data to end a channel, and cannot end a user's own channel", async (t) => {
  const [node] = await startCluster(t, 1);
  const subscription = node!.subscribe('job');
  const reading = (async () => {
    const all: unknown[] = [];
    for await (const { data } of subscription) all.push(data);
    return all;
  })();
  await post(node!, '/v1/publish', { channel: 'job', data: 'line' });
  const id = 'the-end';
  const reply = await post(node!, '/v1/publish', { channel: 'job', end: true, id });
  t.is(reply.status, 200);
  t.deepEqual(await within(reading, 'the end'), ['line']);
  // a retry does not end the channel twice, and gets the same answer
  t.deepEqual((await post(node!, '/v1/publish', { channel: 'job', end: true, id })).body, reply.body);
  t.is((await post(node!, '/v1/publish', { channel: 'job', data: 1 })).body.error.code, 'ended');
  t.is((await post(node!, '/v1/publish', { channel: '@alice', end: true })).status, 400);
  t.is((await post(node!, '/v1/publish', { channel: 'job', end: 'soon' })).body.error.code, 'bad-request');
});

// serial, because the first publish has to come before the end expires
test.serial(
  'an ended channel accepts messages again once retention has removed the message that ended it',
  async (t) => {
    const [node] = await startCluster(t, 1, { historyAgeMs: 3_000 });
    await node!.publish('job', 1, { end: true });
    const publish = () => post(node!, '/v1/publish', { channel: 'job', data: 2 });
    t.is((await publish()).body.error.code, 'ended');
    const accepted = (async () => {
      while ((await publish()).status === 409) await new Promise((resolve) => setTimeout(resolve, 50));
    })();
    await within(accepted, 'a publish that is accepted');
    t.deepEqual(
      (await node!.history('job')).messages.map(({ data }) => data),
      [2],
    );
  },
);

test('a streamed answer of 20,000 tokens is complete although the owner node dies and the reader restarts twice', async (t) => {
  const tokens = 20_000;
  // one more for the message that ends the channel
  const cluster = await ClientTestCluster.start(4, { channels: { 'answer*': { history: tokens + 1 } } });
  t.teardown(() => cluster.close());
  const [writer, dying] = [cluster.nodes[0]!, cluster.nodes[1]!];
  const channel = cluster.channelOwnedBy(dying, 'answer');
  const answer = writer.writable(channel);
  async function* model(): AsyncGenerator<number> {
    for (let n = 0; n < tokens; n++) {
      if (n === tokens / 2) void cluster.stop(dying, { drain: false });
      yield n;
    }
  }
  const written = ReadableStream.from(model()).pipeTo(answer);
  const seen: unknown[] = [];
  let after = 'start';
  // each reader stops once this many tokens have been read in total, and the next one continues there
  for (const stopAt of [tokens / 4, (tokens * 3) / 4, Number.POSITIVE_INFINITY]) {
    const reader = connect(cluster.urls);
    for await (const { data, position } of reader.subscribe(channel, { after })) {
      seen.push(data);
      after = position;
      if (seen.length >= stopAt) break;
    }
    await reader.close();
  }
  await written;
  const whole = Array.from({ length: tokens }, (_, n) => n);
  t.deepEqual(seen, whole);
  // the whole answer is kept, for pages that are opened afterwards
  const late = connect(cluster.urls);
  t.teardown(() => late.close());
  t.deepEqual(await readAll(late.subscribe(channel, { after: 'start' })), whole);
});
