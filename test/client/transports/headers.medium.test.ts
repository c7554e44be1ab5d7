/** A client in Node logs in to an app with a cookie. */
import { mock } from 'node:test';
import test from 'ava';
import { connect } from '../../../lib/client/index.js';
import { type Authenticate, createNode } from '../../../lib/index.js';
import { until } from '../../node/running.js';

const authenticate: Authenticate = ({ headers: { cookie } }) =>
  cookie ? { user: cookie.slice('user='.length) } : null;

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test.serial(`over ${transport}, headers identify a client at any node`, async (t) => {
    const first = await createNode({ port: 0, usersMay: ['publish:@*'], authenticate });
    const second = await createNode({ port: 0, usersMay: ['publish:@*'], authenticate, seeds: [first.url] });
    t.teardown(() => Promise.all([first, second].map((node) => node.close({ drain: false }))).then());
    const users = Array.from({ length: 50 }, (_, i) => `user${i}`);
    const findUser = () => users.find((user) => first.core.locate(`@${user}`).owner?.id === second.id);
    await until(() => findUser() !== undefined, 'a user of the second node');
    const user = findUser()!;
    const client = connect(first.url, { headers: { Cookie: `user=${user}` }, transports: [transport] });
    t.teardown(() => client.close());
    const own = client.subscribe(`@${user}`);
    await client.ready();
    await client.publish(`@${user}`, 'hello');
    t.like((await own[Symbol.asyncIterator]().next()).value, { user, data: 'hello' });
  });

  test.serial(`over ${transport}, a \`user\` that the node ignores gets a warning`, async (t) => {
    const node = await createNode({ port: 0, anonymous: true, authenticate });
    const warn = mock.method(console, 'warn', () => {}).mock;
    t.teardown(() => warn.restore());
    t.teardown(() => node.close());
    for (const headers of [undefined, { cookie: 'user=ann' }, { cookie: 'user=bob' }]) {
      const client = connect(node.url, { user: 'bob', headers, transports: [transport] });
      await client.ready();
      await client.close();
    }
    const actual = warn.calls.flatMap(
      (call) => /ignores the option user .* is (.*);/.exec(call.arguments.join())?.[1] ?? [],
    );
    t.deepEqual(actual, ['anonymous', '"ann"']);
  });
}

test('headers that cannot be sent are refused at once', (t) => {
  for (const headers of [{ cookie: 'a\r\nb: c' }, { 'a b': 'c' }, { cookie: null }, new Headers({ a: 'b' }), 'a: b'])
    t.throws(() => connect('127.0.0.1:1', { headers: headers as never }), { code: 'bad-request' });
});
