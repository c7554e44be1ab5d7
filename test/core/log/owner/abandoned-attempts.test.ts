/** A node stalls or is busy for long enough that callers try another one, but too briefly to lose its lease. */
import test from 'ava';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { codeOf, KeyedCluster } from '../keyed-cluster.js';

const HISTORY = { messages: 100, bytes: 5_000, ageMs: 3_600_000 };

/** While a node is stalled, the owner stores a message with the id `id`, and then clears the channel. */
function afterStall(preset: 'lan' | 'wan', stallMs: number) {
  const cluster = new KeyedCluster(3, { history: HISTORY }, { timing: TIMINGS[preset] });
  const owner = cluster.ownerOf('room');
  const stalled = cluster.live.find((node) => node !== owner)!;
  stalled.alive = false;
  cluster.run(Math.min(stallMs, 2_000));
  cluster.send('cleared', { explicitId: 'id' }, owner);
  cluster.send(null, { kind: 'deletion' }, owner);
  cluster.run(Math.max(10, stallMs - 2_000));
  stalled.alive = true;
  const send = (data: string, explicitId: string) => codeOf(cluster.send(data, { explicitId }, stalled));
  const listed = () =>
    cluster
      .page(owner, '', 'room', 100)
      .entries.filter(({ kind }) => kind === undefined)
      .map(({ data }) => JSON.parse(data as string));
  return { cluster, send, listed };
}

for (const [preset, stallMs] of [
  ['lan', 2_000],
  ['lan', 2_700],
  ['wan', 2_000],
  ['wan', 9_000],
] as const) {
  test(`${preset}: an attempt that has waited for ${stallMs} ms does not bring a cleared message back`, (t) => {
    const { cluster, send, listed } = afterStall(preset, stallMs);
    t.is(send('cleared', 'id'), 'copies');
    t.is(send('unrelated', 'other'), 'ok');
    t.deepEqual(listed(), ['unrelated']);
    cluster.run(1_000);
    t.is(send('new', 'id'), 'ok', 'a caller that is still there can retry');
    t.deepEqual(listed(), ['unrelated', 'new']);
  });
}

test('a node that is never idle refuses a freed id from its second to its eleventh busy second', (t) => {
  for (const [busyMs, code] of [
    [1_500, 'ok'],
    [2_500, 'copies'],
    [10_500, 'copies'],
    [11_500, 'ok'],
  ] as const) {
    const cluster = new KeyedCluster(3, { history: HISTORY });
    cluster.idleMs = 10_000;
    cluster.run(busyMs);
    cluster.send('cleared', { explicitId: 'id' });
    cluster.send(null, { kind: 'deletion' });
    t.is(codeOf(cluster.send('again', { explicitId: 'id' })), code, `after ${busyMs} ms`);
  }
});

test('a node that is idle now and then accepts a freed id at once', (t) => {
  const cluster = new KeyedCluster(3, { history: HISTORY });
  for (let second = 0; second < 5; second++) {
    cluster.idleMs++;
    cluster.run(1_000);
  }
  cluster.send('cleared', { explicitId: 'id' });
  cluster.send(null, { kind: 'deletion' });
  t.is(codeOf(cluster.send('again', { explicitId: 'id' })), 'ok');
});

test('after a short pause, a freed id can be used at once', (t) => {
  const { send, listed } = afterStall('lan', 1_200);
  t.is(send('new', 'id'), 'ok');
  t.deepEqual(listed(), ['new']);
});
