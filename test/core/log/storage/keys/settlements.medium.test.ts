/** Settling a dispute does not undo what an absent node has acknowledged. */
import test from 'ava';
import { TIMINGS } from '../../../../../lib/core/cluster/membership/options.js';
import type { NewMessage } from '../../../../../lib/wire/entry/entry.js';
import { positionAfter, shownFieldsOf } from '../../../../../lib/wire/entry/entry.js';
import { formatPosition } from '../../../../../lib/wire/position/position.js';
import type { TestNode } from '../../../cluster.js';
import { codeOf, KeyedCluster } from '../../keyed-cluster.js';

type Write = readonly [data: unknown, fields: Partial<NewMessage>];

const KEY = { key: 'key' };
const EDIT = { replaces: 'message' };
const RETRIED = { explicitId: 'retried' };
const DELETION = { kind: 'deletion' } as const;

/** It shows the data with the highest version that it has received. */
interface Reader {
  readonly node: TestNode;
  position: string;
  version: string;
  data?: unknown;
}

/** Three nodes that each acknowledge writes alone. The first is the owner of `room`. */
class LoneWriters extends KeyedCluster {
  readonly sides: [TestNode, TestNode, TestNode];
  readonly readers: Reader[] = [];

  constructor(messages: number, hasDisks = false) {
    const history = { messages, bytes: 1_000_000, ageMs: 3_600_000 };
    super(3, { history, copies: 3, whenShort: 'accept', formerHolderMs: 300_000 }, { hasDisks });
    const owner = this.ownerOf('room');
    this.sides = [owner, ...this.live.filter((node) => node !== owner)] as typeof this.sides;
  }

  split(): void {
    for (const node of this.sides) this.isolate(node);
    this.run(30_000);
  }

  write(node: TestNode, [data, fields]: Write): void {
    const code = codeOf(this.send(data, fields, node));
    if (code !== 'ok') throw new Error(`the write was refused with ${code}`);
    this.run(100);
  }

  /** Settles a dispute about `original` while one node is absent, which has acknowledged `newer`. Returns the nodes. */
  overrideAbsentWrite(order: readonly number[], fields: Partial<NewMessage>): typeof this.sides {
    const [first, second, absent] = order.map((i) => this.sides[i]) as typeof this.sides;
    this.split();
    this.write(first, ['original', { ...fields, ...RETRIED }]);
    this.write(absent, ['newer', fields]);
    this.write(second, ['original', { ...fields, ...RETRIED }]);
    this.catchUp();
    this.mergeWithout(absent);
    this.catchUp();
    return [first, second, absent];
  }

  pushOutOfHistory(node: TestNode): void {
    for (let i = 0; i < 5; i++) this.write(node, ['filler', {}]);
  }

  /** The other two nodes meet, and settle their disputes. */
  mergeWithout(absent: TestNode): void {
    this.dropsFramesSilently = false;
    this.heal();
    for (const node of this.sides) if (node !== absent) this.cut(absent, node);
    this.run(45_000);
  }

  /** Lets each reader read on from its position. It connects again, because a node that is cut off sends its clients away. */
  catchUp(): void {
    for (const reader of this.readers) {
      const { sink, session } = this.connect(reader.node, 'ann', { relay: true });
      sink.entry = (entry) => {
        reader.position = positionAfter(entry);
        const { version = '' } = shownFieldsOf(entry) ?? {};
        if (version > reader.version) Object.assign(reader, { version, data: JSON.parse(entry.data as string) });
      };
      session.onMessage({ type: 'subscribe', channel: 'room', after: reader.position }, this.now);
      this.run(500);
      session.onMessage({ type: 'unsubscribe', channel: 'room' }, this.now);
    }
  }

  /** What each node has as the key's value, which must be one and the same entry. */
  get versions(): Set<string | undefined> {
    return new Set(this.live.map(({ core }) => core.channels.store.keys.of('room')?.newestOf('key')?.version));
  }

  isInBackups(text: string): boolean {
    return this.live.some((node) => Buffer.concat(this.backupOf(node)).includes(text));
  }
}

/** The roles of the three nodes, so that each is played by the owner once. */
const ROLES = [
  ['the owner stores the original', [0, 1, 2]],
  ['the owner stores the duplicate', [1, 0, 2]],
  ['the owner is absent', [1, 2, 0]],
] as const;

const KEY_CASES: readonly { name: string; original?: Write; change: Write; state: object }[] = [
  { name: 'a newer value', change: ['newer', KEY], state: { key: 'newer' } },
  { name: 'a removal', change: [null, KEY], state: {} },
  { name: 'a deletion', change: ['retried', DELETION], state: {} },
  // the clearing has freed the id, so the second message is not a duplicate after all
  { name: 'a clearing', change: [null, DELETION], state: { key: 'again' } },
  { name: 'the only value', original: ['original', RETRIED], change: ['newer', KEY], state: { key: 'newer' } },
];

for (const [roles, order] of ROLES) {
  for (const { name, original, change, state } of KEY_CASES) {
    for (const isTrimmed of [false, true]) {
      // a duplicate that has left the history cannot become a message any more
      const expected = isTrimmed && name === 'a clearing' ? {} : state;
      test(`${name} on an absent node outlasts a settlement ${isTrimmed ? 'that has left' : 'in'} the history, if ${roles}`, (t) => {
        const cluster = new LoneWriters(isTrimmed ? 4 : 100);
        const [first, second, absent] = order.map((i) => cluster.sides[i]) as typeof cluster.sides;
        cluster.split();
        cluster.write(first, original ?? ['original', { ...KEY, ...RETRIED }]);
        cluster.write(absent, change);
        cluster.write(second, ['again', { ...KEY, ...RETRIED }]);
        cluster.mergeWithout(absent);
        t.deepEqual(cluster.state(first), original ? {} : { key: 'original' }, 'the dispute is settled');
        if (isTrimmed) for (const node of [first, absent]) cluster.pushOutOfHistory(node);

        cluster.rejoin();
        cluster.run(5_000);
        t.deepEqual(cluster.state(), expected);
        t.is(cluster.versions.size, 1);
        if (change[1] === DELETION) t.false(cluster.isInBackups('"original"'));
      });
    }
  }

  for (const [what, fields] of [
    ['value', KEY],
    ['edit', EDIT],
  ] as const) {
    test(`readers on all sides end with the ${what} of an absent node, if ${roles}`, (t) => {
      const cluster = new LoneWriters(100);
      cluster.write(cluster.sides[0], ['text', { explicitId: 'message' }]);
      const { readers } = cluster;
      for (const node of cluster.sides) readers.push({ node, position: 'start', version: '' });
      const [first] = cluster.overrideAbsentWrite(order, fields);
      t.deepEqual(
        order.map((i) => readers[i]!.data),
        ['original', 'original', 'newer'],
      );
      cluster.rejoin();
      cluster.run(5_000);
      cluster.catchUp();
      t.deepEqual(
        readers.map(({ data }) => data),
        ['newer', 'newer', 'newer'],
      );
      if (what === 'edit') t.is(cluster.page(first, '', 'room', 100).entries[0]!.data, '"newer"');
      const { version } = readers[0]!;
      cluster.run(10_000);
      cluster.catchUp();
      t.is(readers[0]!.version, version, 'the owner does not settle again');
    });
  }

  for (const isTrimmed of [false, true]) {
    const where = isTrimmed ? 'that has left the history' : 'in the history';

    test(`an absent value outlasts a settlement ${where} and a restart just after its return, if ${roles}`, (t) => {
      const cluster = new LoneWriters(isTrimmed ? 4 : 100, /* hasDisks */ true);
      const [first, , absent] = cluster.overrideAbsentWrite(order, KEY);
      if (isTrimmed) for (const node of [first, absent]) cluster.pushOutOfHistory(node);
      for (const node of cluster.sides) node.core.channels.store.keys.disputes.clear();
      cluster.heal();
      const hasReview = ({ core }: TestNode): boolean => core.channels.store.keys.disputes.size > 0;
      cluster.runUntil(() => cluster.sides.every(hasReview), 60_000);
      const backup = cluster.backupOf(cluster.sides[0]);
      for (const node of cluster.sides) cluster.kill(node);
      for (const node of cluster.sides) cluster.restart(node);
      cluster.rejoin();
      cluster.run(5_000);
      t.deepEqual(cluster.state(), { key: 'newer' });

      for (const node of cluster.live) cluster.kill(node);
      cluster.add(backup);
      cluster.run(5_000);
      t.deepEqual(cluster.state(), { key: 'newer' }, 'a backup of that moment has the value too');
    });

    test(`an older value on an absent node loses to a settlement ${where}, if ${roles}`, (t) => {
      const cluster = new LoneWriters(isTrimmed ? 4 : 100);
      const [first, second, absent] = order.map((i) => cluster.sides[i]) as typeof cluster.sides;
      cluster.split();
      cluster.write(absent, ['older', KEY]);
      cluster.write(first, ['original', { ...KEY, ...RETRIED }]);
      cluster.write(second, ['again', { ...KEY, ...RETRIED }]);
      cluster.mergeWithout(absent);
      if (isTrimmed) for (const node of [first, absent]) cluster.pushOutOfHistory(node);
      cluster.rejoin();
      cluster.run(5_000);
      t.deepEqual(cluster.state(), { key: 'original' });
    });

    test(`an absent value does not return once a user has removed a settlement ${where}, if ${roles}`, (t) => {
      const cluster = new LoneWriters(isTrimmed ? 4 : 100);
      const [first, , absent] = cluster.overrideAbsentWrite(order, KEY);
      cluster.write(first, [null, KEY]);
      if (isTrimmed) for (const node of [first, absent]) cluster.pushOutOfHistory(node);
      cluster.rejoin();
      cluster.run(5_000);
      t.deepEqual(cluster.state(), {});
    });
  }
}

test('a value on forgotten nodes outlasts a settlement, with the default of two acknowledgements', (t) => {
  const history = { messages: 100, bytes: 1_000_000, ageMs: 600_000 };
  const cluster = new KeyedCluster(6, { history }, { timing: { ...TIMINGS.local, forgetAfterMs: 60_000 } });
  const [first, second, absent] = [0, 2, 4].map((i) => cluster.live.slice(i, i + 2)) as [
    TestNode[],
    TestNode[],
    TestNode[],
  ];
  cluster.isolate(...second);
  cluster.isolate(...absent);
  cluster.run(100_000);
  for (const [side, data, fields] of [
    [first, 'original', RETRIED],
    [absent, 'newer', {}],
    [second, 'original', RETRIED],
  ] as const) {
    t.is(codeOf(cluster.set('key', data, fields, side[0])), 'ok');
    cluster.run(100);
  }
  cluster.heal();
  cluster.isolate(...absent);
  // the two sides that meet must be able to dial each other
  cluster.dropsFramesSilently = false;
  cluster.run(60_000);
  t.like(cluster.page(first[0]!, 'state').entries[0], { data: '"original"', repeats: 'retried' });
  cluster.rejoin();
  cluster.run(5_000);
  t.deepEqual(cluster.state(), { key: 'newer' });
});

test('an absent value outlasts a bound settlement whose user has left', (t) => {
  const cluster = new LoneWriters(100);
  const bound = { ...KEY, ...RETRIED, user: 'bob', while: 'connected' };
  const [first, second, absent] = cluster.sides;
  cluster.split();
  const { session } = cluster.connect(first, 'bob', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  cluster.write(first, ['original', bound]);
  cluster.write(absent, ['newer', KEY]);
  cluster.write(second, ['again', { ...KEY, ...RETRIED, user: 'bob' }]);
  cluster.mergeWithout(absent);
  t.deepEqual(cluster.state(first), { key: 'original' });
  session.onMessage({ type: 'unsubscribe', channel: 'room' }, cluster.now);
  cluster.run(40_000);
  t.deepEqual(cluster.state(first), {});
  cluster.rejoin();
  cluster.run(5_000);
  t.deepEqual(cluster.state(), { key: 'newer' });
});

for (const isTrimmed of [false, true]) {
  test(`a removed value does not return with an old backup, to win against a settlement ${isTrimmed ? 'that has left' : 'in'} the history`, (t) => {
    const history = { messages: isTrimmed ? 4 : 100, bytes: 1_000_000, ageMs: 120_000 };
    const cluster = new KeyedCluster(4, { history, removedKeyTtlMs: 10_000 });
    cluster.set('key', 'removed');
    cluster.run(130_000);
    const backup = cluster.backupOf(cluster.ownerOf('room'));
    cluster.set('key', null);
    cluster.run(200_000);
    const here = cluster.ownerOf('room');
    t.is(here.core.channels.store.keys.of('room'), undefined, 'the removal is forgotten');
    const [there, beside] = cluster.live.filter((node) => node !== here) as [TestNode, TestNode];
    cluster.isolate(there, beside);
    cluster.run(10_000);
    cluster.send('message', RETRIED, here);
    cluster.run(100);
    cluster.set('key', 'duplicate', RETRIED, there);
    cluster.rejoin();
    cluster.run(3_000);
    if (isTrimmed) for (let i = 0; i < 5; i++) cluster.send('filler');
    cluster.add(backup);
    cluster.run(5_000);
    t.deepEqual(cluster.state(), {});
  });
}

test('a reader gets a gap if a late deletion erases a settlement, also in a channel with an index of ids', (t) => {
  const cluster = new LoneWriters(100);
  const [first, second, absent] = cluster.sides;
  cluster.write(first, ['text', { explicitId: 'message' }]);
  cluster.write(first, ['a channel with edits has an index', EDIT]);
  cluster.split();
  cluster.write(first, ['original', { ...KEY, ...RETRIED }]);
  cluster.write(first, ['winner', { ...KEY, explicitId: 'winner' }]);
  cluster.write(absent, ['winner', DELETION]);
  cluster.write(second, ['original', { ...KEY, ...RETRIED }]);
  cluster.mergeWithout(absent);
  const { position } = cluster.page(first, 'state');
  cluster.rejoin();
  const { sink, session } = cluster.connect(first, 'ann', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room', after: formatPosition(position) }, cluster.now);
  cluster.run(1_000);
  t.like(sink.ofType('gap'), [{ reason: 'reset' }]);
  t.deepEqual(cluster.state(), {});
});
