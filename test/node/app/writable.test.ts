/** How a `writable` reports failures, and what it does with large chunks. streams.long.test.ts waits for real heartbeats. */
import test, { type ExecutionContext } from 'ava';
import { HalodError } from '../../../lib/base/errors.js';
import { publisher } from '../../../lib/client/index.js';
import { createNode } from '../../../lib/index.js';
import { WRITER_DIED } from '../../../lib/node/services/streams/writers.js';
import { ChannelWriter } from '../../../lib/writer/channel-writer.js';

async function setUp(t: ExecutionContext, kind: 'node' | 'publisher') {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close({ drain: false }));
  const app = kind === 'node' ? node : publisher(node.url);
  t.teardown(() => app.close({ drain: false }));
  const stored = async (channel: string) => (await node.history(channel)).messages.map(({ data }) => data);
  return { node, stored, open: (channel: string) => app.writable(channel).getWriter() };
}

for (const kind of ['node', 'publisher'] as const) {
  test(`${kind}: a writer learns whether it was stopped or taken for dead`, async (t) => {
    const { node, open } = await setUp(t, kind);
    for (const [code, reason] of Object.entries({ ended: 'stopped', aborted: WRITER_DIED })) {
      for (const next of ['write', 'close'] as const) {
        const channel = `${code}:${next}`;
        const writer = open(channel);
        await writer.write('a');
        await node.publish(channel, reason, { end: 'error' });
        await t.throwsAsync(Promise.all([writer[next]('b'), writer.closed]), { code });
        await t.throwsAsync(open(channel).closed, { code });
      }
    }
  });

  test.serial(`${kind}: a reused channel causes a warning, and a stop does not`, async (t) => {
    const { node, open } = await setUp(t, kind);
    const { warn } = console;
    const warnings: string[] = [];
    console.warn = (_format, text) => warnings.push(text);
    t.teardown(() => (console.warn = warn));
    await open('finished').close();
    await open('failed').abort('no model');
    const stopped = open('stopped');
    await stopped.write('a');
    await node.publish('stopped', 'stopped', { end: 'error' });
    await t.throwsAsync(stopped.close(), { code: 'ended' });
    t.is(warnings.length, 0);
    for (const channel of ['finished', 'failed']) {
      await t.throwsAsync(open(channel).close(), { code: 'ended' });
      t.regex(warnings.splice(0).join('\n'), new RegExp(`^nothing was written to "${channel}".*new channel.*$`));
    }
  });

  test(`${kind}: undefined and empty chunks are skipped`, async (t) => {
    const { open, stored } = await setUp(t, kind);
    const writer = open('answer');
    for (const chunk of [undefined, '', 'a', undefined, 'b']) await writer.write(chunk);
    await writer.close();
    t.deepEqual(await stored('answer'), ['a', 'b', null]);
  });

  test(`${kind}: the first chunk has its own message, and text or bytes that follow together share one`, async (t) => {
    const { open, stored } = await setUp(t, kind);
    const writer = open('answer');
    const bytes = (...values: number[]) => Buffer.from(values);
    for (const chunk of ['a', 'b', 'c', { n: 1 }, { n: 2 }, 'd', bytes(1), bytes(2), bytes(3), 'e', 'f'])
      await writer.write(chunk);
    await writer.close();
    const messages = (await stored('answer')).map((data) => (data instanceof Uint8Array ? [...data] : data));
    t.deepEqual(messages, ['a', 'bc', { n: 1 }, { n: 2 }, 'd', [1], [2, 3], 'ef', null]);
  });

  test(`${kind}: waiting text is stored without a further chunk, and before an abort`, async (t) => {
    const { node, open, stored } = await setUp(t, kind);
    const writer = open('answer');
    for (const chunk of ['a', 'b']) await writer.write(chunk);
    for await (const { data } of node.subscribe('answer', { after: 'start' })) if (data === 'b') break;
    for (const chunk of ['c', 'd']) await writer.write(chunk);
    await writer.abort('quota');
    t.is((await stored('answer')).join(''), 'abcdquota');
  });

  test(`${kind}: joined chunks fit into messages, and a buffer may be reused`, async (t) => {
    const { open, stored } = await setUp(t, kind);
    const [text, bytes, buffer] = [open('text'), open('bytes'), new Uint8Array(1_000)];
    const numbers = Array.from({ length: 200 }, (_, i) => i);
    // JSON needs six bytes for each of these characters
    const texts = numbers.map((i) => `${i}${'\u0001'.repeat(1_000)}`);
    for (const chunk of texts) await text.write(chunk);
    for (const i of numbers) await bytes.write(buffer.fill(i));
    await Promise.all([text.close(), bytes.close()]);
    t.is((await stored('text')).join(''), texts.join(''));
    const parts = (await stored('bytes')).slice(0, -1) as Uint8Array[];
    t.true(Buffer.concat(parts).equals(Buffer.concat(numbers.map((i) => Buffer.alloc(1_000, i)))));
  });

  test(`${kind}: a character whose halves are in two chunks is stored whole`, async (t) => {
    const { open, stored } = await setUp(t, kind);
    const [high, low] = '😀'.split('');
    const long = '😀'.repeat(40_000);
    const writer = open('answer');
    for (const chunk of [`a${high}`, low, high, '', { n: 1 }, `${low}${long}${high}`, low]) await writer.write(chunk);
    await writer.close();
    const texts = (await stored('answer')).filter((data) => typeof data === 'string');
    t.true(texts.every((text) => text.isWellFormed()));
    t.true(texts.join('') === `a😀😀${long}😀`);

    const [closed, aborted] = [open('closed'), open('aborted')];
    for (const each of [closed, aborted]) await each.write(`a${high}`);
    await Promise.all([closed.close(), aborted.abort('quota')]);
    t.deepEqual(await stored('closed'), ['a', high, null]);
    t.deepEqual(await stored('aborted'), ['a', 'quota']);
  });

  test(`${kind}: large text and bytes are split, but characters and objects are not`, async (t) => {
    const { open, stored } = await setUp(t, kind);
    const text = '😀'.repeat(40_001);
    const bytes = Buffer.from(text);
    for (const [channel, chunk] of Object.entries({ text, bytes })) {
      const writer = open(channel);
      await writer.write(chunk);
      await writer.close();
      const parts = (await stored(channel)).slice(0, -1).map((part) => Buffer.from(part as string));
      t.true(Buffer.concat(parts).equals(bytes));
    }
    await t.throwsAsync(open('object').write({ text }), { code: 'too-large' });
  });
}

test('readers get only a reason that is meant for them', async (t) => {
  const { open, stored } = await setUp(t, 'node');
  const reasons = {
    quota: 'quota',
    'no credit': new HalodError('refused', 'no credit'),
    'the stream has failed': new Error('the account of our provider'),
  };
  for (const [text, reason] of Object.entries(reasons)) {
    await open(text).abort(reason);
    t.deepEqual(await stored(text), [text]);
  }
});

test('a writer that cannot ask who ended its channel reports a stop only if the nodes never had a heartbeat', async (t) => {
  for (const [code, accepted] of Object.entries({ ended: 0, unavailable: 1 })) {
    let heartbeats = 0;
    const refuse = () => Promise.reject(new HalodError('ended'));
    const heartbeat = async (): Promise<void> => {
      if (++heartbeats > accepted) throw new HalodError('unavailable');
    };
    const sink = new ChannelWriter('answer', { append: refuse, end: refuse, heartbeat, leave: async () => {} });
    await t.throwsAsync(new WritableStream(sink).close(), { code });
  }
});

test('text that waits behind a failed message is not stored', async (t) => {
  const [first, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const sent: unknown[] = [];
  const append = (chunk: unknown): Promise<void> => {
    sent.push(chunk);
    return first.promise;
  };
  const link = { append, end: async () => ended.resolve(), heartbeat: async () => {}, leave: async () => {} };
  const writer = new WritableStream(new ChannelWriter('answer', link)).getWriter();
  for (const chunk of ['a', 'b']) await writer.write(chunk);
  first.reject(new HalodError('overloaded'));
  await t.throwsAsync(writer.closed, { code: 'overloaded' });
  await ended.promise;
  t.deepEqual(sent, ['a']);
});
