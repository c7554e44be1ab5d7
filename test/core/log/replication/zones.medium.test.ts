/** While another zone can be reached, a message is in two zones before it is acknowledged. The simulator has the slow and silent zones. */

import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import type { ChannelsOptions } from '../../../../lib/core/log/options.js';
import { TestCluster, type TestNode } from '../../cluster.js';

const CHANNELS = Array.from({ length: 24 }, (_, i) => `room:${i}`);

class ZonedCluster extends TestCluster {
  readonly #zones: readonly string[];

  constructor(zones: readonly string[], channels: Partial<ChannelsOptions> = {}) {
    super();
    this.#zones = zones;
    for (const [i, zone] of zones.entries()) this.start({ zone, channels, seeds: i === 0 ? [] : [0] });
    this.runUntil(() => this.agreed(zones.length), 20_000);
    this.run(1_000);
  }

  get running(): TestNode[] {
    return this.nodes.filter(({ alive }) => alive);
  }

  /** The owner first. */
  holdersOf(channel: string): TestNode[] {
    const { table } = this.running[0]!.core.placement;
    return table.holdersOf(table.slotOf(channel)).map((id) => this.nodes.find(({ core }) => core.id === id)!);
  }

  /** The zone of each running node that has this many messages of the channel. */
  zonesWith(channel: string, messages: number): string[] {
    const holders = this.running.filter(({ core }) => core.channels.store.channel(channel)?.length === messages);
    return holders.map(({ index }) => this.#zones[index]!);
  }

  /** Runs until the publish is acknowledged, and no longer. */
  acknowledge(node: TestNode, channel: string, id?: string, withinMs = 10): void {
    const publish = this.publish(node, channel, 'hello', id);
    this.runUntil(() => publish.result?.ok === true, withinMs);
  }

  lose(...nodes: TestNode[]): void {
    for (const node of nodes) this.kill(node);
    this.runUntil(() => this.agreed(this.running.length), 10_000);
    this.run(500);
  }
}

const LAYOUTS: readonly { zones: string[]; copies: number; acks: number; failed?: number }[] = [
  { zones: ['a', 'a', 'b', 'b'], copies: 3, acks: 2 },
  { zones: ['a', 'a', 'a', 'b'], copies: 3, acks: 2 },
  { zones: ['', '', 'a'], copies: 3, acks: 2 },
  { zones: ['a', 'a', 'a', 'b', 'b'], copies: 5, acks: 3 },
  { zones: ['a', 'a', 'b', 'b'], copies: 2, acks: 2, failed: 3 },
  { zones: ['a', 'a', 'a', 'b', 'b'], copies: 4, acks: 3, failed: 3 },
];

for (const { zones, copies, acks, failed } of LAYOUTS) {
  const name = `${JSON.stringify(zones)}, ${acks} of ${copies} copies${failed === undefined ? '' : ', one node down'}`;
  test(`a publish at any node is in two zones when it is acknowledged, and waits for no timer: ${name}`, (t) => {
    const cluster = new ZonedCluster(zones, { copies, acks });
    if (failed !== undefined) cluster.lose(cluster.nodes[failed]!);
    for (const channel of CHANNELS) {
      for (const [i, node] of cluster.running.entries()) {
        cluster.acknowledge(node, channel);
        const holders = cluster.zonesWith(channel, i + 1);
        t.true(holders.length >= acks && new Set(holders).size === 2, `${channel} at node ${i} is in ${holders}`);
      }
    }
  });
}

test('a retry is not answered while the only copy in another zone is gone and the next one is still missing', (t) => {
  const cluster = new ZonedCluster(['a', 'a', 'b', 'b']);
  const [owner, far] = cluster.holdersOf('room') as [TestNode, TestNode];
  cluster.acknowledge(owner, 'room', 'once');
  cluster.run(500);
  cluster.kill(far);
  cluster.runUntil(() => !owner.core.channels.copies.peer(far.core.id).seemsAlive, 5_000);
  t.is(new Set(cluster.zonesWith('room', 1)).size, 1);
  cluster.acknowledge(owner, 'room', 'once', 500);
  t.is(new Set(cluster.zonesWith('room', 1)).size, 2);
});

test("a new owner delivers an entry of its own zone's former owner only once another zone has it", (t) => {
  const cluster = new ZonedCluster(['a', 'a', 'a', 'b', 'b']);
  const channel = CHANNELS.find((name) => cluster.holdersOf(name)[0]!.index < 3)!;
  const [owner, far] = cluster.holdersOf(channel) as [TestNode, TestNode];
  cluster.lose(far);
  const heir = cluster.holdersOf(channel)[1]!;
  const lastOfZone = cluster.running.find(({ index }) => index >= 3)!;
  cluster.cut(owner, lastOfZone);
  cluster.cut(heir, lastOfZone);
  cluster.publish(owner, channel, 'hello');
  cluster.run(50);
  cluster.kill(owner);
  cluster.runUntil(() => heir.core.channels.serves(heir.core.placement.slotOf(channel)), 1_500);
  cluster.run(10);
  const part = heir.core.channels.store.channel(channel)!.parts[0]!;
  t.is(part.deliveredUpTo, 0);
  cluster.heal();
  cluster.runUntil(() => part.deliveredUpTo === 1, 5_000);
  t.true(cluster.zonesWith(channel, 1).includes('b'));
});

for (const copies of [2, 3]) {
  test(`after a zone is lost, the other has all that was acknowledged, without a gap: ${copies} copies`, (t) => {
    const cluster = new ZonedCluster(['a', 'a', 'b', 'b'], { copies });
    const [a1, a2, b1] = cluster.nodes as [TestNode, TestNode, TestNode];
    const publishes = CHANNELS.map((channel) => cluster.publish(a1, channel, 'hello'));
    cluster.runUntil(() => publishes.every(({ result }) => result?.ok), 10);
    cluster.lose(a1, a2);
    for (const channel of CHANNELS) {
      let answer: unknown;
      b1.core.history(channel, 'start', 10, (result) => (answer = result), cluster.now);
      cluster.runUntil(() => answer !== undefined, 10);
      t.like(answer, { ok: true, value: { gap: false, entries: [{ data: '"hello"' }] } });
      cluster.acknowledge(b1, channel);
    }
    cluster.run(TIMEOUTS.lastingMs + 5_000);
    t.is(b1.warnings.filter((text) => text.includes('reaches no other zone')).length, 1);
  });
}

test('with acks 1, a publish waits for no other zone', (t) => {
  const cluster = new ZonedCluster(['a', 'b'], { acks: 1 });
  const [owner] = cluster.holdersOf('room') as [TestNode];
  cluster.acknowledge(owner, 'room');
  t.is(cluster.zonesWith('room', 1).length, 1);
});

test('a leaving node counts its entries as handed over only when they are in two zones without it', (t) => {
  const cluster = new ZonedCluster(['a', 'a', 'b', 'b']);
  const [owner, leaving] = cluster.holdersOf('room') as [TestNode, TestNode];
  const successor = cluster.nodes.find((node) => !cluster.holdersOf('room').includes(node))!;
  cluster.acknowledge(owner, 'room');
  cluster.run(2_000);
  for (const node of [owner, leaving]) cluster.cut(node, successor);
  leaving.core.drain(cluster.now);
  cluster.run(1_000);
  t.like(leaving.drainProgress, { entriesLeft: 1 });
  cluster.heal();
  cluster.runUntil(() => leaving.core.state === 'left', 10_000);
  cluster.kill(leaving);
  t.is(new Set(cluster.zonesWith('room', 1)).size, 2);
});
