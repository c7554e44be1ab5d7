/** Nodes agree on the time although their wall clocks are wrong. */
import test from 'ava';
import { ClusterClock } from '../../../lib/core/cluster/clock.js';
import type { NodeId } from '../../../lib/wire/ids.js';

const HOUR = 3_600_000;
const EPOCH = 1_700_000_000_000;

/** The cluster clocks of several nodes, which exchange their times with a delay. */
class Clocks {
  now = 0;
  /** How far each node's own wall clock is ahead of the right time, in ms. */
  readonly wallAheadMs: number[];
  readonly ofNode: ClusterClock[];

  constructor(wallAheadMs: readonly number[]) {
    this.wallAheadMs = [...wallAheadMs];
    this.ofNode = wallAheadMs.map((_, i) => new ClusterClock(() => EPOCH + this.now + this.wallAheadMs[i]!));
  }

  /** Replaces the node by a new process, on a machine whose wall clock is this far ahead. */
  restart(node: number, wallAheadMs: number): void {
    this.wallAheadMs[node] = wallAheadMs;
    this.ofNode[node] = new ClusterClock(() => EPOCH + this.now + this.wallAheadMs[node]!);
    for (const clock of this.ofNode) clock.forget(`n${node}` as NodeId);
  }

  /** Each node exchanges its time with all others, one message after the other. */
  exchangeTimes(delayMs = 1): void {
    const messages: (() => void)[] = [];
    const send = (from: number, to: number): void => {
      const message = this.ofNode[from]!.messageFor(`n${to}` as NodeId, this.now);
      messages.push(() => {
        const needsAnswer = this.ofNode[to]!.onMessage(`n${from}` as NodeId, message, this.now);
        if (needsAnswer) send(to, from);
      });
    };
    this.ofNode.forEach((_, from) => {
      this.ofNode.forEach((_clock, to) => {
        if (from !== to) send(from, to);
      });
    });
    for (let message = messages.shift(); message !== undefined; message = messages.shift()) {
      this.now += delayMs;
      message();
    }
  }

  /** How far each node's cluster time is ahead of the right time. */
  get clusterAheadSeconds(): number[] {
    // + 0, because `deepEqual` distinguishes −0 from 0
    return this.ofNode.map((clock) => Math.round((clock.at(this.now) - EPOCH - this.now) / 1_000) + 0);
  }
}

test('of three nodes, one whose clock is wrong adopts the time of the two others', (t) => {
  const clocks = new Clocks([0, 2 * HOUR, 0]);
  t.deepEqual(clocks.clusterAheadSeconds, [0, 7_200, 0]);
  clocks.exchangeTimes();
  t.deepEqual(clocks.clusterAheadSeconds, [0, 0, 0]);
});

test('of two nodes, the one that is ahead adopts the time of the other, so that no message expires too early', (t) => {
  const clocks = new Clocks([2 * HOUR, 0]);
  clocks.exchangeTimes();
  t.deepEqual(clocks.clusterAheadSeconds, [0, 0]);
});

for (const [which, aheadMs] of [
  ['slow', -HOUR],
  ['fast', HOUR],
] as const)
  test(`a node that restarts with a ${which} clock adopts the time of the one that kept running`, (t) => {
    for (const node of [0, 1]) {
      const clocks = new Clocks([0, 0]);
      clocks.exchangeTimes();
      clocks.restart(node, aheadMs);
      for (let round = 0; round < 3; round++) {
        clocks.exchangeTimes();
        t.deepEqual(clocks.clusterAheadSeconds, [0, 0]);
      }
    }
  });

test('a fast clock does not prevail by having started first', (t) => {
  const clocks = new Clocks([HOUR, 0]);
  t.deepEqual(clocks.clusterAheadSeconds, [3_600, 0]);
  clocks.now += HOUR;
  clocks.restart(1, 0);
  clocks.exchangeTimes();
  t.deepEqual(clocks.clusterAheadSeconds, [0, 0]);
});

test('two nodes that are ahead return to their corrected wall clocks when one restarts', (t) => {
  const clocks = new Clocks([HOUR, HOUR]);
  clocks.exchangeTimes();
  clocks.wallAheadMs.fill(0);
  clocks.restart(0, 0);
  clocks.exchangeTimes();
  t.deepEqual(clocks.clusterAheadSeconds, [0, 0]);
});

test('wall clocks that jump forward do not move the cluster time, even after a restart of one node', (t) => {
  const clocks = new Clocks([0, 0]);
  clocks.exchangeTimes();
  clocks.wallAheadMs.fill(HOUR);
  clocks.restart(0, HOUR);
  clocks.exchangeTimes();
  t.deepEqual(clocks.clusterAheadSeconds, [0, 0]);
});

test('a node adopts the slow clock of a peer of 1.0.0, which would never adopt a later time', (t) => {
  const clocks = new Clocks([0, 0]);
  clocks.exchangeTimes();
  const { now } = clocks;
  const echo = { sentAt: now, heldMs: 0, beganAt: 0 };
  clocks.ofNode[0]!.onMessage('n1' as NodeId, { type: 'time', sentAt: now, time: EPOCH + now - HOUR, echo }, now);
  t.is(clocks.clusterAheadSeconds[0], -3_600);
});

test('the cluster time does not jump when the wall clock is set while the node runs', (t) => {
  const clocks = new Clocks([0]);
  t.deepEqual(clocks.clusterAheadSeconds, [0]);
  clocks.wallAheadMs[0] = -2 * HOUR;
  clocks.ofNode[0]!.followWallClock(clocks.now);
  t.deepEqual(clocks.clusterAheadSeconds, [0]);
});

test('the cluster time follows a wall clock that is corrected in small steps', (t) => {
  const clocks = new Clocks([0]);
  t.deepEqual(clocks.clusterAheadSeconds, [0]);
  for (let i = 1; i <= 100; i++) {
    clocks.wallAheadMs[0] = i * 50;
    clocks.ofNode[0]!.followWallClock(clocks.now);
  }
  t.deepEqual(clocks.clusterAheadSeconds, [5]);
});

test('the time that a peer reports over a slow link is ignored', (t) => {
  const clocks = new Clocks([2 * HOUR, 0]);
  clocks.exchangeTimes(2_000);
  t.deepEqual(clocks.clusterAheadSeconds, [7_200, 0]);
  t.false(clocks.ofNode[0]!.wasCompared);
});

test('a node knows what the clock of a peer shows, also if the difference is too small to be corrected', (t) => {
  const clocks = new Clocks([0, 400]);
  clocks.exchangeTimes();
  const [own, other] = clocks.ofNode;
  t.true(Math.abs(own!.atPeer('n1' as NodeId, clocks.now) - other!.at(clocks.now)) < 5);
});

/** Node 0 asks node 1 for its time. Returns by how much it then misjudges that node's clock. */
function errorAfterRoundTrip(clocks: Clocks, outMs: number, backMs: number): number {
  const [own, other] = clocks.ofNode as [ClusterClock, ClusterClock];
  const [ownId, otherId] = ['n0', 'n1'] as [NodeId, NodeId];
  const question = own.messageFor(otherId, clocks.now);
  clocks.now += outMs;
  other.onMessage(ownId, question, clocks.now);
  const answer = other.messageFor(ownId, clocks.now);
  clocks.now += backMs;
  own.onMessage(otherId, answer, clocks.now);
  return Math.abs(own.atPeer(otherId, clocks.now) - other.at(clocks.now));
}

test('a delay in one direction is not taken for a difference of the clocks', (t) => {
  const clocks = new Clocks([0, 70]);
  t.is(errorAfterRoundTrip(clocks, 1, 1), 0);
  t.is(errorAfterRoundTrip(clocks, 490, 1), 0);
  t.is(clocks.ofNode[0]!.aheadMs, 70);
  t.is(errorAfterRoundTrip(clocks, 1, 490), 0);
});

test('a delayed first comparison shows only the difference that it proves', (t) => {
  t.is(errorAfterRoundTrip(new Clocks([0, 0]), 1, 490), 0);
  t.is(errorAfterRoundTrip(new Clocks([0, 70]), 490, 1), 1);
  t.is(errorAfterRoundTrip(new Clocks([0, -70]), 1, 490), 1);
});

test('a wrong clock is set to the time of a distant peer', (t) => {
  const clocks = new Clocks([2 * HOUR, 0]);
  t.is(errorAfterRoundTrip(clocks, 100, 100), 0);
  t.is(clocks.ofNode[0]!.at(clocks.now), EPOCH + clocks.now);
});
