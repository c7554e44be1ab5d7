/** GraphQL subscriptions on three servers, each with a node in its process. */
import { once } from 'node:events';
import test from 'ava';
import { buildSchema, type ExecutionResult, parse, subscribe } from 'graphql';
import { type ChannelPubSub, channelOf, createPubSub, type TriggerOptions } from '../../lib/adapters/graphql/index.js';
import type { Node } from '../../lib/index.js';
import { startCluster, startNode, until, within } from '../node/running.js';
import { startWithLateNode } from './late-node.js';

const schema = buildSchema('type Query { rooms: Int } type Subscription { said(room: String!): String }');

async function listen(pubsub: ChannelPubSub, options?: TriggerOptions): Promise<AsyncIterator<ExecutionResult>> {
  const rootValue = { said: ({ room }: { room: string }) => pubsub.asyncIterableIterator(`said:${room}`, options) };
  const document = parse('subscription { said(room: "lobby") }');
  return (await subscribe({ schema, document, rootValue })) as AsyncGenerator<ExecutionResult>;
}

async function take(results: AsyncIterator<ExecutionResult>, count: number): Promise<unknown[]> {
  const texts: unknown[] = [];
  while (texts.length < count) {
    const { value } = await within(results.next(), `result ${texts.length + 1}`);
    texts.push(value.data.said);
  }
  return texts;
}

test('a subscription gets what any server publishes, and can be ended', async (t) => {
  const servers = (await startCluster(t, 3, { slots: 64 })).map(createPubSub);
  const results = await Promise.all(servers.map((pubsub) => listen(pubsub)));
  const firstResults = results.map((each) => take(each, 1));
  // `take` has begun to subscribe; once a later subscription of the same server is active, that one is too
  await Promise.all(servers.map((pubsub) => pubsub.subscribe('said:lobby', () => undefined)));
  for (const [index, pubsub] of servers.entries()) await pubsub.publish('said:lobby', { said: `from ${index}` });
  for (const [index, result] of results.entries()) {
    t.deepEqual([...(await firstResults[index]!), ...(await take(result, 2))], ['from 0', 'from 1', 'from 2']);
    t.true((await result.return!()).done);
  }
});

test('a subscription can begin with the newest payloads published before it, or after a position', async (t) => {
  const nodes = await startCluster(t, 3, { slots: 64 });
  const servers = nodes.map(createPubSub);
  for (const said of ['one', 'two', 'three']) await servers[0]!.publish('said:lobby', { said });
  t.deepEqual(await take(await listen(servers[1]!, { last: 2 }), 2), ['two', 'three']);
  const { messages } = await nodes[2]!.history(channelOf('said:lobby'));
  t.deepEqual(await take(await listen(servers[2]!, { after: messages[0]!.position }), 2), ['two', 'three']);
});

test('a listener that has unsubscribed gets no more payloads, but other listeners do', async (t) => {
  const [first, second] = (await startCluster(t, 2, { slots: 64 })).map(createPubSub);
  const seen: unknown[] = [];
  const id = await first!.subscribe('news', (payload) => seen.push(payload));
  const arrived = new Promise(
    (resolve) => void second!.subscribe('news', resolve).then(() => second!.publish('news', 1)),
  );
  t.is(await within(arrived, 'the payload'), 1);
  first!.unsubscribe(id);
  const next = new Promise((resolve) => void first!.subscribe('news', resolve).then(() => second!.publish('news', 2)));
  t.is(await within(next, 'the next payload'), 2);
  t.false(seen.includes(2));
});

test('a subscriber that has missed payloads gets an error instead of the later ones', async (t) => {
  const node = await startNode(t, { history: 2 });
  const pubsub = createPubSub(node);
  const { position } = await node.publish(channelOf('said:lobby'), { said: 'first' });
  for (let i = 0; i < 10; i++) await pubsub.publish('said:lobby', { said: `number ${i}` });
  await t.throwsAsync(take(await listen(pubsub, { after: position }), 1), { message: /said:lobby were missed/ });
  const warning = once(node, 'warning');
  await pubsub.subscribe('said:lobby', () => undefined, { after: position });
  t.regex((await warning)[0], /said:lobby were missed/);
  // a subscriber that asks for whatever is kept has missed nothing
  for (const start of [{ last: 20 }, { after: 'start' }])
    t.deepEqual(await take(await listen(pubsub, start), 2), ['number 8', 'number 9']);
});

test('any text is a trigger of its own', async (t) => {
  const pubsub = createPubSub(await startNode(t));
  const long = '長'.repeat(200);
  const triggers = ['', '..', '__proto__', 'a\nb', 'a\tb', '\ud83d', '\ud83e', `${long}1`, `${long}2`];
  const got: [string, unknown][] = [];
  for (const trigger of triggers) await pubsub.subscribe(trigger, (payload) => got.push([trigger, payload]));
  for (const [index, trigger] of triggers.entries()) await pubsub.publish(trigger, index);
  await until(() => got.length >= triggers.length, 'all payloads');
  t.deepEqual(
    got,
    triggers.map((trigger, index) => [trigger, index]),
  );
});

test('a subscription at a node that still joins gets what is published meanwhile, but nothing older', async (t) => {
  const { first, late, join } = await startWithLateNode(t);
  const publisher = createPubSub(first);
  await publisher.publish('said', 'old');
  // the moment of a subscription is only known to within a round trip
  const agedAt = Date.now() + 2_000;
  await until(() => Date.now() > agedAt, 'the payload to age');
  const got: unknown[] = [];
  const subscribed = createPubSub(late).subscribe('said', (payload) => got.push(payload));
  // more than a page of history
  const numbers = Array.from({ length: 120 }, (_, i) => i);
  for (const n of numbers) await publisher.publish('said', n);
  join();
  await subscribed;
  await until(() => got.length >= numbers.length, 'the payloads');
  t.deepEqual(got, numbers);
});

const sessionsOf = (node: Node): number => node.core.cluster().nodes[0]!.connections;
const DONE = { done: true, value: undefined };

test('an iterator gives the payloads of several triggers, each in order, to calls that overlap', async (t) => {
  const pubsub = createPubSub(await startNode(t));
  const payloads = ['a1', 'a2', 'a3', 'b1', 'b2', 'b3'];
  for (const payload of payloads) await pubsub.publish(payload[0]!, payload);
  const iterator = pubsub.asyncIterableIterator<string>(['a', 'b'], { after: 'start' });
  const first = await within(iterator.next(), 'the first payload');
  const others = await within(Promise.all(payloads.slice(1).map(() => iterator.next())), 'the other payloads');
  const byTrigger = [first, ...others].map(({ value }) => value as string).sort((a, b) => a[0]!.localeCompare(b[0]!));
  t.deepEqual(byTrigger, payloads);
});

test('an iterator that is ended at any stage answers its open calls, and leaves no subscription', async (t) => {
  const node = await startNode(t);
  const pubsub = createPubSub(node);
  for (const n of [1, 2, 3]) await pubsub.publish('full', n);
  const open = (trigger: string) => pubsub.asyncIterableIterator([trigger, 'other'], { after: 'start' });
  const [unread, subscribing, waiting, behind] = [open('full'), open('full'), open('empty'), open('full')];
  const openCalls = [waiting.next()];
  t.is((await within(behind.next(), 'the first payload')).value, 1);
  openCalls.push(subscribing.next());
  await Promise.all([unread, subscribing, waiting].map((iterator) => iterator.return()));
  await t.throwsAsync(behind.throw(new Error('stop')), { message: 'stop' });
  openCalls.push(...[unread, subscribing, waiting, behind].map((iterator) => iterator.next()));
  for (const call of openCalls) t.deepEqual(await within(call, 'the end'), DONE);
  t.is(sessionsOf(node), 0);
});

test('an iterator throws if it cannot subscribe, and is then done', async (t) => {
  const node = await startNode(t);
  const iterator = createPubSub(node).asyncIterableIterator(['a', 'b'], { after: 'not a position' });
  await t.throwsAsync(within(iterator.next(), 'the error'), { message: /position/ });
  t.deepEqual(await iterator.next(), DONE);
  t.is(sessionsOf(node), 0);
});
