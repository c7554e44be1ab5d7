/** A stream is limited by bytes, whoever writes it and wherever it is read. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { type ClientOptions, connect, publisher } from '../../../../lib/client/index.js';
import { type CreateNodeOptions, type Node, toEventStream } from '../../../../lib/index.js';
import { readPage } from '../../../docs/pages.js';
import { startCluster, startNode, until, untilSettled } from '../../running.js';

const apiKey = 'the api key of this test';
const OPTIONS: CreateNodeOptions = { slots: 16, apiKey, authorize: () => true };
const MIB = 1024 * 1024;

/** Each token is in a list, because plain text would be joined into a few messages. */
const tokens = (count: number): string[][] => Array.from({ length: count }, (_, i) => [`w${i} `]);

async function write(stream: WritableStream<unknown>, chunks: readonly unknown[]): Promise<void> {
  const writer = stream.getWriter();
  for (const chunk of chunks) await writer.write(chunk);
  await writer.close();
}

function publisherOf(t: ExecutionContext, node: Node): ReturnType<typeof publisher> {
  const app = publisher(node.url, { apiKey });
  t.teardown(() => app.close());
  return app;
}

/** What a page gets after a reload. */
async function reload(t: ExecutionContext, node: Node, options: ClientOptions = {}): Promise<string> {
  const client = connect(node.url, { user: 'ann', ...options });
  t.teardown(() => client.close());
  let text = '';
  for await (const { data } of client.subscribe('answer', { after: 'start' })) text += data;
  return text;
}

const held = (node: Node, channel = 'answer') => node.core.channels.store.channel(channel)!;

const WRITERS: Record<string, (t: ExecutionContext, node: Node, chunks: string[][]) => Promise<void>> = {
  'a node': (_, node, chunks) => write(node.writable('answer', { as: 'ann' }), chunks),
  'a publisher': (t, node, chunks) => write(publisherOf(t, node).writable('answer'), chunks),
  'a publisher for a user': (t, node, chunks) => write(publisherOf(t, node).writable('answer', { as: 'ann' }), chunks),
  async HTTP(t, node, chunks) {
    const messages = [...chunks.map((data, i) => ({ data, id: `~chunk:${i}` })), { end: true }];
    for (let at = 0; at < messages.length; at += 500) {
      const body = JSON.stringify({ messages: messages.slice(at, at + 500).map((m) => ({ channel: 'answer', ...m })) });
      const headers = { authorization: `Bearer ${apiKey}`, 'content-type': 'application/json' };
      t.true((await fetch(`${node.url}/v1/publish`, { method: 'POST', headers, body })).ok);
    }
  },
};

for (const [writer, writeAll] of Object.entries(WRITERS)) {
  test.serial(`2,000 tokens from ${writer} are whole after a reload`, async (t) => {
    const node = await startNode(t, OPTIONS);
    await writeAll(t, node, tokens(2_000));
    t.is(await reload(t, node), tokens(2_000).join(''));
  });
}

test.serial('20,000 tokens are whole for every reader, on every copy, and on a node that joins later', async (t) => {
  const nodes = await startCluster(t, 2, OPTIONS);
  const text = tokens(20_000).join('');
  await write(nodes[0]!.writable('answer'), tokens(20_000));
  const late = await startNode(t, { ...OPTIONS, seeds: [nodes[0]!.url] });
  await untilSettled([...nodes, late]);
  await until(() => [...nodes, late].every((node) => held(node)?.messages === 20_001), 'all copies');
  for (const transport of ['websocket', 'sse', 'poll'] as const)
    t.is(await reload(t, late, { transports: [transport] }), text, transport);
  const response = toEventStream(nodes[1]!, 'answer', new Request('http://app/'), { after: 'start' });
  const events: Buffer[] = [];
  for await (const event of response.body!) {
    events.push(Buffer.from(event));
    if (events.at(-1)!.includes('"end":true')) break;
  }
  t.is(events.join('').match(/w\d+ /g)!.join(''), text);
});

test.serial('20,000 tokens are whole after a restart', async (t) => {
  const data = mkdtempSync(join(tmpdir(), 'halod-stream-'));
  t.teardown(() => rmSync(data, { recursive: true }));
  const before = await startNode(t, { ...OPTIONS, data });
  await write(before.writable('answer'), tokens(20_000));
  await before.close();
  t.is(await reload(t, await startNode(t, { ...OPTIONS, data })), tokens(20_000).join(''));
});

test.serial('a stream keeps 16 MiB, as the manual says', async (t) => {
  t.regex(await readPage('docs/streams.md'), /A stream keeps \*\*16 MiB for one hour\*\*/);
  const node = await startNode(t, OPTIONS);
  await write(node.writable('answer'), Array(400).fill('x'.repeat(50_000)));
  await until(() => held(node).bytes <= 16 * MIB, 'retention');
  t.true(held(node).bytes > 15 * MIB);
});

test.serial("streams stay within the node's memory", async (t) => {
  const node = (await startNode(t, { ...OPTIONS, historyMemory: 16 * MIB })).on('warning', () => undefined);
  for (const channel of ['a', 'b', 'c']) await write(node.writable(channel), Array(200).fill('x'.repeat(50_000)));
  await until(() => node.core.channels.store.bytes <= 16 * MIB, 'eviction');
  t.is(held(node, 'c').messages, 201);
});

test.serial("a rule's count or bytes limit a stream, but its age alone does not", async (t) => {
  const channels = { count: { history: 5 }, bytes: { historyBytes: 2_000 }, age: { historyAge: '1d' } };
  const node = await startNode(t, { ...OPTIONS, history: 10, channels });
  for (const channel of Object.keys(channels)) await write(node.writable(channel), tokens(100));
  await until(() => held(node, 'count').messages === 6 && held(node, 'bytes').bytes <= 2_000, 'retention');
  t.true(held(node, 'bytes').messages > 11);
  t.is(held(node, 'age').messages, 101);
});

test.serial('a stream is whole while one node has no rule that limits it', async (t) => {
  const first = (await startNode(t, OPTIONS)).on('warning', () => undefined);
  const second = await startNode(t, { ...OPTIONS, seeds: [first.url], channels: { answer: { history: 5 } } });
  await untilSettled([first, second.on('warning', () => undefined)]);
  await write(first.writable('answer'), tokens(2_000));
  await until(() => [first, second].every((node) => held(node).messages === 2_001), 'both copies');
  t.pass();
});

test.serial('a channel is an ordinary one again once its last chunk is gone', async (t) => {
  const node = await startNode(t, { ...OPTIONS, history: 10, channels: { answer: { historyBytes: 5_000 } } });
  await node.publish('answer', 'chunk', { id: '~chunk:1' });
  for (let i = 0; i < 200; i++) await node.publish('answer', i);
  await until(() => held(node).messages === 10, 'retention');
  t.false(held(node).isStream);
});

test.serial('a client cannot turn a channel into a stream', async (t) => {
  for (const onPublish of [undefined, () => t.fail('the hook is asked') as undefined]) {
    const node = await startNode(t, { ...OPTIONS, ...(onPublish && { onPublish }) });
    const client = connect(node.url, { user: 'ann' });
    t.teardown(() => client.close());
    await t.throwsAsync(client.publish('room', 1, { id: '~chunk:1' }), { code: 'forbidden' });
  }
});
