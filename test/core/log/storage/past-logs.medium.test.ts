/** After quiet days and deploys, exactly those readers get a gap that have missed a message. */
import test from 'ava';
import { formatPosition, parsePosition } from '../../../../lib/wire/position/position.js';
import { KeyedCluster } from '../keyed-cluster.js';

const DAY_MS = 20_000;
const OPTIONS = { emptyChannelTtlMs: DAY_MS, idTtlMs: 1_000, publisherTtlMs: 1_000, syncIntervalMs: 1_000 };

class DeployedCluster extends KeyedCluster {
  deploy(): void {
    for (const old of this.live) {
      this.add();
      old.core.drain(this.now);
      this.runUntil(() => old.core.state === 'left', 20_000);
      this.kill(old);
    }
    this.run(1_000);
  }

  /** Publishes to `room`, and then to another channel of its slot. Returns the position of a reader that has all of `room`. */
  write(): string {
    const { position } = this.send('text') as { position: string };
    this.writeToNeighbour();
    return position;
  }

  get neighbour(): string {
    const { placement } = this.live[0]!.core;
    const names = Array.from({ length: 200 }, (_, i) => `other${i}`);
    return names.find((name) => placement.slotOf(name) === placement.slotOf('room'))!;
  }

  writeToNeighbour(): void {
    this.send('text', { channel: this.neighbour });
  }

  hasGap(after: string): boolean {
    return Boolean(this.page(this.live[0]!, after).gap);
  }
}

/** `room` has had messages in two logs, which are forgotten. */
function afterLongWeekend(nodes: number, hasDisks = false) {
  const cluster = new DeployedCluster(nodes, OPTIONS, { hasDisks });
  const behind = [cluster.write(), cluster.write()];
  cluster.deploy();
  behind.push(cluster.write());
  const current = cluster.write();
  cluster.deploy();
  cluster.writeToNeighbour();
  cluster.run(4 * DAY_MS);
  return { cluster, behind, current };
}

const CHANGES: Record<string, (cluster: DeployedCluster) => void> = {
  'a reconnect': () => undefined,
  'a deploy': (cluster) => cluster.deploy(),
  'a deploy and a new message': (cluster) => {
    cluster.deploy();
    cluster.write();
  },
  'a restore': (cluster) => {
    const backup = cluster.backupOf(cluster.live[0]!);
    for (const node of cluster.live) cluster.kill(node);
    cluster.add(backup);
  },
};
for (const [what, change] of Object.entries(CHANGES)) {
  test(`after a long weekend and ${what}, only readers that have missed a message get a gap`, (t) => {
    for (const nodes of [1, 3]) {
      const { cluster, behind, current } = afterLongWeekend(nodes);
      t.is(cluster.ownerOf('room').core.channels.store.channel('room')!.parts.length, 0);
      change(cluster);
      t.false(cluster.hasGap(current));
      for (const position of behind) t.true(cluster.hasGap(position));
    }
  });
}

test('a reader gets no gap for the logs that were forgotten before it subscribed', (t) => {
  const { cluster } = afterLongWeekend(1);
  const position = cluster.write();
  cluster.deploy();
  cluster.writeToNeighbour();
  cluster.run(2 * DAY_MS);
  t.false(cluster.hasGap(position));
});

test('a restart does not bring back forgotten logs, which later readers have never seen', (t) => {
  const cluster = new DeployedCluster(1, OPTIONS, { hasDisks: true });
  const restart = (): void => {
    cluster.kill(cluster.nodes[0]!);
    cluster.restart(cluster.nodes[0]!);
    cluster.run(3_000);
  };
  cluster.write();
  restart();
  cluster.write();
  // the journal is rewritten at most every ten minutes
  cluster.run(11 * 60_000);
  const position = cluster.write();
  restart();
  t.false(cluster.hasGap(position));
});

test('a copy that reads forgotten logs from its journal causes no gap at the owner', (t) => {
  const { cluster, current } = afterLongWeekend(3, true);
  const copy = cluster.live.find((node) => node !== cluster.ownerOf('room'))!;
  cluster.kill(copy);
  cluster.restart(copy);
  cluster.rejoin();
  t.false(cluster.hasGap(current));
});

test('messages still expire on a single node that has replaced another', (t) => {
  const cluster = new DeployedCluster(1, OPTIONS);
  cluster.deploy();
  // until the first node is no longer a member
  cluster.run(20 * 60_000);
  cluster.write();
  cluster.run(DAY_MS / 2);
  t.is(cluster.live[0]!.core.channels.store.sizes.entries, 0);
});

test('a reader from `start` gets no gap for what came before a quiet day', (t) => {
  const cluster = new DeployedCluster(1, OPTIONS);
  cluster.write();
  cluster.run(DAY_MS / 2);
  t.true(cluster.hasGap('start'));
  cluster.run(DAY_MS);
  t.false(cluster.hasGap('start'));
  cluster.write();
  t.false(cluster.hasGap('start'));
});

test('a quiet channel is forgotten after a week, even if the nodes are younger', (t) => {
  const { cluster } = afterLongWeekend(1);
  cluster.deploy();
  cluster.run(4 * DAY_MS);
  t.is(cluster.live[0]!.core.channels.store.sizes.channels, 0);
});

test('channels that have been quiet for a day take at most an eighth of the memory', (t) => {
  const cluster = new DeployedCluster(1, { ...OPTIONS, historyBytesPerNode: 400_000 });
  for (let i = 0; i < 500; i++) cluster.send(i, { channel: `room${i}` });
  cluster.run(2 * DAY_MS);
  const { bytes, channels } = cluster.live[0]!.core.channels.store.sizes;
  t.true(bytes <= 50_000 && channels > 300);
});

test('a node that has missed entries which the others have forgotten no longer vouches for its readers', (t) => {
  const cluster = new DeployedCluster(3, { ...OPTIONS, removedKeyTtlMs: 1_000 });
  const { position } = cluster.set('key', 1) as { position: string };
  cluster.deploy();
  cluster.writeToNeighbour();
  cluster.run(2 * DAY_MS);
  const owner = cluster.ownerOf('room');
  const other = cluster.live.find((node) => node !== owner)!;
  cluster.isolate(owner);
  cluster.run(10_000);
  cluster.set('key', null, {}, other);
  cluster.run(9 * DAY_MS);
  t.is(other.core.channels.store.channel('room'), undefined);
  cluster.rejoin();
  t.true(cluster.hasGap(position));
  cluster.deploy();
  t.true(cluster.hasGap(position));
});

for (const removalLog of ['held', 'forgotten']) {
  test(`a reader of a forgotten log that a peer names again gets a gap for a removal in a ${removalLog} log`, (t) => {
    const cluster = new DeployedCluster(1, { ...OPTIONS, removedKeyTtlMs: 1_000 });
    const { position } = cluster.set('key', 1) as { position: string };
    cluster.deploy();
    cluster.set('key', null);
    if (removalLog === 'forgotten') {
      cluster.deploy();
      cluster.set('key', 1, { channel: cluster.neighbour });
    }
    cluster.run(9 * DAY_MS);
    const { placement, channels } = cluster.ownerOf('room').core;
    t.is(channels.store.channel('room'), undefined);
    const [log] = parsePosition(position).keys();
    channels.store.addLog(log!, channels.store.slot(placement.slotOf('room')), /* writer */ null, cluster.now);
    const page = cluster.page(cluster.live[0]!, position);
    t.truthy(page.gap);
    t.false(cluster.hasGap(formatPosition(page.position)));
  });
}

test('a reader of an evicted channel gets a gap for a later log, even if the owner never held an entry of its log', (t) => {
  const cluster = new DeployedCluster(1, { history: { messages: 1, bytes: 1_000_000, ageMs: 1_000 } });
  const { position } = cluster.send('read') as { position: string };
  cluster.run(5_000);
  cluster.deploy();
  cluster.send('missed');
  cluster.run(5_000);
  const { store } = cluster.ownerOf('room').core.channels;
  store.evictChannel(store.channel('room')!);
  t.true(cluster.hasGap(position));
});
