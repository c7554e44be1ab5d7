/** What clients and operators see when a callback of the app fails, or returns the wrong thing. */
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../../lib/client/index.js';
import { type CreateNodeOptions, createNode, HalodError } from '../../../../lib/index.js';

async function startApp(t: ExecutionContext, options: CreateNodeOptions) {
  const node = await createNode({
    port: 0,
    usersMay: options.authorize ? [] : ['publish:*'],
    authenticate: () => ({ user: 'ann' }),
    ...options,
  });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const client = connect(node.url, { transports: ['websocket'] }).on('error', () => undefined);
  t.teardown(() => node.close({ drain: false }));
  t.teardown(() => client.close());
  return { node, client, warnings };
}

/** For each hook, options with which it calls `step`, and otherwise allows everything. */
const HOOKS: Record<string, (step: () => void) => CreateNodeOptions> = {
  use: (step) => ({ use: (_request, _response, next) => next(step()) }),
  authenticate: (step) => ({ authenticate: () => step() ?? { user: 'ann' } }),
  authorize: (step) => ({ authorize: () => step() ?? true }),
  subscriptions: (step) => ({ subscriptions: () => step() ?? [] }),
  onPublish: (step) => ({ onPublish: step }),
  schema: (step) => ({ channels: { room: { schema: { '~standard': { validate: (value) => step() ?? { value } } } } } }),
};

const raise = (error: unknown): never => {
  throw error;
};

for (const [hook, optionsWith] of Object.entries(HOOKS)) {
  test(`an error in ${hook} is logged and retried, and the user does not see it`, async (t) => {
    const failures = [Object.assign(new Error('the password of db is wrong'), { code: 'P2039', status: 401 })];
    const options = optionsWith(() => (failures.length > 0 ? raise(failures.pop()) : undefined));
    const { node, client, warnings } = await startApp(t, options);
    const seen: unknown[] = [];
    client.on('state', ({ reason }) => seen.push(reason)).on('error', ({ message }) => seen.push(message));
    await client.ready();
    await client.publish('room', 1);
    t.like((await node.history('room')).messages, [{ data: 1 }]);
    t.regex(warnings.join(), /failed, so the client tries again: .*the password of db/);
    t.notRegex(seen.join(), /password/);
  });

  if (hook === 'subscriptions') continue;
  test(`a HalodError or retry: false in ${hook} refuses, and only the first shows its text`, async (t) => {
    const deliberate = await startApp(
      t,
      optionsWith(() => raise(new HalodError('forbidden', 'you are muted'))),
    );
    await t.throwsAsync(deliberate.client.publish('room', 1), { message: /you are muted/ });
    const marked = await startApp(
      t,
      optionsWith(() => raise(Object.assign(new Error('row 7'), { retry: false }))),
    );
    const error = await t.throwsAsync<HalodError>(marked.client.publish('room', 1));
    t.false(error.retry);
    t.notRegex(error.message, /row 7/);
  });
}

test('a user whom subscriptions refuses stays connected, without chosen channels', async (t) => {
  const { client } = await startApp(t, { subscriptions: () => raise(new HalodError('forbidden')) });
  await client.ready();
  t.deepEqual(client.chosenChannels, []);
});

test('a row from authorize is a refusal with a warning', async (t) => {
  const { client, warnings } = await startApp(t, { authorize: () => ({ role: 'member' }) as never });
  await t.throwsAsync(client.publish('room', {}), { code: 'forbidden' });
  t.regex(warnings.join(), /only true allows/);
});

test('a hook that is not a function stops the start', async (t) => {
  for (const name of ['use', 'authenticate', 'authorize'])
    await t.throwsAsync(createNode({ port: 0, [name]: [() => undefined] }), { message: /must be a function/ });
});

test('only { data } from onPublish replaces a message, and no other value is stored', async (t) => {
  let result: unknown;
  const { node, client, warnings } = await startApp(t, { onPublish: () => result });
  for (result of [{ id: 1, email: 'a@example.com' }, { data: [{ id: 1 }], error: null }, {}, [], 'text', 1, null])
    await t.throwsAsync(client.publish('room', 'hi'), { code: 'refused', message: /\{ data \} to replace/ });
  t.regex(warnings.join(), /onPublish returned an unexpected object/);
  result = false;
  await t.throwsAsync(client.publish('room', 'hi'), { code: 'refused' });
  await t.throwsAsync(client.publish('room', null, { key: 'a' }), { code: 'refused' });
  for (result of [undefined, true, { data: false }, { data: null }]) await client.publish('room', 'hi');
  t.deepEqual(
    (await node.history('room')).messages.map(({ data }) => data),
    ['hi', 'hi', false, null],
  );
});
