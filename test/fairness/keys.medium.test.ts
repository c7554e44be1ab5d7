/** What users can still do with keys, and that nothing stays charged to them. shared-stores.long.test.ts has who is refused. */
import test from 'ava';
import * as fc from 'fast-check';
import { codeOf } from '../core/log/keyed-cluster.js';
import { CrowdedCluster, MEMORY } from './crowded-cluster.js';

const LONG = 'x'.repeat(10_000);

test('a user alone fills three quarters of the memory for keys, and the app the rest but no more', (t) => {
  const cluster = new CrowdedCluster();
  const { keys } = cluster.nodes[0]!.core.channels.store;
  const percents = ['eve', ''].map((user) => {
    cluster.fillKeys(user);
    return Math.ceil((100 * keys.reservedBytes) / (MEMORY / 2));
  });
  t.deepEqual(percents, [75, 100]);
});

test('the operator is warned when one user has taken all that a user may', (t) => {
  const cluster = new CrowdedCluster();
  cluster.fillKeys('eve');
  cluster.run(2_000);
  t.regex(cluster.nodes[0]!.warnings.join(), /keys take 75 % of their memory/);
});

test('a refused user can rewrite, shrink and remove keys, and then set new ones', (t) => {
  const cluster = new CrowdedCluster(3);
  const set = (key: string, data: unknown): string => codeOf(cluster.set(key, data, { user: 'eve' }));
  for (const key of ['a', 'b']) set(key, LONG);
  cluster.fillKeys('eve');
  t.deepEqual([set('c', 1), set('a', `${LONG}, and much more`.repeat(2))], ['keys-full', 'keys-full']);
  t.deepEqual([set('a', LONG), set('a', 1), set('b', null), set('c', LONG)], ['ok', 'ok', 'ok', 'ok']);
});

test('a user whom a copy has had refused can set keys again soon after they are cleared', (t) => {
  const cluster = new CrowdedCluster(4, { copies: 2 });
  cluster.fillKeys('eve', (i) => ({ channel: `room${i % 20}` }));
  cluster.run(2_000);
  t.false(cluster.setsKeys('eve'));
  for (let i = 0; i < 20; i++) cluster.send(null, { channel: `room${i}`, kind: 'deletion' });
  cluster.run(6_000);
  t.true(cluster.setsKeys('eve'));
});

test('once everything is cleared and forgotten, no user is charged for anything', async (t) => {
  const write = fc.record({
    user: fc.constantFrom('', 'ann', 'bob'),
    channel: fc.constantFrom('a', 'b'),
    key: fc.constantFrom(undefined, 'k', 'l'),
    data: fc.constantFrom(null, 1, LONG),
  });
  const property = fc.property(fc.array(write, { minLength: 10, maxLength: 30 }), (writes) => {
    const history = { messages: 2, bytes: 1e6, ageMs: 2_000 };
    const cluster = new CrowdedCluster(1, { history, publisherTtlMs: 1_000, emptyChannelTtlMs: 1_000 });
    const { userBytes, userOverhead } = cluster.nodes[0]!.core.channels.store;
    const charged = new Map<string, number>();
    for (const [name, counts] of Object.entries({ userBytes, userOverhead })) {
      const addTo = counts.addTo.bind(counts);
      counts.addTo = (key, bytes) => {
        if (key >= 0) charged.set(name + key, (charged.get(name + key) ?? 0) + bytes);
        addTo(key, bytes);
      };
    }
    for (const [i, { data, ...fields }] of writes.entries())
      cluster.send(data, { ...fields, publisher: `publisher${i}`, seq: 1 });
    for (const channel of ['a', 'b']) cluster.send(null, { channel, kind: 'deletion' });
    cluster.run(8_000);
    t.deepEqual(new Set(charged.values()), new Set([0]));
  });
  await fc.assert(property, { seed: 1, numRuns: 20 });
});
