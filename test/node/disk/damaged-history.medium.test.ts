/** Readers get a gap if a damaged journal may have lost messages, and none if other nodes have them. */
import { appendFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/index.js';
import { createNode, type GivenOptions } from '../../../lib/index.js';
import { journalFilesIn } from '../../../lib/node/disk/directory.js';
import type { Node } from '../../../lib/node/node.js';
import { call, until } from '../running.js';

async function directory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'halod-damage-'));
  t.teardown(() => rm(path, { recursive: true, force: true }));
  return path;
}

async function start(t: ExecutionContext, options: GivenOptions): Promise<Node> {
  const node = await createNode({ port: 0, preset: 'local', ...options });
  node.on('warning', () => undefined);
  t.teardown(() => node.close({ drain: false }));
  return node;
}

/** Flips a bit in the message with this text. */
async function damage(data: string, text: string): Promise<void> {
  for (const { path } of journalFilesIn(data)) {
    const bytes = await readFile(path);
    if (!bytes.includes(text)) continue;
    bytes[bytes.indexOf(text)]! ^= 1;
    return writeFile(path, bytes);
  }
  throw new Error(`${text} is in no file`);
}

async function read(node: Node, channel: string, query: string) {
  const { body } = await call(node, `/v1/history/${channel}?${query}`);
  const { messages, gap, position } = body as {
    messages: { data: string }[];
    gap: boolean;
    position: string;
  };
  return { texts: messages.map(({ data }) => data), gap, position };
}

test('a single node gives each reader from before the damage one gap, also after further restarts', async (t) => {
  const data = await directory(t);
  const first = await start(t, { data });
  const { position } = await first.publish('room', 'one');
  const pattern = first.subscribe({ match: '*' }, { after: 'start' });
  await pattern[Symbol.asyncIterator]().next();
  const patternPosition = pattern.position!;
  await first.publish('room', 'lost');
  await first.close();
  await damage(data, 'lost');

  const second = await start(t, { data });
  const afterGap = await read(second, 'room', `after=${position}`);
  t.like(afterGap, { texts: [], gap: true });
  t.like(await read(second, 'room', `after=${afterGap.position}`), { gap: false });
  t.like(await read(second, 'room', 'limit=50'), { texts: ['one'], gap: true });
  t.like(await read(second, 'other', 'after=start'), { texts: [], gap: true });
  const later = await second.publish('room', 'two');
  t.like(await read(second, 'room', `after=${later.position}`), { gap: false });
  const client = connect(second.url);
  t.teardown(() => client.close());
  const gapOfClient = await new Promise<{ position: string }>((resolve) =>
    client.subscribe('room', { after: position }).on('gap', resolve),
  );
  t.true(
    gapOfClient.position.includes(later.position.slice(2, 10)),
    'a moving client keeps what it has read of the new log',
  );
  const gaps = { pattern: 0, channel: 0, fromNow: 0 };
  second.subscribe({ match: '*' }, { after: patternPosition }).on('gap', () => gaps.pattern++);
  const channel = second.subscribe('room', { after: position }).on('gap', () => gaps.channel++);
  const fromNow = second.subscribe('room').on('gap', () => gaps.fromNow++);
  const received: unknown[] = [];
  for (const reader of [channel, fromNow]) reader.on('message', ({ data }) => received.push(data));
  await until(() => received.includes('two'), 'the reader to catch up');
  await second.publish('room', 'three');
  await until(() => received.length === 3 && gaps.pattern > 0, 'the messages and gaps');
  t.deepEqual(gaps, { pattern: 1, channel: 1, fromNow: 0 });
  await until(() => journalFilesIn(data)[0]!.number > 1, 'the damaged file to be set aside');
  await second.close();

  const third = await start(t, { data });
  t.is(third.restored!.damaged, 0);
  t.like(await read(third, 'room', `after=${position}`), { texts: ['two', 'three'], gap: true });
});

test('a single node loses only the damaged record, and what was deleted after it stays deleted', async (t) => {
  for (const [damaged, texts] of [
    ['first', ['second', 'fourth']],
    ['second', ['first', 'fourth']],
  ] as const) {
    const data = await directory(t);
    const node = await start(t, { data });
    for (const text of ['first', 'second', 'third', 'fourth'])
      await node.publish('room', text, { id: `id${text.length}${text[1]}` });
    await node.deleteMessage('room', 'id5h');
    await node.close();
    await damage(data, damaged);
    const next = await start(t, { data });
    const all: string[] = [];
    for (
      let page = await read(next, 'room', 'after=start');
      page.texts.length > 0;
      page = await read(next, 'room', `after=${page.position}`)
    ) {
      t.true(page.gap);
      all.push(...page.texts.filter((text) => typeof text === 'string'));
    }
    t.deepEqual(all, [...texts]);
  }
});

test('readers get no gap if the other nodes have what one has lost', async (t) => {
  const data = await directory(t);
  const seeds = [(await start(t, {})).url];
  await start(t, { seeds });
  const first = await start(t, { seeds, data });
  const channels = Array.from({ length: 12 }, (_, i) => `room:${i}`);
  for (const text of ['one', 'two']) for (const channel of channels) await first.publish(channel, text);
  await until(() => first.core.channels.stats().entries === 24, 'all copies');
  await first.close({ drain: false });
  await damage(data, 'two');
  const node = await start(t, { seeds, data });
  for (const channel of channels)
    t.like(await read(node, channel, 'after=start'), { texts: ['one', 'two'], gap: false });
});

test('a zone whose files all end within a record loses no message', async (t) => {
  const west = await start(t, { zone: 'west', data: await directory(t) });
  const directories = [await directory(t), await directory(t)];
  const startEast = () => Promise.all(directories.map((data) => start(t, { zone: 'east', data, seeds: [west.url] })));
  const east = await startEast();
  await west.publish('room', 'one');
  await Promise.all(east.map((node) => node.close({ drain: false })));
  for (const data of directories) await appendFile(journalFilesIn(data).at(-1)!.path, 'a part');
  for (const node of await startEast()) {
    t.is(node.restored!.damaged, 1);
    t.like(await read(node, 'room', 'after=start'), { texts: ['one'] });
  }
});
