/** A copy that has evicted entries is reported, and gets them back from a complete copy once it has room. */
import test from 'ava';
import type { ChannelsOptions } from '../../../../lib/core/log/options.js';
import { MemoryJournal } from '../../../sim/memory-journal.js';
import { SeededRandom } from '../../../sim/world-random.js';
import type { TestNode } from '../../cluster.js';
import { PatternCluster, shown } from '../../features/patterns/cluster.js';

const [SMALL, LARGE] = [200_000, 4_000_000];
const DRAIN_TIMEOUT_MS = 60_000;
const PADDING = ' '.repeat(4_000);
const CHANNELS = Array.from({ length: 12 }, (_, i) => `room:${i}`);
const OPTIONS: Partial<ChannelsOptions> = {
  history: { messages: 1_000, bytes: LARGE, ageMs: 3_600_000 },
  emptyChannelTtlMs: 3_600_000,
};

/** Knows what each channel should contain. */
class RefillCluster extends PatternCluster {
  readonly expected = new Map<string, string[]>(CHANNELS.map((channel) => [channel, []]));
  readonly #random: SeededRandom;
  #lastId = 0;

  constructor([first, ...others]: readonly number[], seed = 1) {
    super(1, { ...OPTIONS, historyBytesPerNode: first! }, { hasDisks: true });
    this.#random = new SeededRandom(seed);
    for (const memory of others) this.join(memory);
  }

  /** Starts a new node, or a stopped one from its disk. */
  launch(memory: number, stopped?: TestNode): TestNode {
    const channels = { ...this.channels, historyBytesPerNode: memory };
    const options = {
      seeds: this.live.map(({ index }) => index),
      channels,
      slots: 16,
      drainTimeoutMs: DRAIN_TIMEOUT_MS,
    };
    const records = stopped && new MemoryJournal(this.filesOf(stopped)).records();
    return this.start({ ...options, ...(records && { records }) }, stopped?.index);
  }

  join(memory: number, stopped?: TestNode): TestNode {
    const node = this.launch(memory, stopped);
    this.runUntil(() => node.core.state === 'serving' && this.agreed(this.live.length), 20_000);
    return node;
  }

  drain(node: TestNode, withinMs = 10_000): TestNode {
    node.core.drain(this.now);
    this.runUntil(() => node.core.state === 'left', withinMs);
    this.kill(node);
    return node;
  }

  fill(count = 160): void {
    for (let i = 0; i < count; i++) this.write();
    this.run(2_000);
  }

  /** Publishes a message, which may have a key, or deletes one, or clears a channel. */
  write(): void {
    const random = this.#random;
    const [channel, explicitId] = [random.pick(CHANNELS), `m${++this.#lastId}`];
    const ids = this.expected.get(channel)!;
    let result: { readonly ok: boolean };
    if (ids.length > 0 && random.chance(0.1)) {
      const deleted = random.chance(0.1) ? null : random.pick(ids);
      result = this.send(deleted, { channel, explicitId, kind: 'deletion' });
      this.expected.set(channel, deleted === null ? [] : ids.filter((id) => id !== deleted));
    } else {
      result = this.send(explicitId + PADDING, { channel, explicitId, ...(random.chance(0.1) && { key: 'k' }) });
      ids.push(explicitId);
    }
    if (!result.ok) throw new Error(`${explicitId} was refused: ${JSON.stringify(result)}`);
  }

  /** The messages that the node stores with their data, by channel. */
  heldBy({ core }: TestNode): Map<string, string[]> {
    const { store } = core.channels;
    const idsIn = (name: string): string[] => {
      const channel = store.channel(name);
      return Array.from({ length: channel?.length ?? 0 }, (_, i) => {
        const { isErased, isDeletion, isDuplicate, explicitId } = store.entryAt(channel!, channel!.at(i)!);
        return isErased || isDeletion || isDuplicate ? [] : [explicitId];
      }).flat();
    };
    return new Map(CHANNELS.map((name) => [name, idsIn(name)]));
  }

  get alarms(): boolean[] {
    return this.live.map(({ core }) => core.channels.stats().incompleteSlots > 0);
  }
}

for (const seed of [1, 2]) {
  test(`a node that restarts with room gets back all but the deleted messages, under load (seed ${seed})`, (t) => {
    const cluster = new RefillCluster([LARGE, LARGE, SMALL], seed);
    const [a, b, small] = cluster.live as [TestNode, TestNode, TestNode];
    cluster.fill();
    t.deepEqual(cluster.alarms, [false, false, true]);
    if (seed % 2 === 0) cluster.kill(small);
    else cluster.drain(small);
    const corrected = cluster.launch(LARGE, small);
    for (let i = 0; i < 500 && corrected.core.state !== 'serving'; i++) cluster.write();
    cluster.run(3_000);
    t.deepEqual(cluster.alarms, [false, false, false]);
    t.deepEqual(cluster.heldBy(corrected), cluster.expected);
    for (const old of [a, b]) {
      cluster.join(LARGE);
      cluster.drain(old);
    }
    for (const node of cluster.live) t.deepEqual(cluster.heldBy(node), cluster.expected);
    cluster.kill(corrected);
    t.deepEqual(cluster.heldBy(cluster.launch(LARGE, corrected)), cluster.expected, 'also on its disk');
  });
}

test('a new node is complete once it serves, although an incomplete owner has filled it', (t) => {
  const cluster = new RefillCluster([LARGE, SMALL]);
  cluster.fill();
  t.deepEqual(cluster.heldBy(cluster.join(LARGE)), cluster.expected);
});

test('the nodes that take over the copies of a small node refill them while they serve', (t) => {
  const cluster = new RefillCluster([LARGE, LARGE, LARGE, SMALL]);
  cluster.fill();
  cluster.drain(cluster.live[3]!);
  cluster.run(15_000);
  for (const node of cluster.live) t.deepEqual(cluster.heldBy(node), cluster.expected);
});

test('a drain waits while it has the last complete copy, until a node with room joins', (t) => {
  const cluster = new RefillCluster([SMALL, LARGE]);
  const large = cluster.live[1]!;
  cluster.fill();
  large.core.drain(cluster.now);
  cluster.run(20_000);
  t.is(large.core.state, 'draining');
  t.regex(large.warnings.join(), /remaining nodes have evicted/);
  const successor = cluster.launch(LARGE);
  cluster.drain(large, 20_000);
  t.deepEqual(cluster.heldBy(successor), cluster.expected);
});

test('nodes that all evict refill nothing, raise no alarm, and drain without waiting', (t) => {
  const cluster = new RefillCluster([SMALL, 1.1 * SMALL, 1.2 * SMALL]);
  cluster.fill();
  const added = (): number[] => cluster.live.map(({ core }) => core.channels.store.addedBytes);
  const before = added();
  cluster.run(30_000);
  t.deepEqual([added(), cluster.alarms], [before, [false, false, false]]);
  cluster.drain(cluster.live[2]!);
  const roomy = cluster.join(LARGE);
  t.deepEqual(cluster.alarms, [false, false, false]);
  cluster.drain(roomy);
});

test('a node with room for only some slots stops there, and readers get gaps for the rest', (t) => {
  const cluster = new RefillCluster([LARGE, SMALL]);
  const { position } = cluster.read('room:*', 'now');
  for (let i = 0; i < 200; i++) cluster.send(PADDING, { channel: `room:${i}` });
  cluster.run(2_000);
  const node = cluster.join(2.5 * SMALL, cluster.drain(cluster.live[1]!));
  const { store } = node.core.channels;
  const { addedBytes } = store;
  cluster.run(30_000);
  t.deepEqual([store.addedBytes, node.core.channels.stats().evictedEarly], [addedBytes, 0]);
  t.true(store.bytes > 2 * SMALL);
  t.deepEqual(cluster.alarms, [false, true]);
  t.true(shown(cluster.readAll('room:*', position).items).includes('gap in '));
  for (let i = 0; i < 200; i++) {
    const { gap, entries } = cluster.page(node, 'start', `room:${i}`);
    t.is(gap, entries.length === 0, `room:${i}`);
  }
});

test('a refill continues from another node if its source dies', (t) => {
  const cluster = new RefillCluster([LARGE, LARGE, SMALL]);
  cluster.fill();
  const node = cluster.launch(LARGE, cluster.drain(cluster.live[2]!));
  cluster.runUntil(() => node.core.channels.refill.progressAt > 0, 5_000);
  cluster.kill(cluster.live[0]!);
  cluster.runUntil(() => node.core.state === 'serving', 30_000);
  t.deepEqual(cluster.heldBy(node), cluster.expected);
});

test('a reader of a pattern gets no refilled message twice', (t) => {
  const cluster = new RefillCluster([LARGE, LARGE, SMALL]);
  cluster.fill();
  const { position } = cluster.read('room:*', 'now');
  cluster.kill(cluster.nodes[2]!);
  cluster.join(LARGE, cluster.nodes[2]);
  t.deepEqual(shown(cluster.readAll('room:*', position).items), []);
});

for (const seed of [1, 2, 3]) {
  test(`what a small node evicts stays on the larger ones, also through restarts (seed ${seed})`, (t) => {
    const cluster = new RefillCluster([LARGE, LARGE, SMALL], seed);
    const [a, b, small] = cluster.live as [TestNode, TestNode, TestNode];
    // the small node forgets these channels altogether
    const singles = Array.from({ length: 60 }, (_, i) => `single:${i}`);
    for (const channel of singles) cluster.send(PADDING, { channel });
    const check = (node: TestNode): void => {
      t.deepEqual(cluster.heldBy(node), cluster.expected);
      t.deepEqual(
        singles.filter((name) => node.core.channels.store.channel(name)?.length !== 1),
        [],
      );
    };
    cluster.fill();
    t.true(singles.every((name) => !small.core.channels.store.channel(name)?.length));
    cluster.kill(b);
    cluster.run(15_000);
    const restarted = cluster.join(LARGE, b);
    cluster.kill(small);
    cluster.join(SMALL, small);
    cluster.fill(40);
    cluster.run(60_000);
    for (const node of [a, restarted]) check(node);
  });
}

test('large nodes refuse new keys while a small one has no room for their copies', (t) => {
  const cluster = new RefillCluster([LARGE, LARGE, SMALL]);
  const [large, , small] = cluster.live as [TestNode, TestNode, TestNode];
  const names = Array.from({ length: 50 }, (_, i) => `state:${i}`);
  const channel = names.find((name) => large.core.locate(name).owner.id === large.core.id)!;
  const set = (key: number, value: string | null) => {
    cluster.run(100);
    return cluster.send(value, { channel, key: `k${key}` });
  };
  let count = 0;
  while (count < 400 && set(count, PADDING).ok) count++;
  t.like(set(count, PADDING), { code: 'keys-full' });
  t.true(small.core.channels.store.keys.bytes < SMALL);
  for (let key = 0; key < count / 2; key++) t.true(set(key, null).ok);
  cluster.run(5_000);
  t.true(set(count, PADDING).ok);
});
