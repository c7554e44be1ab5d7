/** What two sides of a split have stored, deleted and cleared fits together when they meet again. */
import test from 'ava';
import type { ChannelsOptions } from '../../lib/core/log/options.js';
import type { TestNode } from './cluster.js';
import { codeOf, KeyedCluster } from './log/keyed-cluster.js';

const DELETION = { kind: 'deletion' } as const;
const keeping = (messages: number) => ({ history: { messages, bytes: 5_000, ageMs: 3_600_000 } });

/** Four nodes, two on each side. The side of `here` has the owner from before the split. */
function split(options: Partial<ChannelsOptions>) {
  const cluster = new KeyedCluster(4, { ...options, formerHolderMs: 300_000 });
  const here = cluster.ownerOf('room');
  const [there, beside] = cluster.live.filter((node) => node !== here) as [TestNode, TestNode];
  cluster.isolate(there, beside);
  cluster.run(10_000);
  return { cluster, here, there };
}

function historyOf(cluster: KeyedCluster): unknown[] {
  const { entries } = cluster.page(cluster.live[0]!, '', 'room', 100);
  return entries.filter(({ kind }) => kind === undefined).map(({ data }) => JSON.parse(data as string));
}

const isInBackups = (cluster: KeyedCluster, text: string): boolean =>
  cluster.live.some((node) => Buffer.concat(cluster.backupOf(node)).includes(text));

for (const side of ['here', 'there'] as const) {
  const otherSide = side === 'here' ? 'there' : 'here';

  test(`a clearing applies to the values ${side} although retention is already past it`, (t) => {
    const { cluster, ...nodes } = split(keeping(1));
    cluster.set('key', 'secret', {}, nodes[side]);
    cluster.run(100);
    cluster.send(null, DELETION, nodes[otherSide]);
    cluster.run(100);
    for (const value of [1, 2]) cluster.set('stays', value, {}, nodes[side]);
    cluster.rejoin();
    t.deepEqual(cluster.state(), { stays: 2 });
    t.false(isInBackups(cluster, 'secret'));
  });

  test(`a deletion applies to a bound value that was hidden ${side} afterwards`, (t) => {
    const { cluster, ...nodes } = split(keeping(1));
    cluster.set('key', 'secret', { explicitId: 'value', user: 'ann', while: 'connected' }, nodes[side]);
    cluster.run(100);
    cluster.send('value', DELETION, nodes[otherSide]);
    for (const text of ['pushes the deletion', 'out of the channel']) cluster.send(text, {}, nodes[otherSide]);
    cluster.run(5_000);
    cluster.rejoin();
    t.false(isInBackups(cluster, 'secret'));
  });

  for (const isCleared of [true, false]) {
    test(`an id that is repeated ${side} is ${isCleared ? 'new if the other side has' : 'known unless it has'} cleared`, (t) => {
      const { cluster, ...nodes } = split(keeping(100));
      cluster.send('first', { explicitId: 'id' }, nodes[side]);
      cluster.run(100);
      if (isCleared) cluster.send(null, DELETION, nodes[otherSide]);
      cluster.run(100);
      t.is(codeOf(cluster.send('second', { explicitId: 'id' }, nodes[side])), 'ok');
      cluster.rejoin();
      const expected = [isCleared ? 'second' : 'first'];
      t.deepEqual(historyOf(cluster), expected);
      cluster.kill(cluster.ownerOf('room'));
      cluster.run(5_000);
      t.deepEqual(historyOf(cluster), expected, 'on a copy');
    });
  }

  test(`readers ${side} get a value whose id they know from a later message`, (t) => {
    const { cluster, ...nodes } = split(keeping(100));
    const { sink, session } = cluster.connect(nodes[side], 'ann', { relay: true });
    session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
    cluster.set('key', 'value', { explicitId: 'id' }, nodes[otherSide]);
    cluster.run(100);
    cluster.send('message', { explicitId: 'id' }, nodes[side]);
    cluster.rejoin();
    cluster.run(3_000);
    t.deepEqual([cluster.state(), sink.entries.at(-1)?.data], [{ key: 'value' }, 'value']);
  });

  test(`readers ${side} lose a value whose id the other side had used for another message`, (t) => {
    const { cluster, ...nodes } = split(keeping(100));
    const { sink, session } = cluster.connect(nodes[side], 'ann', { relay: true });
    session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
    cluster.send('message', { explicitId: 'id' }, nodes[otherSide]);
    cluster.run(100);
    cluster.set('key', 'value', { explicitId: 'id' }, nodes[side]);
    cluster.rejoin();
    cluster.run(3_000);
    t.deepEqual(cluster.state(), {});
    t.deepEqual([sink.entries[0]?.data, sink.entries.at(-1)?.data], ['value', null]);
  });
}

for (const deleted of ['earlier', 'later']) {
  test(`a channel that both sides have ended stays ended when the ${deleted} end is deleted`, (t) => {
    const { cluster, here, there } = split(keeping(100));
    cluster.send(null, { kind: 'end', explicitId: 'earlier' }, here);
    cluster.run(100);
    cluster.send(null, { kind: 'end', explicitId: 'later' }, there);
    cluster.rejoin();
    t.is(codeOf(cluster.send(deleted, DELETION)), 'ok');
    t.is(codeOf(cluster.send('too late')), 'ended');
    t.is(codeOf(cluster.send(deleted === 'later' ? 'earlier' : 'later', DELETION)), 'ok');
    t.is(codeOf(cluster.send('in time')), 'ok');
  });
}

test('a retry that may be stored on an absent owner is not told that the channel has ended', (t) => {
  const cluster = new KeyedCluster(3);
  const owner = cluster.ownerOf('room');
  const other = cluster.live.find((node) => node !== owner)!;
  const beforeCut = { firstTriedAt: cluster.now };
  cluster.isolate(owner);
  cluster.run(5_000);
  const beforeEnd = { firstTriedAt: cluster.now };
  t.is(codeOf(cluster.send('last', { kind: 'end' }, other)), 'ok');
  t.is(codeOf(cluster.send('retried', beforeCut, other)), 'unknown');
  t.is(codeOf(cluster.send('overtaken', beforeEnd, other)), 'ended');
});

test('the owner publishes a value again if it gets an earlier message with the same id only as a kept value', (t) => {
  const { cluster, here, there } = split(keeping(2));
  cluster.set('first', 1, { explicitId: 'id' }, there);
  for (const text of ['pushes the value', 'out of the channel']) cluster.send(text, {}, there);
  cluster.run(100);
  cluster.set('second', 2, { explicitId: 'id' }, here);
  cluster.rejoin();
  cluster.run(2_000);
  t.deepEqual(cluster.state(), { first: 1, second: 2 });
  const { entries } = cluster.page(here, 'start', 'room', 100);
  t.like(entries.at(-1), { key: 'second', repeats: 'id' });
});
