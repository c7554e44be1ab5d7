/** A reader passes a channel's removed messages before it reaches their gap. It must get a gap even if the owners change in between. */
import test from 'ava';
import { PatternCluster, shown } from './cluster.js';

const GAP_OF_ALL = 'gap in ';
const SHORT = 'order:short';

/** The reader has passed the first message of `SHORT`, and has not reached its gap. `between` messages lie before that gap. */
function overtakenReader(between: number) {
  const cluster = new PatternCluster(
    3,
    { history: { messages: 1, bytes: 1_000_000, ageMs: 3_600_000 } },
    { hasDisks: true },
  );
  const owner = cluster.ownerOf(SHORT);
  const [here, there] = cluster.live.filter((node) => node !== owner);
  const start = cluster.read('order:*', 'now', owner).position;
  cluster.send('passed', { channel: SHORT });
  for (let i = 0; i < between; i++) cluster.send(i, { channel: `order:${i}` });
  cluster.send('removed', { channel: SHORT });
  cluster.send('kept', { channel: SHORT });
  cluster.run(1_000);
  const { items, position } = cluster.read('order:*', start, here, 1);
  const read = (after: string, node = here) => shown(cluster.readAll('order:*', after, node).items);
  return { cluster, owner, there, first: shown(items), position, read };
}

function restartOwner({ cluster, owner }: ReturnType<typeof overtakenReader>): void {
  cluster.kill(owner);
  cluster.run(1_000);
  cluster.restart(owner);
  cluster.runUntil(() => cluster.agreed(3), 60_000);
}

test('a reader that is owed a gap gets only that gap at another node, if the owners are the same', (t) => {
  const { first, position, read, there } = overtakenReader(2);
  t.deepEqual([...first, ...read(position, there)], [0, 1, `gap in ${SHORT}`, 'kept']);
});

test('a reader that is owed a gap gets one for all channels at another node, if an owner has restarted', (t) => {
  const reader = overtakenReader(2);
  restartOwner(reader);
  t.deepEqual(reader.read(reader.position, reader.there), [GAP_OF_ALL, 1, `gap in ${SHORT}`, 'kept']);
});

test('a stream that has merged the gap still serves its reader after another node has failed', (t) => {
  const { cluster, position, read, there } = overtakenReader(2);
  // further rounds bring all scans up to date, so that the window stays valid when they are rewound
  read(position);
  cluster.kill(there!);
  cluster.run(1_000);
  t.deepEqual(read(position), [1, `gap in ${SHORT}`, 'kept']);
});

test('a stream that has not merged the gap gives one for all channels after an owner has restarted', (t) => {
  const reader = overtakenReader(2_500);
  restartOwner(reader);
  const got = reader.read(reader.position);
  t.deepEqual([got[0], got.length], [GAP_OF_ALL, 2_502]);
});

test('a reader whose position names a stream of an earlier release gets a gap for all channels, and continues', (t) => {
  const { position, read } = overtakenReader(2);
  t.deepEqual(read(position.replace(/[^~]+$/, 'AbCdEfGhIjKl1')), [GAP_OF_ALL, 1, `gap in ${SHORT}`, 'kept']);
});
