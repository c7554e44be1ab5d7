/** `--message-size` at each entrance, for each reader, and on disk. test/compat/earlier.long.test.ts has the rolling upgrade. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import ava, { type ExecutionContext } from 'ava';
import { pack, unpack } from 'msgpackr';
import { type Client, connect, type OutboxStorage, publisher } from '../../../lib/client/index.js';
import { completeOptions } from '../../../lib/config/complete.js';
import type { GivenOptions } from '../../../lib/config/options.js';
import { Segments } from '../../../lib/core/runtime/memory/segments.js';
import { shortRetentionWarning } from '../../../lib/node/peers/settings/message-size.js';
import { bytesOf } from '../../../lib/wire/entry/entry-bytes.js';
import { makeDirectory } from '../../cli/backups.js';
import { run } from '../../cli/running.js';
import { call, post, startNode, TestSocket, until, untilSettled } from '../running.js';

// one at a time, because all nodes share this thread
const test = ava.serial;

const SIZE = 1_000_000;
const RAISED = { messageSize: '1MB', slots: 16, userByteRate: 0 } as const;
const TEXT = 'é'.repeat(SIZE / 2 - 1);
const BYTES = Uint8Array.from({ length: SIZE }, (_, i) => i);
const BASE64 = Buffer.from(BYTES).toString('base64');
/** More lists than a request may have outside its data. */
const POINTS = Array.from({ length: 70_000 }, (_, i) => [i, 1]);

function clientOf(t: ExecutionContext, ...args: Parameters<typeof connect>): Client {
  const client = connect(...args);
  t.teardown(() => client.close());
  return client;
}

/** Compares without ava, which would take seconds. */
function areSame(got: readonly { readonly data?: unknown }[], wanted: readonly unknown[]): boolean {
  return isDeepStrictEqual(
    got.map(({ data }) => (data instanceof Uint8Array ? new Uint8Array(data) : data)),
    wanted,
  );
}

function memoryStorage(): OutboxStorage {
  const items = new Map<string, string>();
  return {
    get length() {
      return items.size;
    },
    key: (index) => [...items.keys()][index] ?? null,
    getItem: (key) => items.get(key) ?? null,
    setItem: (key, value) => void items.set(key, value),
    removeItem: (key) => void items.delete(key),
  };
}

test('each entrance takes a message of the largest size, and refuses one byte more', async (t) => {
  const node = await startNode(t, { ...RAISED, centrifugo: true });
  const app = publisher(node.url);
  t.teardown(() => app.close());
  const msgpack = await new TestSocket(t, `${node.url}/v1/ws`, ['halod.v1.msgpack'], { decode: unpack }).opened();
  const base64 = (data: Uint8Array): string => Buffer.from(data).toString('base64');
  const letters = (data: Uint8Array, less: number): string => 'x'.repeat(data.length - less);
  const entrances: Record<string, (channel: string, data: Uint8Array) => Promise<unknown>> = {
    node: (channel, data) => node.publish(channel, data),
    many: (channel, data) => node.publishToMany([channel], data),
    publisher: (channel, data) => app.publish(channel, data),
    client: (channel, data) => clientOf(t, node.url).publish(channel, data),
    outbox: (channel, data) => clientOf(t, node.url, { outbox: memoryStorage(), user: '' }).publish(channel, data),
    polling: (channel, data) => clientOf(t, node.url, { transports: ['poll'] }).publish(channel, data),
    http: (channel, data) => post(node, '/v1/publish', { channel, data: base64(data), encoding: 'base64' }),
    centrifugo: (channel, data) => post(node, '/api/publish', { channel, b64data: base64(data) }),
    command: (channel, data) => run(['publish', channel, '-', '--node', node.url], { input: letters(data, 2) }),
    msgpack: (channel, data) => {
      msgpack.ws.send(pack({ type: 'publish', ref: 1, messages: [{ channel, data }] }));
      return msgpack.waitFor('published', msgpack.of('published').length + 1);
    },
  };
  for (const [name, send] of Object.entries(entrances)) {
    await send(name, BYTES);
    const refusal = await send(name, new Uint8Array(SIZE + 1)).then(JSON.stringify, String);
    t.regex(refusal, /larger than 1000000 bytes|limit exceeded/, name);
    t.is((await node.history(name)).messages.length, 1, name);
  }
  for (const [channel, stream] of [
    ['own', node.writable('own')],
    ['remote', app.writable('remote')],
  ] as const) {
    const writer = stream.getWriter();
    await writer.write(POINTS);
    await writer.close();
    t.true(areSame((await node.history(channel)).messages.slice(0, 1), [POINTS]), channel);
  }
  t.is((await call(node, '/v1/subscribe?hello=node')).body.messageSize, SIZE);
});

test('a source and a publish hook may produce large messages', async (t) => {
  const answer = `{"data":"${'\\u00e9'.repeat(TEXT.length)}"}`;
  const hook = createServer((request, response) =>
    request.resume().on('end', () => response.setHeader('content-type', 'application/json').end(answer)),
  );
  t.teardown(() => void hook.close());
  await once(hook.listen(0, '127.0.0.1'), 'listening');
  async function* read(position: unknown) {
    if (position === undefined) yield { entries: [{ id: '1', position: 1, json: JSON.stringify(TEXT) }] };
  }
  const publishUrl = `http://127.0.0.1:${(hook.address() as AddressInfo).port}`;
  const node = await startNode(t, { ...RAISED, publishUrl, sources: [{ name: 'rows', channel: 'room', read }] });
  const seen: { data: unknown }[] = [];
  const client = clientOf(t, node.url);
  client.subscribe('room', { after: 'start' }).on('message', (message) => seen.push(message));
  await client.publish('room', BYTES);
  await until(() => seen.length === 2, 'both messages');
  t.true(areSame(seen, [TEXT, TEXT]));
});

test('a message from before the connection fails alone if it is too large for the node', async (t) => {
  const node = await startNode(t, { slots: 16 });
  for (const options of [{}, { outbox: memoryStorage(), user: '' }, { transports: ['sse'] as const }]) {
    const client = clientOf(t, node.url, options);
    const results = await Promise.allSettled(
      [BYTES, 1, 'é'.repeat(40_000), 2].map((data) => client.publish('room', data)),
    );
    const refused = { reason: { code: 'too-large', message: 'data is larger than 65536 bytes' } };
    t.like(results, [refused, { status: 'fulfilled' }, refused, { status: 'fulfilled' }]);
  }
});

test('every reader catches up on large messages, even at a node with the default limit', async (t) => {
  const node = await startNode(t, { ...RAISED, relay: true });
  const other = await startNode(t, {
    ...RAISED,
    messageSize: undefined,
    relay: true,
    centrifugo: true,
    seeds: [node.url],
  });
  await untilSettled([node, other]);
  const centrifugo = await new TestSocket(t, `${other.url}/connection/websocket`, [], { decode: () => [] }).opened();
  centrifugo.send('{"id":1,"connect":{}}\n{"id":2,"subscribe":{"channel":"board:1"}}');
  await until(() => centrifugo.frames.some(({ data }) => data.includes('"subscribe"')), 'the subscription');
  const sent = [TEXT, BYTES, POINTS, TEXT, TEXT];
  for (const [i, data] of sent.entries()) await node.publish('board:1', data, { key: `${i}` });
  await t.throwsAsync(other.publish('board:1', TEXT), { code: 'too-large' });

  await until(() => centrifugo.frames.some(({ data }) => data.length > SIZE), 'a publication');
  for (const transport of ['websocket', 'sse', 'poll'] as const) {
    const seen: { data: unknown }[] = [];
    const client = clientOf(t, other.url, { transports: [transport] });
    client.subscribe('board:1', { after: 'start' }).on('message', (message) => seen.push(message));
    await until(() => seen.length === sent.length, `all messages over ${transport}`);
    t.true(areSame(seen, sent), transport);
  }
  for (const each of [node, other]) {
    const seen: { data: unknown }[] = [];
    clientOf(t, each.url)
      .subscribe({ match: 'board:*' }, { after: 'start' })
      .on('message', (message) => seen.push(message));
    await until(() => seen.length === sent.length, 'all messages of the pattern');
    t.true(areSame(seen, sent));
    const { state } = (await call(each, '/v1/state/board:1')).body;
    t.true(isDeepStrictEqual(Object.values(state), [TEXT, BASE64, POINTS, TEXT, TEXT]));
  }
  t.is(other.stats.closedSlow, 0);
});

test('large jobs come back whole from their dead letters', async (t) => {
  const node = await startNode(t, RAISED);
  const jobs: { data: unknown }[] = [];
  const failOnce = (job: { data: unknown }): void => {
    if (jobs.push(job) <= 2) throw new Error('not yet');
  };
  const worker = node.consume('work', { match: 'job:*' }, failOnce, { attempts: 1 });
  await worker.ready();
  let letters = 0;
  clientOf(t, node.url)
    .subscribe('#failed:work', { after: 'start' })
    .on('message', () => letters++);
  for (const data of [TEXT, BYTES]) await node.publish('job:1', data);
  await until(() => letters === 2, 'the dead letters');
  t.like(await run(['groups', 'retry', 'work', '--node', node.url]), { code: 0 });
  await until(() => jobs.length === 4, 'the retried jobs');
  t.true(areSame(jobs, [TEXT, BYTES, TEXT, BYTES]));
});

test('large messages survive a restart and a restore, also after the limit is lowered', async (t) => {
  const folder = await makeDirectory(t);
  const [original, restored, backup] = [join(folder, 'original'), join(folder, 'restored'), join(folder, 'backup')];
  const node = await startNode(t, { ...RAISED, data: original });
  // more than a client's queue holds at the default limit
  const sent = ['small', TEXT, BYTES, POINTS, TEXT, TEXT, TEXT];
  for (const data of sent) await node.publish('room', data);
  t.like(await run(['backup', backup, '--node', node.url]), { code: 0 });
  await node.close();
  t.regex((await run(['restore', backup, '--data', restored])).stdout, /--message-size 1MB/);
  for (const data of [original, restored]) {
    const lowered = await startNode(t, { slots: 16, data, historyBytes: 16 * SIZE });
    const seen: { data: unknown }[] = [];
    clientOf(t, lowered.url)
      .subscribe('room', { after: 'start' })
      .on('message', (message) => seen.push(message));
    await until(() => seen.length === sent.length, 'all messages');
    t.true(areSame(seen, sent));
    await lowered.close();
  }
});

test('retention grows with the size of messages, and a limit that keeps only one causes a warning', (t) => {
  const warningOf = (given: GivenOptions): string => shortRetentionWarning(completeOptions(given)) ?? '';
  t.is(completeOptions(RAISED).historyBytes, 16 * SIZE);
  t.is(warningOf({ ...RAISED, channels: { 'last:*': { history: 1, historyBytes: '1MiB' } } }), '');
  t.is(warningOf({ historyBytes: 1_024 }), '');
  t.regex(warningOf({ ...RAISED, historyBytes: 2 * SIZE }), /"\*" \(2MB\)/);
  t.regex(warningOf({ ...RAISED, channels: { 'board:*': { historyBytes: '1MiB' } } }), /"board:\*" \(1MiB\)/);
  t.throws(() => completeOptions({ messageSize: '1MiB' }), { message: /from 64KiB to 1MB/ });
});

test('short entries between large ones take no more memory than their length', (t) => {
  const segments = new Segments();
  const add = (data: string): number => {
    const entry = bytesOf({ channel: 'room', user: '', explicitId: 'id', publisher: '', seq: 0, data });
    return segments.copy(entry, 0, entry.length);
  };
  for (let i = 0; i < 20; i++) {
    segments.remove(add(TEXT));
    add('1');
  }
  t.true(segments.bytes < SIZE);
});
