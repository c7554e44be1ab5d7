/** What becomes of the entries that a source cannot publish. */
import test from 'ava';
import { connect } from '../../../../lib/client/index.js';
import type { Node, SourceOptions } from '../../../../lib/index.js';
import { startCluster, startNode, until } from '../../running.js';
import { collect, List, numbers, onDisk, statusWhen, warningsOf } from './list.js';

const FAILED = '#failed:source:list';

interface Letter {
  readonly id: string;
  readonly reason: string;
  readonly truncated: boolean;
  readonly text?: string;
  readonly base64?: string;
}

const lettersAt = (node: Node): Letter[] => collect(node, FAILED) as Letter[];
const idsUpTo = (count: number): string[] => numbers(1, count + 1).map((n) => `list:${n}`);

/** Lets the first `count` dead letters through. The others get no answer. Returns how many were sent. */
function stallLetters(node: Node, count: number): () => number {
  const publish = node.core.publish.bind(node.core);
  let sent = 0;
  node.core.publish = (request, now) => void ((request.channel !== FAILED || sent++ < count) && publish(request, now));
  return () => sent;
}

function refuse(node: Node, channel: string, message: string): void {
  const publish = node.core.publish.bind(node.core);
  node.core.publish = (request, now) =>
    request.channel === channel ? request.done({ ok: false, code: 'refused', message }) : publish(request, now);
}

test('a dead letter has the id, the reason and the original of an invalid or refused entry', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source('{to}')] });
  warningsOf(node);
  await node.publish('over', null, { end: true });
  const letters = lettersAt(node);
  list.entries.push('not\nJSON', Uint8Array.of(0xff, 0), Buffer.from('{"é":1}'));
  list.add({ to: FAILED }, { to: 'over' });
  await until(() => letters.length === 5);
  const whole = { truncated: false };
  t.deepEqual(letters.slice(0, 4), [
    { id: 'list:1', reason: 'its data is not JSON', text: 'not\nJSON', ...whole },
    { id: 'list:2', reason: 'it has bytes that are not UTF-8', base64: '/wA=', ...whole },
    { id: 'list:3', reason: 'it has no field to', text: '{"é":1}', ...whole },
    { id: 'list:4', reason: `the channel ${FAILED} is reserved`, text: `{"to":"${FAILED}"}`, ...whole },
  ]);
  t.like(letters[4], { id: 'list:5', channel: 'over', text: '{"to":"over"}', ...whole });
  t.regex(letters[4]!.reason, /ended/);
});

test('the channels of a skipped entry get the deletion of its id, in its place', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source('{to}')] });
  warningsOf(node);
  const client = connect(node.url);
  t.teardown(() => client.close());
  const events: Record<string, unknown[]> = { a: [], b: [] };
  for (const [channel, seen] of Object.entries(events))
    client
      .subscribe(channel, { after: 'start' })
      .on('message', ({ id }) => seen.push(id))
      .on('deleted', ({ id }) => seen.push(`no ${id}`));
  const to = ['a', 'b'];
  list.add({ to }, { to, text: 'x'.repeat(70_000) }, { to: 'b', text: 'x'.repeat(2_000_000) }, { to });
  await until(() => Object.values(events).every((seen) => seen.includes('list:4')));
  t.deepEqual(events, { a: ['list:1', 'no list:2', 'list:4'], b: ['list:1', 'no list:2', 'no list:3', 'list:4'] });
  t.like(await node.history('a', { after: 'start' }), { messages: { length: 2 }, deleted: [{ id: 'list:2' }] });
});

for (const [what, entry] of Object.entries({
  'bad elements': JSON.stringify({ to: [null, '', {}, 'a\nb', FAILED, 'a'] }),
  'data that is nested too deeply': `{"to":"a","tree":${'['.repeat(100)}${']'.repeat(100)}}`,
  'bytes that are not UTF-8': Buffer.from('{"to":"a","text":"\xff"}', 'latin1'),
})) {
  test(`the valid channel of an entry with ${what} gets a deletion`, async (t) => {
    const list = new List();
    const node = await startNode(t, { sources: [list.source('{to}')] });
    warningsOf(node);
    list.entries.push(entry);
    await statusWhen(node, ({ skipped, lag }) => skipped === 1 && lag === 0);
    t.like(await node.history('a', { after: 'start' }), { messages: { length: 0 }, deleted: [{ id: 'list:1' }] });
  });
}

test('a deletion that is in the last checkpoint is finished after a restart', async (t) => {
  const list = new List();
  const options = onDisk(t, { sources: [list.source()] });
  const first = await startNode(t, options);
  warningsOf(first);
  const publish = first.core.publish.bind(first.core);
  let isStalled = false;
  first.core.publish = (request, now) => {
    if (request.kind === 'deletion') isStalled = true;
    else publish(request, now);
  };
  list.entries.push('not JSON');
  await until(() => isStalled);
  await first.close({ drain: false });
  const second = await startNode(t, options);
  await statusWhen(second, ({ lag }) => lag === 0);
  t.like(await second.history('out', { after: 'start' }), { messages: { length: 0 }, deleted: [{ id: 'list:1' }] });
});

for (const messageSize of [65_536, 1_000_000]) {
  test(`an original is cut between characters to fit into a message of ${messageSize} bytes`, async (t) => {
    const list = new List();
    const node = await startNode(t, { sources: [list.source()], messageSize });
    warningsOf(node);
    const letters = lettersAt(node);
    const texts = ['x', '"', '\0', '😀', 'a😀'].map((part) => part.repeat(messageSize + 1));
    list.entries.push(...texts, Buffer.alloc(messageSize, 0xff));
    await until(() => letters.length === 6);
    for (const [i, letter] of letters.entries()) {
      const bytes = Buffer.byteLength(JSON.stringify(letter));
      // a checkpoint escapes the letter once more, which only matters near the largest size
      t.true(bytes <= messageSize && bytes > Math.min(messageSize - 6, 500_000), `${bytes} bytes`);
      t.true(letter.truncated);
      if (i < texts.length) t.true(texts[i]!.startsWith(letter.text!) && letter.text!.isWellFormed());
      else t.true(Buffer.from(letter.base64!, 'base64').every((byte) => byte === 0xff));
    }
  });
}

test('entries with a missing or invalid id each get a dead letter', async (t) => {
  const ids = [undefined, undefined, 'a\nb', 'x'.repeat(100_000)] as string[];
  const source: SourceOptions = {
    name: 'list',
    channel: 'out',
    async *read(position) {
      if (position === undefined) yield { entries: ids.map((id, i) => ({ id, json: `${i}`, position: i })) };
    },
  };
  const node = await startNode(t, { sources: [source] });
  warningsOf(node);
  const letters = lettersAt(node);
  await until(() => letters.length === 4);
  t.like(letters, [{ text: '0' }, { text: '1' }, { id: 'list:a\nb', text: '2' }, { text: '3' }]);
});

test('the reason of a dead letter shows no password', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source('{to}')] });
  warningsOf(node);
  refuse(node, 'out', 'not for amqp://app:hunter2@queue');
  const letters = lettersAt(node);
  list.add({ to: '#source:amqp://app:hunter2@queue' }, { to: 'out' });
  await until(() => letters.length === 2);
  t.like(letters, [
    { reason: 'the channel #source:amqp://app:***@queue is reserved' },
    { reason: 'not for amqp://app:***@queue' },
  ]);
});

for (const [kind, entry] of [
  ['invalid', 'not JSON'],
  ['refused', '1'],
] as const) {
  test(`the dead letters of ${kind} entries are finished after a restart, once and without the source`, async (t) => {
    const list = new List();
    // a history this short cannot recognise a repeated letter by its id
    const options = onDisk(t, { sources: [list.source()], channels: { '#failed:*': { history: 5 } } });
    const first = await startNode(t, options);
    warningsOf(first);
    await first.publish('out', null, { end: true });
    const before = lettersAt(first);
    const sent = stallLetters(first, 16);
    list.entries.push(...numbers(0, 20).map(() => entry));
    await until(() => sent() === 20 && before.length === 16);
    const { position } = await first.history(FAILED);
    await first.close({ drain: false });

    list.failure = new Error('down');
    const second = await startNode(t, options);
    warningsOf(second);
    const after = collect(second, FAILED, position) as Letter[];
    await until(() => after.length >= 4);
    list.failure = null;
    t.like(await statusWhen(second, ({ lag }) => lag === 0), { skipped: 20 });
    t.deepEqual(
      [...before, ...after].map(({ id }) => id),
      idsUpTo(20),
    );
  });
}

test('the node that takes over a source publishes the dead letters that are left', async (t) => {
  const list = new List();
  const nodes = await startCluster(t, 3, { slots: 64, sources: [list.source()] });
  nodes.map(warningsOf);
  const owner = nodes.find(({ id, core }) => core.locate('#source:list').owner.id === id)!;
  const other = nodes.find((node) => node !== owner)!;
  const letters = lettersAt(other);
  const sent = stallLetters(owner, 5);
  list.entries.push(...numbers(0, 10).map(() => 'not JSON'));
  await until(() => sent() === 10 && letters.length === 5);
  await owner.close({ drain: false });
  t.like(await statusWhen(other, ({ node, lag }) => node !== owner.id && lag === 0), { skipped: 10 });
  await until(() => letters.length >= 10);
  t.deepEqual(
    letters.map(({ id }) => id),
    idsUpTo(10),
  );
});

test('a refused batch whose dead letters exceed a checkpoint loses none of them', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source()] });
  warningsOf(node);
  refuse(node, 'out', 'a long reason '.repeat(30));
  const letters = lettersAt(node);
  list.add(...numbers(0, 3_000));
  t.like(await statusWhen(node, ({ lag, skipped }) => lag === 0 && skipped > 0), { skipped: 3_000 });
  await until(() => letters.length >= 3_000);
  t.deepEqual(
    letters.map(({ id }) => id),
    idsUpTo(3_000),
  );
});

test('a dead letter that is refused is dropped with a warning, and the source continues', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source('{to}')] });
  const warnings = warningsOf(node);
  for (const channel of ['over', FAILED]) await node.publish(channel, null, { end: true });
  const received = collect(node, 'out');
  list.add({}, { to: 'over' });
  await until(() => warnings.length === 2);
  list.add({ to: 'out' });
  await until(() => received.length === 1);
  t.like(await statusWhen(node, ({ lag }) => lag === 0), { state: 'running', skipped: 2 });
  t.regex(warnings[1]!, /^source list: #failed:source:list refused the dead letter list:1: /);
});
