/** Beyond the numbers of patterns and groups that a cluster takes, it refuses more, and serves those that it has. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { matching, PatternCluster, shown } from './cluster.js';

// low limits keep the tests quick
Object.assign(LIMITS, { groupsMax: 2, patternStreamsMax: 3 });

test('one group too many is refused, until another is deleted', (t) => {
  const cluster = new PatternCluster(3);
  const settings = { choice: matching('order:*'), leaseMs: 0 };
  const put = (name: string) => cluster.call((core, answer, now) => core.putGroup(name, settings, answer, now));
  for (const name of ['a', 'b', 'a']) put(name);
  t.throws(() => put('c'), { code: 'bad-request', message: /at most 2 groups/ });
  cluster.call<void>((core, answer, now) => core.deleteGroup('b', answer, now));
  t.notThrows(() => put('c'));
});

test('one pattern too many is refused, until others are no longer read', (t) => {
  const cluster = new PatternCluster(3);
  const [first] = ['a:*', 'b:*', 'c:*'].map((pattern) => cluster.read(pattern, 'now').position);
  t.throws(() => cluster.read('d:*', 'now'), { code: 'too-many' });
  cluster.send('kept', { channel: 'a:1' });
  t.deepEqual(shown(cluster.read('a:*', first!).items), ['kept']);
  cluster.run(30_000);
  t.notThrows(() => cluster.read('d:*', 'now'));
});

test('the patterns of a drained node stop counting when its process ends', (t) => {
  const cluster = new PatternCluster(3);
  const leaving = cluster.live[2]!;
  for (const pattern of ['a:*', 'b:*', 'c:*']) cluster.read(pattern, 'now', leaving);
  leaving.core.drain(cluster.now);
  cluster.runUntil(() => leaving.core.state === 'left', 5_000);
  cluster.kill(leaving);
  // the other nodes learn that the links have closed
  cluster.run(10);
  t.notThrows(() => cluster.read('d:*', 'now'));
});
