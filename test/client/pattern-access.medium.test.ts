/** The state of a pattern has only the channels that its user may read. */
import { mock } from 'node:test';
import test from 'ava';
import { connect } from '../../lib/client/index.js';
import { createNode } from '../../lib/index.js';
import { PatternKeys } from '../../lib/reader/pattern-keys.js';
import { until } from './cluster.js';

for (const transport of ['websocket', 'poll'] as const) {
  test(`over ${transport}, the state follows a refresh and a kick`, async (t) => {
    let denied = 'row:c';
    const node = await createNode({
      port: 0,
      authenticate: () => ({ user: 'ann' }),
      authorize: (_who, _action, channel) => channel !== denied,
    });
    t.teardown(() => node.close({ drain: false }));
    await node.publishToMany(['row:a', 'row:b', 'row:c'], 1, { key: 'k' });
    const client = connect(node.url, { transports: [transport] });
    t.teardown(() => client.close());
    const { state } = client.subscribe({ match: 'row:*' }, { state: true }).on('message', () => undefined);
    await client.ready();
    const rowsAfterLosing = async (channel: string): Promise<string[]> => {
      await node.publish('row:a', 'ends the wait for a page');
      await until(`${channel} is gone`, () => !state.has(channel));
      return [...state.keys()].sort();
    };
    denied = 'row:b';
    await node.refresh('ann');
    t.deepEqual(await rowsAfterLosing('row:b'), ['row:a', 'row:c']);
    await node.kick('ann', 'row:c');
    t.deepEqual(await rowsAfterLosing('row:c'), ['row:a']);
  });
}

test('the state is loaded again after so long offline that the nodes may have forgotten a refresh', async (t) => {
  const page = { messages: [], position: 'm~1', gap: false, accessChangedAt: 1 };
  const values = new Map<string, Map<string, unknown>>();
  const keys = new PatternKeys('row:*', values, async () => page);
  await keys.load();
  values.set('row:a', new Map());
  await keys.follow(page);
  t.is(values.size, 1);
  mock.timers.enable({ apis: ['Date'], now: Date.now() + 300_000 });
  const following = keys.follow(page);
  mock.timers.reset();
  await following;
  t.is(values.size, 0);
});
