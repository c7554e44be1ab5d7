/** Options of patterns and workers that have no effect are logged, because messages would be missed without a sign. */
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/index.js';
import { startNode } from '../running.js';

function captureWarnings(t: ExecutionContext): string[] {
  const warnings: string[] = [];
  const { warn } = console;
  console.warn = (_format, text) => void warnings.push(text);
  t.teardown(() => {
    console.warn = warn;
  });
  return warnings;
}

test.serial('a pattern warns of options beside `match`, and of those that only a channel has', async (t) => {
  const node = await startNode(t);
  const client = connect(node.url);
  t.teardown(() => client.close());
  const warnings = captureWarnings(t);
  client.subscribe({ match: 'order:*', after: 'start' }, { last: 5 } as object);
  await client.ready();
  t.deepEqual(warnings, ['a pattern ignores after, last; call subscribe({ match }, { after, state })']);
});

test.serial(
  'a worker warns of unknown options and of a pattern among its channels, and refuses a wrong limit',
  async (t) => {
    const node = await startNode(t);
    const warnings = captureWarnings(t);
    const worker = node.consume('work', { channels: ['order:*'] }, () => {}, { priority: 1 } as object);
    await worker.ready();
    await worker.close();
    t.regex(
      warnings.join('\n'),
      /^the option priority is ignored; consume takes .*\n"order:\*" is read as the name of one/,
    );
    t.throws(() => node.consume('work', { match: 'order:*' }, () => {}, { limit: 0 }), { code: 'bad-request' });
    t.throws(() => node.consume('work', ['order:1'] as never, () => {}), { message: /{ channels }/ });
  },
);
