/** The link between two live nodes is cut, while a third node can reach both. */
import test from 'ava';
import { Hosts, SECOND, START } from './hosts.js';

const CHANNELS = Array.from({ length: 100 }, (_, i) => `room${i}`);

for (const direction of ['both ways', 'one way'] as const) {
  test(`within two seconds, nodes give up a link that is cut ${direction}, and they reconnect after the cut`, (t) => {
    const cluster = new Hosts({ hosts: 3, seeds: [0, 1, 2] });
    for (const host of [0, 1, 2]) cluster.do({ ...START, host });
    cluster.run(5 * SECOND);
    // a node sends no clients to an owner that it cannot reach
    const cutOff = (host: number, other: number) => {
      const [core, { id }] = [cluster.core(host)!, cluster.core(other)!];
      return core.homeOf(CHANNELS.find((channel) => core.locate(channel).owner.id === id)!).self;
    };
    t.false(cutOff(0, 1));
    cluster.do({ kind: 'cut', from: [0], to: [1], forMs: 20 * SECOND });
    if (direction === 'both ways') cluster.do({ kind: 'cut', from: [1], to: [0], forMs: 20 * SECOND });
    cluster.run(2 * SECOND);
    t.true(cutOff(0, 1) && cutOff(1, 0));
    t.false(cutOff(0, 2) || cutOff(1, 2) || cutOff(2, 0) || cutOff(2, 1));
    // until shortly before the cut ends
    cluster.run(17 * SECOND);
    t.deepEqual(cluster.liveCounts, [3, 3, 3], 'all three stay live members');
    cluster.run(5 * SECOND);
    t.false(cutOff(0, 1) || cutOff(1, 0));
  });
}
