/** Wrong clocks do not stop the jobs of a group with a delay. */
import test from 'ava';
import type { NodeId } from '../../../../lib/wire/ids.js';
import type { TestNode } from '../../cluster.js';
import { matching, PatternCluster, shown } from '../patterns/cluster.js';

const HOUR = 3_600_000;
const DELAY_MS = 10_000;

class DelayedCluster extends PatternCluster {
  constructor(count: number) {
    super(count, {}, { hasDisks: true });
    const settings = { choice: matching('job:*'), leaseMs: 0, delayMs: DELAY_MS };
    this.call((core, answer, now) => core.putGroup('work', settings, answer, now));
  }

  /** Restarts the nodes together, with wall clocks that are this far ahead. */
  boot(nodes: readonly TestNode[], aheadMs: number): void {
    this.run(500);
    for (const node of nodes) this.kill(node);
    for (const node of nodes) {
      this.nodeSkewMs[node.index] = aheadMs;
      this.restart(node);
    }
    this.runUntil(() => this.agreed(this.nodes.length), 60_000);
  }

  /** Publishes a job each second to one channel, and returns how many whole seconds each has waited. */
  measureWaits(count = 15): number[] {
    const waits: number[] = [];
    for (let second = 0; second < count + DELAY_MS / 1_000 + 2; second++) {
      const endsAt = this.now + 1_000;
      if (second < count) this.send(this.now, { channel: 'job:a' });
      this.run(500);
      const batch = this.next();
      for (const sentAt of shown(batch.items)) waits.push(Math.floor((this.now - Number(sentAt)) / 1_000));
      if (batch.items.length > 0) this.ack(batch);
      this.run(endsAt - this.now);
    }
    return waits;
  }

  /** The jobs that come before none has come for a whole delay. */
  workOff(): unknown[] {
    const batch = this.next(100, DELAY_MS + 1_000);
    if (batch.items.length === 0) return [];
    this.ack(batch);
    return [...shown(batch.items), ...this.workOff()];
  }
}

const ON_TIME = Array.from({ length: 15 }, () => DELAY_MS / 1_000);

test('one of two nodes boots with a slow clock, and the time of the cluster stays right through a deploy', (t) => {
  const cluster = new DelayedCluster(2);
  cluster.send('before', { channel: 'job:a' });
  cluster.boot([cluster.nodes[0]!], -HOUR);
  t.deepEqual(cluster.workOff(), ['before']);
  t.deepEqual(cluster.measureWaits(), ON_TIME);
  for (const index of [0, 1]) cluster.boot([cluster.nodes[index]!], 0);
  t.deepEqual(cluster.measureWaits(), ON_TIME);
  for (const { core } of cluster.live) t.true(Math.abs(core.clock.at(cluster.now) - cluster.wallNow) < 1_000);
});

for (const count of [1, 2])
  test(`jobs keep their delay after ${count} of ${count} nodes have booted with slow clocks`, (t) => {
    const cluster = new DelayedCluster(count);
    cluster.send('before', { channel: 'job:a' });
    cluster.boot(cluster.live, -HOUR);
    t.deepEqual(cluster.workOff(), ['before']);
    t.deepEqual(cluster.measureWaits(), ON_TIME);
  });

test('jobs keep their delay after a node has run with a fast clock', (t) => {
  const cluster = new DelayedCluster(1);
  cluster.boot(cluster.live, HOUR);
  cluster.send('ahead', { channel: 'job:a' });
  cluster.boot(cluster.live, 0);
  t.like(cluster.status(), { lag: 0 });
  cluster.run(DELAY_MS + 1_000);
  t.like(cluster.status(), { lag: 1, ready: 1 });
  t.deepEqual(cluster.workOff(), ['ahead']);
  t.deepEqual(cluster.measureWaits(), ON_TIME);
});

test('jobs keep their delay while the clock catches up with their stamps', (t) => {
  const cluster = new DelayedCluster(1);
  cluster.send('before', { channel: 'job:a' });
  cluster.boot(cluster.live, -30_000);
  t.deepEqual(cluster.workOff(), ['before']);
  t.deepEqual(cluster.measureWaits(8), ON_TIME.slice(0, 8));
});

test('jobs do not wait for a clock that goes back twice while their owner runs', (t) => {
  const cluster = new DelayedCluster(1);
  cluster.send('waiting', { channel: 'job:a' });
  const { clock } = cluster.live[0]!.core;
  for (let step = 0; step < 2; step++) {
    const now = Math.round(cluster.now);
    const echo = { sentAt: now, heldMs: 0, beganAt: 0 };
    clock.onMessage('slow' as NodeId, { type: 'time', sentAt: now, time: clock.at(now) - HOUR, echo }, now);
    cluster.run(3_000);
  }
  t.deepEqual(cluster.workOff(), ['waiting']);
});
