/** What clients and operators see when a callback of the app fails, or returns the wrong thing. */
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../../lib/client/index.js';
import { type CreateNodeOptions, createNode } from '../../../../lib/index.js';

const OUTAGE = Object.assign(new Error('down'), { code: 'ECONNREFUSED' });

async function startApp(t: ExecutionContext, options: CreateNodeOptions) {
  const node = await createNode({ port: 0, authenticate: () => ({ user: 'ann' }), ...options });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const client = connect(node.url, { transports: ['websocket'] }).on('error', () => undefined);
  t.teardown(() => node.close({ drain: false }));
  t.teardown(() => client.close());
  return { node, client, warnings };
}

test('a client connects after a temporary failure of the middleware or of authenticate', async (t) => {
  const outages = [new Error('no session', { cause: OUTAGE })];
  const failures = [Object.assign(new Error('busy'), { retry: true })];
  const { client, warnings } = await startApp(t, {
    use: (_request, _response, next) => next(outages.pop()),
    authenticate: () => (failures.length > 0 ? Promise.reject(failures.pop()) : { user: 'ann' }),
  });
  await client.publish('room', 1);
  t.regex(warnings.join(), /`use` failed, so the client tries again.*authenticate failed, so/);
});

for (const [what, options, code, warning] of [
  ['an error in use', { use: (_, __, next) => next('no') }, 'unauthorized', /`use` refused a client: no/],
  ['an error in authenticate', { authenticate: () => Promise.reject(new Error('no')) }, 'unauthorized', /retry: true/],
  ['a row from authorize', { authorize: () => ({ role: 'member' }) as never }, 'forbidden', /only true allows/],
  ['a bug in onPublish', { onPublish: (_, __, data) => data.x.y }, 'refused', /onPublish.*Cannot read/],
  ['an outage in onPublish', { onPublish: () => Promise.reject(OUTAGE) }, 'refused', /retry: true/],
] as [string, CreateNodeOptions, string, RegExp][]) {
  test(`${what} is a refusal with a warning`, async (t) => {
    const { client, warnings } = await startApp(t, options);
    await t.throwsAsync(client.publish('room', {}), { code });
    t.regex(warnings.join(), warning);
  });
}

test('a hook that is not a function stops the start', async (t) => {
  for (const name of ['use', 'authenticate', 'authorize'])
    await t.throwsAsync(createNode({ port: 0, [name]: [() => undefined] }), { message: /must be a function/ });
});

for (const result of [false, null, 1]) {
  test(`${result} from onPublish is stored, with a warning if it replaces another type`, async (t) => {
    const { node, client, warnings } = await startApp(t, {
      onPublish: (_, __, data) => (data === 'spam' ? new Error('no spam') : result),
    });
    await client.publish('other', result);
    await t.throwsAsync(client.publish('other', 'spam'));
    t.notRegex(warnings.join(), /onPublish/);
    await client.publish('room', { text: 'hi' });
    t.like((await node.history('room')).messages, [{ data: result }]);
    t.regex(warnings.join(), /onPublish returned .* throw to refuse/);
  });
}
