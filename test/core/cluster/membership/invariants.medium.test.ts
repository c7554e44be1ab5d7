/** An assertion stops the process, so no sequence of well-formed messages may trigger one. */

import test from 'ava';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { decodeMembership, encodeMembership } from '../../../../lib/wire/peer/membership.js';
import { SeededRandom } from '../../../sim/world-random.js';
import { claim, TestIdentity, TestMembership } from './harness.js';

const STATES = ['joining', 'alive', 'draining', 'left'] as const;
const KINDS = ['suspect', 'refused', 'failed', 'forgotten'] as const;
const TIMING = { ...TIMINGS.local, forgetAfterMs: 3_000, forgetLeftAfterMs: 1_000, tombstoneMs: 5_000 };

function runRandomInputs(seed: number): void {
  const random = new SeededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!;
  const node = new TestMembership({
    timing: TIMING,
    meetsAll: seed % 2 === 0,
    state: pick(['joining', 'alive'] as const),
  });
  const { membership } = node;
  const peers = Array.from({ length: 1 + random.below(5) }, () => new TestIdentity());
  const all = [...peers, node.identity];
  const recordOf = (identity: TestIdentity) => membership.get(identity.id)?.record ?? membership.self;
  /** One less than the known incarnation, the same, or one more. */
  const incarnationNear = (identity: TestIdentity) => Math.max(0, recordOf(identity).incarnation + random.below(3) - 1);
  const lastPingSeq = () =>
    node.sent.flatMap(({ message }) => (message.type === 'ping' ? message.seq : [])).at(-1) ?? 0;
  const inputs: ((from: TestIdentity) => void)[] = [
    (from) => {
      const peer = pick(peers);
      node.receive(from, [peer.record({ state: pick(STATES), incarnation: incarnationNear(peer) })]);
    },
    (from) => {
      const member = pick(all);
      const about = { ...recordOf(member), incarnation: incarnationNear(member) };
      node.receive(from, [], [claim(pick(KINDS), about, pick(all), pick(all))]);
    },
    ({ id }) =>
      membership.onMessage(id, { type: pick(['ack', 'indirect-ack', 'nack'] as const), seq: lastPingSeq() }, node.now),
    ({ id }) => membership.onMessage(id, { type: 'ping-request', seq: 1, target: pick(all).id }, node.now),
    (from) => membership.onLinkUp(from.id, recordOf(from).generation, node.now),
    ({ id }) => membership.onLinkDown(id, pick(['closed', 'refused', 'timeout', 'idle'] as const), node.now),
    ({ id }) => membership.onLinkQuiet(id, node.now),
    () => node.advance(pick([10, 120, 2_000])),
  ];
  for (let step = 0; step < 400; step++) pick(inputs)(pick(all));
  // a faulty peer must not make this node send what others refuse
  for (const { message } of node.sent) decodeMembership(encodeMembership(message));
}

test('contradictory records, claims, answers and link events break no invariant, even if they name the node itself', (t) => {
  for (let seed = 1; seed <= 60; seed++) t.notThrows(() => runRandomInputs(seed), `seed ${seed}`);
});
