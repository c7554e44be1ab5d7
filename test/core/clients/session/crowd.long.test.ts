/** The anonymous readers of a crowded channel are spread over the nodes, and readers whose home is full are served elsewhere. */
import test, { type ExecutionContext } from 'ava';
import { CLOSE } from '../../../../lib/base/errors.js';
import type { Session } from '../../../../lib/core/clients/session/session.js';
import { SCALING_DEFAULTS } from '../../../sim/scaling-defaults.js';
import { type RecordingSink, TestCluster, type TestNode } from '../../cluster.js';

/** A client that follows redirects and, unless it is stubborn, moves. */
class Reader {
  node!: TestNode;
  sink!: RecordingSink;
  session!: Session;
  redirects = 0;
  moves = 0;
  readonly #earlier: RecordingSink['entries'] = [];
  #after = 'now';

  constructor(
    readonly cluster: TestCluster,
    readonly channel: string,
    readonly user: string,
    readonly isStubborn: boolean,
  ) {}

  get data(): unknown[] {
    return [...this.#earlier, ...this.sink.entries].map(({ data }) => data);
  }

  connect(node: TestNode): void {
    this.node = node;
    ({ sink: this.sink, session: this.session } = this.cluster.connect(node, this.user));
    this.session.onMessage({ type: 'subscribe', channel: this.channel, after: this.#after }, this.cluster.now);
  }

  /** `travel` calls its argument when the reader arrives at the other node. */
  follow(travel: (arrive: () => void) => void): void {
    if (this.session.state === 'closed' && this.sink.closed === undefined) return;
    const [redirect] = this.sink.ofType('redirect');
    const url = redirect?.url ?? (this.isStubborn ? undefined : this.sink.ofType('move')[0]?.url);
    if (url === undefined) return;
    if (redirect === undefined) this.moves++;
    else this.redirects++;
    const started = this.sink.ofType('subscribed').find(({ channel }) => channel === this.channel);
    this.#after =
      this.sink.entries.at(-1)?.position ?? (this.#after === 'now' ? started?.position : null) ?? this.#after;
    this.#earlier.push(...this.sink.entries);
    this.session.onClosed(this.cluster.now);
    travel(() => this.connect(this.cluster.nodes.find((node) => node.url === url)!));
  }
}

class Venue {
  readonly cluster = new TestCluster();
  readonly readers: Reader[] = [];
  /** How many readers arrive at another node in one step. The others wait, and no node counts them. */
  arrivalsMax = Number.POSITIVE_INFINITY;
  readonly #travelling: (() => void)[] = [];
  #published = 0;

  constructor(nodes: number, options: Parameters<TestCluster['start']>[0] = {}) {
    this.cluster.startAll(nodes, options);
  }

  /** Ten readers arrive every 10 ms, all at the first node. */
  admit(count: number, channel: string, { users = false, stubborn = 0 } = {}): Reader[] {
    const added = Array.from({ length: count }, (_, i) => {
      const reader = new Reader(this.cluster, channel, users ? `u${this.readers.length}` : '', i < stubborn);
      reader.connect(this.cluster.nodes[0]!);
      this.readers.push(reader);
      if (i % 10 === 9) this.#step(10, this.readers.slice(-50));
      return reader;
    });
    for (let i = 0; i < 5; i++) this.#step(10, this.readers);
    return added;
  }

  /** Publishes to `hall` four times a second. */
  play(seconds: number): void {
    for (let i = 0; i < 4 * seconds; i++) {
      this.cluster.publish(this.serving.at(-1)!, 'hall', this.#published++);
      this.#step(250, this.readers);
    }
  }

  get serving(): TestNode[] {
    return this.cluster.nodes.filter(({ alive, core }) => alive && core.state === 'serving');
  }

  get counts(): number[] {
    return this.serving.map(({ core }) => core.sessions.admitted.size);
  }

  assertShares(t: ExecutionContext, shares: readonly number[]): void {
    const isClose = this.counts.every((count, i) => Math.abs(count - shares[i]!) <= shares[i]! / 10);
    t.true(isClose && this.counts.length === shares.length, `${this.counts} is not within 10 % of ${shares}`);
  }

  assertNothingLostOrRepeated(t: ExecutionContext): void {
    this.cluster.run(500);
    const all = String(Array.from({ length: this.#published }, (_, i) => i));
    t.is(this.readers.filter((reader) => String(reader.data) !== all).length, 0);
  }

  #step(ms: number, readers: readonly Reader[]): void {
    this.cluster.run(ms);
    for (const reader of readers) reader.follow((arrive) => this.#travelling.push(arrive));
    for (const arrive of this.#travelling.splice(0, this.arrivalsMax)) arrive();
  }
}

test('a crowd spreads over three nodes, and a fourth takes its quarter with no more moves than that', (t) => {
  const venue = new Venue(3);
  venue.admit(1_200, 'hall');
  venue.assertShares(t, [400, 400, 400]);
  t.true(venue.readers.every(({ redirects }) => redirects <= 2));
  venue.play(3);
  t.false(venue.readers.some(({ moves }) => moves > 0));

  venue.cluster.start({ seeds: [0] });
  venue.play(10);
  venue.assertShares(t, [300, 300, 300, 300]);
  t.true(venue.readers.reduce((sum, { moves }) => sum + moves, 0) <= 330);
  venue.assertNothingLostOrRepeated(t);
});

test('no more readers move if the new node is slow to accept them', (t) => {
  const venue = new Venue(3);
  venue.admit(1_200, 'hall');
  venue.play(3);
  venue.arrivalsMax = 20;
  venue.cluster.start({ seeds: [0] });
  venue.play(12);
  venue.assertShares(t, [300, 300, 300, 300]);
  const moves = venue.readers.reduce((sum, { moves }) => sum + moves, 0);
  t.true(moves <= 330, `${moves} moves`);
  venue.assertNothingLostOrRepeated(t);
});

test('readers of a small channel are served by its owner, also beside a crowd', (t) => {
  const venue = new Venue(3);
  venue.admit(600, 'hall');
  const few = ['a', 'b', 'c', 'd'].flatMap((channel) => venue.admit(30, channel));
  venue.cluster.start({ seeds: [0] });
  venue.play(8);
  t.true(few.every(({ node, channel }) => node.core.homeOf(channel).self));
});

test('nodes get shares of a crowd by their weights', (t) => {
  const venue = new Venue(2);
  venue.admit(800, 'hall');
  venue.cluster.start({ seeds: [0], weight: 2 });
  venue.play(8);
  venue.assertShares(t, [200, 200, 400]);
});

test('if some readers ignore a move, others are moved instead', (t) => {
  const venue = new Venue(1);
  venue.admit(400, 'hall', { stubborn: 100 });
  venue.cluster.start({ seeds: [0] });
  venue.play(20);
  venue.assertShares(t, [200, 200]);
});

test('a node that leaves divides its part of a crowd among all others', (t) => {
  const venue = new Venue(4);
  venue.admit(1_200, 'hall');
  const leaver = venue.cluster.nodes.find(({ core }) => core.homeOf('hall').self)!;
  leaver.core.drain(venue.cluster.now);
  venue.play(5);
  t.is(leaver.core.state, 'left');
  venue.assertShares(t, [400, 400, 400]);
  venue.assertNothingLostOrRepeated(t);
});

for (const [who, users] of [
  ['anonymous reader', false],
  ['user', true],
] as const) {
  test(`each ${who} is accepted until all nodes are full, and the next is refused with the limit in the reason`, (t) => {
    const venue = new Venue(3, { clientsMax: 50 });
    const readers = Array.from({ length: 150 }, () => venue.admit(1, 'hall', { users })).flat();
    t.deepEqual(venue.counts, [50, 50, 50]);
    t.false(readers.some(({ sink }) => sink.closed !== undefined));
    const [late] = venue.admit(1, 'hall', { users });
    t.is(late!.sink.closed?.code, CLOSE.tooMany);
    t.regex(late!.sink.closed!.reason, /50 clients/);
  });
}

test('a crowd that is too large for its nodes makes the cluster ask for another node', (t) => {
  const targets = { ...SCALING_DEFAULTS.targets, clients: 200 };
  const venue = new Venue(3, { clientsMax: 250, scaling: { riseMs: 4_000, fallMs: 60_000, targets } });
  venue.admit(720, 'hall');
  venue.cluster.run(10_000);
  t.is(venue.cluster.nodes[0]!.core.cluster().wanted.nodes, 4);
});
