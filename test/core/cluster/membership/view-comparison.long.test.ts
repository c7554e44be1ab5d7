/**
 * If a frame shows that its sender has a different slot table, the receiver at once compares its view of the members with the
 * sender's. The test measures how much sooner this gives a node that was cut off the right table.
 */
import test from 'ava';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import { DeliveryNodeProgram } from '../../../sim/delivery/node-program.js';
import { LAN } from '../../../sim/network-options.js';
import { World } from '../../../sim/world.js';

const NODES = 5;
const [SENDER, BEHIND, DEAD] = [0, 3, 4];
/** Longer than the other nodes gossip about the death, so that the node which is cut off misses it. */
const CUT_MS = 1_000;

/**
 * `BEHIND` is cut off while `DEAD` dies. Returns how long `BEHIND` then takes to get the same table as `SENDER`, which sends it
 * a publish every 5 ms.
 */
function catchUpMs(seed: number, comparesViews: boolean): number {
  const world = new World({
    seed,
    hosts: NODES,
    network: LAN,
    program: (ports) =>
      new DeliveryNodeProgram(
        {
          slots: 64,
          channels: CHANNELS_DEFAULTS,
          timing: TIMINGS.lan,
          seeds: ['http://10.0.0.0:7400', 'http://10.0.0.1:7400'],
          sessionsPerSecond: 100,
          log: () => undefined,
        },
        ports,
      ),
  });
  const node = (host: number) => world.hosts[host]?.process?.program as DeliveryNodeProgram;
  for (let host = 0; host < NODES; host++) world.start(host);
  world.run(6_000);
  const { table } = node(SENDER).core.placement;
  const channelOfBehind = Array.from({ length: 500 }, (_, i) => `room:${i}`).find(
    (channel) => table.ownerOf(table.slotOf(channel)) === (node(BEHIND).id as NodeId),
  ) as string;
  if (!comparesViews) node(BEHIND).core.membership.compareViews = () => undefined;
  const others = [0, 1, 2, DEAD];
  world.inject({ at: world.now, kind: 'cut', from: others, to: [BEHIND], forMs: CUT_MS });
  world.run(world.now + 10);
  world.stop(DEAD, 'kill');
  world.run(world.now + CUT_MS);
  const healedAt = world.now;
  const iterationOf = (host: number) => node(host).core.placement.table.iteration;
  for (let seq = 1; iterationOf(BEHIND) !== iterationOf(SENDER) && world.now < healedAt + 5_000; seq++) {
    const process = world.hosts[SENDER]?.process;
    if (!process) break;
    const now = world.now + process.clockOffset;
    const request = {
      channel: channelOfBehind,
      user: '',
      explicitId: '',
      publisher: 'p',
      seq,
      data: '1',
      firstTriedAt: now,
      done: () => undefined,
    };
    world.call(process, () => {
      node(SENDER).core.publish(request, now);
      node(SENDER).tick(now);
    });
    world.run(world.now + 5);
  }
  return world.now - healedAt;
}

test('a node that was cut off catches up in half the time if it compares views when a frame shows that tables differ', (t) => {
  const seeds = Array.from({ length: 15 }, (_, i) => i + 20);
  const medianMs = (comparesViews: boolean) => {
    const times = seeds.map((seed) => catchUpMs(seed, comparesViews)).sort((a, b) => a - b);
    return times[times.length >> 1] as number;
  };
  const [withComparison, without] = [medianMs(true), medianMs(false)];
  t.log(`median ${withComparison} ms, without the comparison ${without} ms, ${seeds.length} seeds`);
  t.true(withComparison < 0.5 * without);
});
