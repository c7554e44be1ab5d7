/** Runs the worker's handler from docs/streams.md. The tests call it themselves, to skip the delays between attempts. */

import test, { type ExecutionContext } from 'ava';
import { transform } from 'esbuild';
import { createNode } from '../../../lib/index.js';
import { readPage } from '../../docs/pages.js';

async function setUp(t: ExecutionContext) {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close({ drain: false }));
  const page = await readPage('docs/streams.md');
  const { code } = await transform(/^node\.consume\(.*?(async .*?^\})\);/ms.exec(page)![1]!, { loader: 'ts' });
  const handlerOf = new Function('node', 'askModel', `return ${code}`);
  const run = (attempt: number, askModel: () => ReadableStream): Promise<void> =>
    handlerOf(node, askModel)({ id: 'q', user: 'ann' }, { attempt });
  const newest = async (channel: string) => (await node.history(channel)).messages.at(-1);
  const shown = async () => newest((await newest('replies:ann'))!.data as string);
  return { node, run, shown };
}

function refuse(): never {
  throw new Error('no model');
}

test('the page sees a failure before or in the stream, and a retry gets a new channel even if its number repeats', async (t) => {
  const { run, shown } = await setUp(t);
  await t.throwsAsync(run(1, refuse), { message: 'no model' });
  t.like(await shown(), { end: 'error', data: 'The answer could not be started' });
  await t.throwsAsync(
    run(2, () => new ReadableStream({ pull: refuse })),
    { message: 'no model' },
  );
  t.like(await shown(), { end: 'error', data: 'the stream has failed' });
  await run(2, () => new ReadableStream({ pull: (tokens) => tokens.close() }));
  t.like(await shown(), { end: true });
});

for (const [outcome, end] of [
  ['stopped', 'error'],
  ['finished', true],
] as const) {
  test(`a ${outcome} answer is not repeated after an attempt that wrote nothing`, async (t) => {
    const { node, run } = await setUp(t);
    await node.publish('answer:ann:q:1', outcome, { end });
    await t.notThrowsAsync(run(3, refuse));
  });
}
