/** How much a node sends in its busiest second, when ten members die together. */
import test from 'ava';
import { SimCluster } from '../../../sim/membership/cluster.js';

const SIZE = 300;
const STEP_MS = 100;

test('if ten of 300 nodes silently die together, all are declared failed, and no other sends over 11 kB in any second', (t) => {
  const cluster = new SimCluster({ seed: 1, size: SIZE, startAsMembers: true });
  cluster.startWithFullViews(6_000);
  t.is(cluster.world.hosts.filter((host) => host.process).length, SIZE);
  const { network } = cluster.world;
  // any ten of the 300
  const dead = Array.from({ length: 10 }, (_, i) => 7 + 23 * i);
  for (const host of dead) cluster.world.stop(host, 'silence');
  /** `sentBytes` at each step of the last second, oldest first. */
  const lastSecond: Float64Array[] = [];
  let worst = 0;
  for (let ms = 0; ms < 7_000; ms += STEP_MS) {
    lastSecond.push(network.sentBytes.slice());
    if (lastSecond.length > 1_000 / STEP_MS) lastSecond.shift();
    cluster.run(STEP_MS);
    for (let host = 0; host < SIZE; host++)
      worst = Math.max(worst, (network.sentBytes[host] as number) - (lastSecond[0]?.[host] as number));
  }
  t.log(`${Math.round(worst)} bytes`);
  t.true(worst < 11_000);
  for (const host of dead) t.is(cluster.stateOf(host, 0), 'failed');
});
