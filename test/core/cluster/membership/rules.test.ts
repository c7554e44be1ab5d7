/** Tests the parts of the membership one by one. */
import test from 'ava';
import * as fc from 'fast-check';
import { LIMITS } from '../../../../lib/base/limits.js';
import { Gossip } from '../../../../lib/core/cluster/membership/gossip.js';
import { Neighbours } from '../../../../lib/core/cluster/membership/neighbours.js';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { suspicionTimeoutMs } from '../../../../lib/core/cluster/membership/suspicion.js';
import { TableSchedule } from '../../../../lib/core/cluster/membership/table-schedule.js';
import { type MemberEntry, MembershipView } from '../../../../lib/core/cluster/membership/view.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import type { MemberRecord, MembershipMessage, SignedState } from '../../../../lib/wire/peer/membership.js';
import { idOfNumber } from '../../../sim/membership/member-program.js';
import { claim, TestIdentity, TestMembership } from './harness.js';

function recordOf(n: number, generation = 1, incarnation = 0, state: SignedState = 'alive'): MemberRecord {
  return {
    id: idOfNumber(n),
    key: new Uint8Array(32),
    generation,
    incarnation,
    state,
    url: `http://h${n}`,
    weight: 1,
    zone: '',
    version: '1',
    signature: new Uint8Array(64),
  };
}

/** The first `bits` bits of a member's id hash are the number of its part. Returns a 32-bit number that begins with them. */
function prefixOf(part: number, bits: number): number {
  return (part << (32 - bits)) >>> 0;
}

function isInPart(idHash: number, bits: number, prefix: number): boolean {
  // with 0 bits there is only one part, and JavaScript cannot shift by 32
  return bits === 0 || (idHash ^ prefix) >>> (32 - bits) === 0;
}

function emptyView(): MembershipView {
  const ignore = () => undefined;
  return new MembershipView({ onTransition: ignore, onTableChange: ignore, onMetChange: ignore });
}

interface News {
  readonly n: number;
  readonly generation: number;
  readonly incarnation: number;
  /** The member is also declared failed at this version. */
  readonly failed: boolean;
}

/** Derives the state from generation and incarnation, because a member signs only one record for each pair. */
function apply(view: MembershipView, news: News): void {
  const states: SignedState[] = ['joining', 'alive', 'draining', 'left'];
  const state = states[(news.generation * 7 + news.incarnation) % 4] as SignedState;
  view.merge(recordOf(news.n, news.generation, news.incarnation, state), 0, 'test');
  const entry = view.get(idOfNumber(news.n));
  if (news.failed && entry && view.canBeSuspected(entry, news)) view.fail(entry, { ...news }, idOfNumber(9), 0, 'test');
}

const anyNews = fc.record({
  n: fc.integer({ min: 0, max: 4 }),
  generation: fc.integer({ min: 1, max: 3 }),
  incarnation: fc.integer({ min: 0, max: 3 }),
  failed: fc.boolean(),
});

test('the same records and failures give the same view and digest, in any order and however often they arrive', async (t) => {
  await fc.assert(
    fc.property(
      fc.array(anyNews, { maxLength: 20 }),
      fc.iterator(fc.nat(), { minLength: Infinity }),
      (items, chance) => {
        const one = emptyView();
        const other = emptyView();
        for (const item of items) apply(one, item);
        const shuffled = items
          .map((item) => [chance.next().value as number, item] as const)
          .sort((x, y) => x[0] - y[0])
          .map(([, item]) => item);
        // here all records come before the first failure, as in a `news` message
        for (const item of shuffled) apply(other, { ...item, failed: false });
        for (const item of shuffled) apply(other, item);
        for (const item of items) apply(other, item);
        for (const item of shuffled) apply(one, item);
        t.is(one.digest, other.digest);
        t.deepEqual(
          one.entries.map((e) => [e.id, e.state]),
          other.entries.map((e) => [e.id, e.state]),
        );
      },
    ),
    { seed: 1, numRuns: 3_000, verbose: true },
  );
});

test('views that differ in a generation, an incarnation, a failure or a member have different digests', (t) => {
  const digests = new Set<string>();
  for (const items of [
    [],
    [{ n: 0, generation: 1, incarnation: 1, failed: false }],
    [{ n: 0, generation: 1, incarnation: 2, failed: false }],
    [{ n: 0, generation: 2, incarnation: 1, failed: false }],
    [{ n: 0, generation: 1, incarnation: 1, failed: true }],
    [{ n: 1, generation: 1, incarnation: 1, failed: false }],
  ]) {
    const view = emptyView();
    for (const item of items) apply(view, item);
    digests.add(view.digest);
  }
  t.is(digests.size, 6);
});

const TIMEOUT = { minMs: 3_000, maxMs: 18_000, confirmations: 3 };
for (const [confirmed, ms] of [
  [0, 18_000],
  [1, 10_500],
  [2, 6_113],
  [3, 3_000],
  [4, 3_000],
] as const)
  test(`a suspicion with ${confirmed} confirmations lasts ${ms} ms`, (t) => {
    t.is(Math.round(suspicionTimeoutMs(confirmed, TIMEOUT)), ms);
  });

test('a part of a view has exactly the members whose id hash begins with its prefix', (t) => {
  const view = emptyView();
  for (let n = 0; n < 500; n++) view.merge(recordOf(n), 0, 'test');
  for (let n = 0; n < 500; n += 7) view.forget(view.get(idOfNumber(n))!, recordOf(n), 0);
  for (const bits of [0, 4, 8, 12]) {
    // of many parts, check only every second, third or fourth
    for (let part = 0; part < 1 << bits; part += 1 + (bits >> 2)) {
      const prefix = prefixOf(part, bits);
      const expected = view.entries.filter(({ idHash }) => isInPart(idHash, bits, prefix));
      const ids = view.hashTree.membersIn(bits, prefix).map(({ id }) => id);
      t.deepEqual(
        ids.sort(),
        expected.map(({ id }) => id),
        `${bits} bits, part ${part}`,
      );
    }
  }
});

test('the hash sums of all parts stay correct while members join, fail and are forgotten', (t) => {
  const view = emptyView();
  for (let n = 0; n < 500; n++) view.merge(recordOf(n), 0, 'test');
  for (let n = 0; n < 500; n += 3) view.fail(view.get(idOfNumber(n))!, recordOf(n), idOfNumber(1), 0, 'test');
  for (let n = 0; n < 500; n += 7) view.forget(view.get(idOfNumber(n))!, recordOf(n), 0);
  for (const bits of [0, 4, 8]) {
    for (let part = 0; part < 1 << bits; part++) {
      const prefix = prefixOf(part, bits);
      const sums = new Array<number>(16).fill(0);
      for (const { idHash, stateHash } of view.entries) {
        if (!isInPart(idHash, bits, prefix)) continue;
        // the next four bits choose one of the 16 smaller parts
        const at = (idHash >>> (28 - bits)) & 15;
        sums[at] = ((sums[at] as number) + stateHash) >>> 0;
      }
      t.deepEqual(view.hashTree.hashesIn(bits, prefix), sums, `${bits} bits, part ${part}`);
    }
  }
});

test('members are listed in id order, whatever the order in which they joined', (t) => {
  const view = emptyView();
  for (let n = 0; n < 100; n++) {
    // the numbers 0 to 99, in mixed order
    view.merge(recordOf((n * 37) % 100), 0, 'test');
    if (n % 9 > 0) continue;
    const ids = view.entries.map(({ id }) => id);
    t.is(ids.length, view.size);
    t.deepEqual(ids, [...ids].sort());
  }
});

test('a suspicion that no other node can confirm lasts the minimum time', (t) => {
  t.is(suspicionTimeoutMs(0, { ...TIMEOUT, confirmations: 0 }), 3_000);
});

test('with ten rings, each of 300 members is probed by at least six others, whatever the order in which they joined', (t) => {
  // each orders the members differently, and a node probes its successors
  const rings = 10;
  const watchers = new Map<NodeId, number>();
  const views = [emptyView(), emptyView()] as const;
  for (let n = 0; n < 300; n++) views[0].merge(recordOf(n), 0, 'test');
  for (let n = 299; n >= 0; n--) views[1].merge(recordOf(n), 0, 'test');
  for (let n = 0; n < 300; n++) {
    const [one, other] = views.map((view) =>
      new Neighbours(view, view.get(idOfNumber(n)) as MemberEntry, rings).watched.map((e) => e.id).sort(),
    );
    t.deepEqual(one, other);
    for (const id of one ?? []) watchers.set(id, (watchers.get(id) ?? 0) + 1);
  }
  t.is(watchers.size, 300);
  t.true(Math.min(...watchers.values()) >= 6);
});

test('a node does not probe or suspect itself if its link with an older process of the same key is quiet or ends', (t) => {
  const node = new TestMembership();
  const { id, generation } = node.membership.self;
  node.membership.onLinkUp(id, generation - 1, 0);
  node.membership.onLinkQuiet(id, 0);
  node.advance(10_000);
  for (const why of ['closed', 'refused'] as const) node.membership.onLinkDown(id, why, node.now);
  node.advance(10_000);
  t.false(node.sent.some(({ message }) => message.type === 'ping'));
  t.is(node.stateOf(node.identity), 'alive');
});

test('if a member refuses connections, a node waits for a second report, unless all members refuse', (t) => {
  const node = new TestMembership();
  const others = [new TestIdentity(), new TestIdentity(), new TestIdentity()];
  node.receive(
    others[0]!,
    others.map((other) => other.record()),
  );
  const states = () => others.map((other) => node.stateOf(other));
  node.membership.onLinkDown(others[0]!.id, 'refused', 0);
  node.membership.onLinkDown(others[1]!.id, 'refused', 0);
  t.deepEqual(states(), ['suspect', 'suspect', 'alive']);
  node.membership.onLinkDown(others[2]!.id, 'refused', 0);
  t.deepEqual(states(), ['failed', 'failed', 'failed']);
});

test('if a member has refused one node and is silent then, the others still pass on that they suspect it too', (t) => {
  const node = new TestMembership();
  const [member, refused, third] = [new TestIdentity(), new TestIdentity(), new TestIdentity()];
  node.receive(refused, [member.record(), refused.record(), third.record()]);
  node.receive(refused, [], [claim('refused', member.record(), refused)]);
  node.advance(TIMINGS.lan.suspicionMinMs);
  const claims = node.sent.flatMap(({ message }) => (message.type === 'news' ? message.claims : []));
  const last = claims.findLast(({ id }) => id === member.id)!;
  t.deepEqual([last.kind, last.reporters], ['suspect', [refused.id, node.identity.id]]);
});

test('nodes start a new cluster only once their number has not changed for 300 ms', (t) => {
  // the seed's name may resolve to any number of nodes
  const node = new TestMembership({ seeds: ['http://nodes'], state: 'joining' });
  const joinedAfterMeeting = (peer: TestIdentity): boolean => {
    node.receive(peer, [peer.record({ state: 'joining' })]);
    node.membership.onDigest(peer.id, node.membership.digest(), node.now);
    return node.membership.hasSynced(node.now);
  };
  t.false(joinedAfterMeeting(new TestIdentity()));
  node.advance(250);
  t.false(joinedAfterMeeting(new TestIdentity()));
  node.advance(250);
  t.false(node.membership.hasSynced(node.now));
  node.advance(50);
  t.true(node.membership.hasSynced(node.now));
});

test('nodes that a cluster rejects do not start a second one', (t) => {
  const node = new TestMembership({ seeds: ['http://a', 'http://b'], state: 'joining' });
  const [a, c] = [new TestIdentity(), new TestIdentity()];
  node.membership.onLinkUp(a.id, 1_000, node.now, 'http://a');
  node.membership.onDialFailed('http://b', 'rejected');
  node.receive(a, [a.record({ state: 'joining' }), c.record({ state: 'joining' })]);
  const joinedLater = (): boolean => {
    node.membership.hasSynced(node.now); // notices the new nodes, which starts a wait
    node.advance(500);
    node.membership.onDigest(a.id, node.membership.digest(), node.now);
    return node.membership.hasSynced(node.now);
  };
  t.false(joinedLater());
  node.membership.onDialFailed('http://b', 'refused');
  t.true(joinedLater());
});

test('a dead neighbour is replaced at once', (t) => {
  const view = emptyView();
  for (let n = 0; n < 100; n++) view.merge(recordOf(n), 0, 'test');
  const neighbours = new Neighbours(view, view.get(idOfNumber(0)) as MemberEntry, 10);
  const first = neighbours.watched[0] as MemberEntry;
  const count = neighbours.watched.length;
  view.fail(first, first.record, idOfNumber(1), 0, 'test');
  t.false(neighbours.watches(first));
  t.is(neighbours.watched.length, count);
});

test('the table is rebuilt 100 ms after the latest join, but at most 500 ms after the first, and at once after a death', (t) => {
  const schedule = new TableSchedule(100, 500);
  for (let now = 0; now <= 450; now += 50) schedule.onChange(now, false);
  t.is(schedule.dueAt, 500);
  schedule.reset();
  schedule.onChange(1_000, false);
  t.is(schedule.dueAt, 1_100);
  schedule.onChange(1_020, true);
  t.is(schedule.dueAt, 1_020);
});

test('a message carries limited news, however much is queued, and a record is sent at most four times on average', (t) => {
  const sent: MembershipMessage[] = [];
  const gossip = new Gossip(TIMINGS.lan, {
    recordOf: (id) => ({ ...recordOf(0), id }),
    claimOf: (id) => ({ kind: 'failed', id, generation: 1, incarnation: 0, reporters: [id] }),
    targets: () => [idOfNumber(1)],
    liveCount: () => 1_000,
    send: (_, message) => sent.push(message),
  });
  for (let n = 0; n < 500; n++) {
    gossip.addRecord(idOfNumber(n), 0);
    gossip.addClaim(idOfNumber(n), 0);
  }
  let now = 0;
  while (gossip.dueAt < Number.POSITIVE_INFINITY && sent.length < 10_000) {
    now = gossip.dueAt;
    gossip.flush(now);
  }
  t.is(gossip.queueLength, 0);
  let records = 0;
  for (const message of sent) {
    if (message.type !== 'news') continue;
    t.true(message.records.length <= LIMITS.newsRecordsMax && message.claims.length <= LIMITS.newsClaimsMax);
    records += message.records.length;
  }
  t.true(records >= 500 && records <= 4 * 500);
});
