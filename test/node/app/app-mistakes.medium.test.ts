/** Warnings and errors for common mistakes that would otherwise go unnoticed. */
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { createNode } from '../../../lib/index.js';
import { startNode } from '../running.js';

function nextLogLine(t: ExecutionContext): Promise<string> {
  const { warn } = console;
  t.teardown(() => Object.assign(console, { warn }));
  return new Promise((resolve) => {
    console.warn = (_, text) => resolve(text);
  });
}

test('editing an edit fails with the id of the original message', async (t) => {
  const node = await startNode(t);
  const { id } = await node.publish('room', 'helo');
  const edit = await node.publish('room', 'hello', { replaces: id });
  await t.throwsAsync(node.publish('room', 'hi', { replaces: edit.id }), {
    code: 'not-found',
    message: `this is the id of an edit; edit its message, ${id}`,
  });
});

test('a schema that is given in place of a rule is reported', async (t) => {
  const schema = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
  await t.throwsAsync(createNode({ port: 0, channels: { a: schema } } as object), { message: /as \{ schema: / });
});

test.serial('a misplaced keyAge gets a hint about where it belongs', async (t) => {
  await t.throwsAsync(createNode({ port: 0, keyAge: '1s' } as object), { message: /channels: \{ '\*'/ });
  const line = nextLogLine(t);
  await (await startNode(t)).publish('room', 1, { key: 'k', keyAge: '1s' } as object);
  t.regex(await line, /keyAge is ignored; .* option channels/);
});

test.serial('a pattern whose deletions wait behind a message says so', async (t) => {
  const node = await startNode(t);
  const line = nextLogLine(t);
  const pattern = node.subscribe({ match: 'order:*' }).on('deleted', () => undefined);
  await once(pattern, 'subscribed');
  await node.publish('order:1', 1);
  t.regex(await line, /^order:\*: the event deleted waits/);
});
