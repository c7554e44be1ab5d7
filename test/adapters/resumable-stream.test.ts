/** The Redis calls that the package `resumable-stream` makes, answered by halod nodes. */
import { once } from 'node:events';
import test from 'ava';
import { privateName } from '../../lib/adapters/private-name.js';
import { streamStore } from '../../lib/adapters/resumable-stream/index.js';
import { HalodError } from '../../lib/index.js';
import { startCluster, startNode, until } from '../node/running.js';

test('a text of any length reaches subscribers at another node in one piece, until they unsubscribe', async (t) => {
  const nodes = await startCluster(t, 2);
  const [{ publisher }, { subscriber }] = [streamStore(nodes[0]!), streamStore(nodes[1]!)];
  const seen: string[] = [];
  await subscriber.subscribe('chunks', (message) => seen.push(message));
  // the second is longer than a halod message may be
  const texts = ['', '\u0001😀'.repeat(30_000), 'end'];
  // data of other programs must not crash the process of the subscriber
  for (const data of [null, 7, {}, 'text', new Uint8Array([5])]) await nodes[0]!.publish(privateName('chunks'), data);
  for (const text of texts) await publisher.publish('chunks', text);
  await until(() => seen.length === 3, 'all texts');
  t.deepEqual(seen, texts);
  await subscriber.unsubscribe('chunks');
  await publisher.publish('chunks', 'late');
  t.is(seen.length, 3);
});

test('simultaneous increments from several nodes all count, and a value expires', async (t) => {
  const nodes = await startCluster(t, 3);
  const publishers = nodes.map((node) => streamStore(node).publisher);
  const counts = await Promise.all(Array.from({ length: 30 }, (_, i) => publishers[i % 3]!.incr('visits')));
  t.deepEqual(
    counts.sort((a, b) => a - b),
    Array.from({ length: 30 }, (_, i) => i + 1),
  );
  // data of other programs is ignored
  for (const data of [null, 'text', { set: 1 }]) await nodes[0]!.publish(privateName('visits'), data);
  t.is(await publishers[0]!.get('visits'), '30');
  await publishers[0]!.set('visits', 'DONE');
  t.is(await publishers[1]!.get('visits'), 'DONE');
  await t.throwsAsync(publishers[2]!.incr('visits'), { message: /not an integer/ });
  await publishers[0]!.set('visits', '1', { EX: 0 });
  // a node that has just gained slots may date its messages ahead
  const [change] = (await nodes[0]!.history(privateName('visits'), { limit: 1 })).messages;
  await until(() => Date.now() >= change!.time, 'the value to expire');
  t.is(await publishers[1]!.get('visits'), null);
  t.is(await publishers[2]!.incr('visits'), 1);
});

test('chunks that end within an emoji arrive unchanged, under any name', async (t) => {
  const { publisher, subscriber } = streamStore(await startNode(t));
  const name = `chunks\n${'x'.repeat(300)}`;
  const seen: string[] = [];
  await subscriber.subscribe(name, (message) => seen.push(message));
  const chunks = ['hello \ud83d', '\ude00 world', '!'];
  for (const chunk of chunks) await publisher.publish(name, chunk);
  await until(() => seen.length === 3, 'all chunks');
  t.deepEqual(seen, chunks);
});

test('where chunks were missed, the text of a stream cannot be read on', async (t) => {
  const node = await startNode(t, { history: 2 });
  const { publisher, subscriber } = streamStore(node);
  const subscription = node.subscribe(privateName('chunks'));
  node.subscribe = (() => subscription) as typeof node.subscribe;
  const seen: string[] = [];
  await subscriber.subscribe('chunks', (message) => seen.push(message));
  await publisher.publish('chunks', 'first');
  await until(() => seen.length === 1, 'the first chunk');
  const warning = once(node, 'warning');
  subscription.pause();
  for (let i = 0; i < 10; i++) await publisher.publish('chunks', `${i}`);
  subscription.resume();
  t.regex((await warning)[0], /chunks of the stream were missed/);
  t.throws(() => seen.join(''), { message: /chunks of the stream were missed/ });
});

test('a value is read again while the cluster cannot answer', async (t) => {
  const node = await startNode(t);
  const { publisher } = streamStore(node);
  await publisher.set('stream', 'DONE');
  const { history } = node;
  node.history = () => {
    node.history = history;
    return Promise.reject(new HalodError('unavailable', 'the owner has changed'));
  };
  t.is(await publisher.get('stream'), 'DONE');
});

const RESUMED = 'resumable-stream:rs:chunk:listener';

test('the chunks of a resumed stream share messages, and arrive one by one', async (t) => {
  const node = await startNode(t);
  const { publisher, subscriber } = streamStore(node);
  const seen: string[] = [];
  await subscriber.subscribe(RESUMED, (message) => seen.push(message));
  const words = Array.from({ length: 5_000 }, (_, i) => `word ${i}`);
  const chunks = ['', 'hello \ud83d', '\ude00', ...words, 'x'.repeat(100_000), 'end'];
  for (const chunk of chunks) await publisher.publish(RESUMED, chunk);
  await until(() => seen.length === chunks.length, 'all chunks');
  t.deepEqual(seen, chunks);
  t.true((await node.history(privateName(RESUMED))).messages.length < 20);
});

test('once chunks could not be stored, no later ones are, and the publisher fails', async (t) => {
  const node = await startNode(t);
  const { publisher } = streamStore(node);
  const { publish } = node;
  node.publish = () => {
    node.publish = publish;
    return Promise.reject(new HalodError('timeout'));
  };
  const warning = once(node, 'warning');
  await Promise.all(['lost', 'waiting'].map((chunk) => publisher.publish(RESUMED, chunk)));
  t.regex((await warning)[0], /could not be sent/);
  await t.throwsAsync(publisher.publish(RESUMED, 'later'), { code: 'timeout' });
  t.deepEqual((await node.history(privateName(RESUMED))).messages, []);
});

test('a node that closes sends the chunks that still wait', async (t) => {
  const nodes = await startCluster(t, 2);
  const [{ publisher }, { subscriber }] = [streamStore(nodes[0]!), streamStore(nodes[1]!)];
  const seen: string[] = [];
  await subscriber.subscribe(RESUMED, (message) => seen.push(message));
  for (const chunk of ['a', 'b', 'c']) await publisher.publish(RESUMED, chunk);
  await nodes[0]!.close();
  await until(() => seen.length === 3, 'all chunks');
  t.deepEqual(seen, ['a', 'b', 'c']);
});
