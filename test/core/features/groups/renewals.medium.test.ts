/** Leases that are renewed or settled in parts, calls that are repeated, and calls that cannot be served. */
import test from 'ava';
import type { WorkBatch, WorkerTerms } from '../../../../lib/core/features/groups/fetch.js';
import type { TestNode } from '../../cluster.js';
import { matching, PatternCluster, shown } from '../patterns/cluster.js';

const LEASE_MS = 8_000;

class WorkCluster extends PatternCluster {
  /** Each message is `<channel><number>`. */
  constructor(...messages: string[]) {
    super(3);
    this.putGroup('order:*');
    for (const text of messages) this.send(text, { channel: `order:${text[0]}`, explicitId: text });
  }

  get owner(): TestNode {
    return this.ownerOf('order:a');
  }

  get others(): TestNode[] {
    return this.live.filter((node) => node !== this.owner);
  }

  take(terms: WorkerTerms = {}, node?: TestNode): WorkBatch {
    return this.call(
      (core, answer, now) => core.nextBatch('work', 100, 0, answer, now, { leaseMs: LEASE_MS, ...terms }),
      node,
    );
  }

  renew({ receipt }: WorkBatch, done?: number[]): number {
    return this.call((core, answer, now) => core.renewLease('work', { receipt, done }, answer, now));
  }
}

test('a lease lasts while it is renewed, and ends soon after, although other workers keep starting', (t) => {
  const cluster = new WorkCluster('a1');
  const batch = cluster.take();
  for (let i = 0; i < 20; i++) t.deepEqual([cluster.renew(batch), cluster.next(100, 5_000).items], [LEASE_MS, []]);
  cluster.putGroup('order:*');
  t.deepEqual(cluster.next(100, 4_000).attempts, [2]);
  t.throws(() => cluster.renew(batch), { code: 'lease-lost' });
});

for (const renewals of [0, 1, 2, 3, 7]) {
  test(`after ${renewals} renewals a new owner gives the worker one whole lease, and no more`, (t) => {
    const cluster = new WorkCluster('a1');
    const batch = cluster.take();
    for (let i = 0; i < renewals; i++) {
      cluster.run(6_000);
      cluster.renew(batch);
    }
    cluster.kill(cluster.owner);
    cluster.runUntil(() => cluster.agreed(2), 10_000);
    t.deepEqual(cluster.next(100, LEASE_MS - 1_000).items, []);
    t.deepEqual(shown(cluster.next(100, 2_000).items), ['a1']);
  });
}

test('a channel is free once its messages are done, and the indexes of the rest hold at a new owner', (t) => {
  const cluster = new WorkCluster('a1', 'b1', 'c1', 'd1');
  const batch = cluster.take();
  for (const _ of ['first', 'repeated']) cluster.renew(batch, [0]);
  for (const text of ['a2', 'b2']) cluster.send(text, { channel: `order:${text[0]}` });
  t.deepEqual(shown(cluster.next(100, 1_000).items), ['a2']);
  cluster.kill(cluster.owner);
  cluster.ack(batch, { done: [0, 1, 3] });
  t.deepEqual(shown(cluster.next().items), ['c1', 'b2']);
});

test('a message that is done stays leased while an earlier one of its channel does', (t) => {
  const cluster = new WorkCluster('a1', 'a2');
  const batch = cluster.take();
  cluster.renew(batch, [1]);
  cluster.ack(batch, { failed: [0] });
  t.deepEqual(cluster.next(100, 5_000).attempts, [2, 1]);
});

test('the same id gives the same batch at any node and any owner, but without a message that was deleted', (t) => {
  const cluster = new WorkCluster('a1', 'b1');
  cluster.take({ id: 'x' });
  cluster.send('a1', { channel: 'order:a', kind: 'deletion' });
  cluster.run(1_500);
  const { items, receipt } = cluster.take({ id: 'x' }, cluster.live[1]);
  t.deepEqual(shown(items), ['b1']);
  cluster.kill(cluster.ownerOf('order:b'));
  t.like(cluster.take({ id: 'x' }), { receipt, attempts: [1] });
});

test('the same id gives a new batch if all messages were deleted, and the old batch keeps its lease', (t) => {
  const cluster = new WorkCluster('a1', 'b1');
  cluster.take({ id: 'x', concurrency: 1 });
  cluster.send('a1', { channel: 'order:a', kind: 'deletion' });
  cluster.send('a2', { channel: 'order:a' });
  cluster.run(1_500);
  const batch = cluster.take({ id: 'x' });
  t.deepEqual(shown(batch.items), ['b1']);
  cluster.ack(batch);
  t.deepEqual(shown(cluster.next(100, LEASE_MS).items), ['a2']);
});

test('an id that is used again gives a new receipt, so that a late acknowledgement cannot end the new batch', (t) => {
  const cluster = new WorkCluster('a1', 'b1');
  const first = cluster.take({ id: 'x', concurrency: 1 });
  cluster.ack(first);
  t.deepEqual(shown(cluster.take({ id: 'x' }).items), ['b1']);
  cluster.ack(first);
  t.like(cluster.status(), { lag: 1, leased: 1 });
});

test('a node that its worker has left does not give back the batch that the worker got elsewhere', (t) => {
  const cluster = new WorkCluster();
  const got: unknown[] = [];
  const [leave] = cluster.others.map(({ core }) => {
    cluster.run(200);
    return core.nextBatch('work', 1, 9_000, (batch) => got.push(batch.ok && shown(batch.value.items)), cluster.now, {
      id: 'x',
    });
  });
  cluster.run(200);
  leave!();
  cluster.send('a1', { channel: 'order:a' });
  cluster.run(100);
  t.deepEqual([cluster.next(100, 3_000).items, got], [[], [['a1']]]);
});

test('a worker that waits for a minute learns within 10 s that its node is cut off', (t) => {
  for (const isOwner of [true, false]) {
    const cluster = new WorkCluster();
    const node = isOwner ? cluster.owner : cluster.others[0]!;
    const retries: unknown[] = [];
    node.core.nextBatch(
      'work',
      1,
      60_000,
      (result) => retries.push(result.ok || (result.error.retry && 'retry')),
      cluster.now,
    );
    cluster.run(15_000);
    t.deepEqual(retries, []);
    cluster.isolate(node);
    cluster.run(10_000);
    t.deepEqual(retries, ['retry']);
  }
});

test('a group is the same with its channels in another order, and keeps `whenFull` until it is set again', (t) => {
  const cluster = new PatternCluster(3);
  const put = (names: string[], more = {}) =>
    cluster.call((core, answer, now) =>
      core.putGroup('work', { choice: { names, isLiteral: true }, leaseMs: 0, ...more }, answer, now),
    );
  put(['a', 'b'], { whenFull: 'refuse' });
  put(['b', 'a']);
  t.like(cluster.status(), { whenFull: 'refuse' });
  put(['b', 'a'], { whenFull: 'drop' });
  t.like(cluster.status(), { whenFull: 'drop' });
});

for (const poison of ['a1', 'b1', 'c1']) {
  test(`if ${poison} crashes each worker, the jobs that run beside it in other batches are still done`, (t) => {
    const messages = ['a1', 'b1', 'c1'];
    const cluster = new WorkCluster(...messages);
    const done: unknown[] = [];
    for (let round = 0; round < 8; round++) {
      const batches = messages.map(() => cluster.take({ concurrency: 1 })).filter(({ items }) => items.length > 0);
      const running = batches.flatMap(({ items }) => shown(items));
      if (running.includes(poison)) cluster.run(LEASE_MS + 1_000);
      else {
        for (const batch of batches) cluster.ack(batch);
        done.push(...running);
      }
    }
    t.deepEqual(
      done.sort(),
      messages.filter((text) => text !== poison),
    );
  });
}

for (const [delayMs, trouble] of [
  [100, 'dials fail while it waits'],
  [300, 'each read is stale by the time of its next retry'],
] as const) {
  test(`a relayed call gets its batch although ${trouble}`, (t) => {
    const cluster = new WorkCluster();
    const node = cluster.others[0]!;
    cluster.cut(cluster.owner, node);
    cluster.run(6_000);
    cluster.send('a1', { channel: 'order:a' });
    cluster.delayMs = delayMs;
    t.deepEqual(shown(cluster.take({ id: 'x' }, node).items), ['a1']);
  });
}

for (const delayMs of [100, 300]) {
  test(`a group that takes turns with a reader of its pattern hands out jobs, but no deleted one (links of ${delayMs} ms)`, (t) => {
    const cluster = new WorkCluster('a1', 'b1');
    const { owner } = cluster;
    cluster.ack(cluster.take(), { done: [] });
    cluster.send('a1', { channel: 'order:a', kind: 'deletion' });
    const positions = [cluster.read('order:*', 'now', owner).position];
    const batches: unknown[] = [];
    cluster.delayMs = delayMs;
    for (let step = 0; step < 300 && batches.length === 0; step++) {
      cluster.publish(owner, `order:${step % 8}`, 'later');
      // like a real reader, this one asks again only after the next round has begun
      for (const after of positions.splice(0)) {
        const query = { choice: matching('order:*'), after, limit: 1_000, waitMs: 25_000 };
        owner.core.readPattern(query, (page) => positions.push(page.ok ? page.value.position : after), cluster.now);
      }
      cluster.run(50);
      if (step === 60)
        owner.core.nextBatch('work', 1, 0, (batch) => batches.push(batch.ok && shown(batch.value.items)), cluster.now);
    }
    t.deepEqual(batches, [['b1']]);
  });
}
