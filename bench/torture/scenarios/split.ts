/**
 * A partition with clients on both sides. An acknowledgement needs two nodes. So if 2 of 5 nodes are cut off, both sides keep
 * acknowledging, and afterwards every reader gets the messages of both. A single node that is cut off acknowledges nothing.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { SeededRandom } from '../../../test/sim/world-random.js';
import { PUBLISHER_KINDS, type PublisherPlan } from '../clients/plan.js';
import type { Place } from '../harness/network.js';
import type { TortureOutcome } from '../harness/outcome.js';
import { monotonicMs } from '../harness/recorder.js';
import type { TortureTestbed } from '../harness/testbed.js';
import { RecordedEvents } from '../recorded-events.js';
import { type ScenarioOptions, settleAndCheck, type TortureScenario } from '../scenario.js';
import { mixedReaders, rooms } from '../users.js';

const ROOMS = 8;
const READERS_PER_SIDE = 24;
const MESSAGES_PER_SECOND_PER_SIDE = 50;
const WARM_UP_MS = 2_000;
const PARTITION_MS = 10_000;
const LAST_DELIVERY_TIMEOUT_MS = 40_000;

export const splitFive: TortureScenario = {
  title: '2 of 5 nodes cut off from 3 for 10 s, clients on both sides',
  testbed: { nodes: 5 },
  run: (testbed, options) => run(testbed, 2, options),
};

export const splitThree: TortureScenario = {
  title: '1 of 3 nodes cut off from 2 for 10 s, clients on both sides',
  testbed: { nodes: 3 },
  run: (testbed, options) => run(testbed, 1, options),
};

async function run(
  testbed: TortureTestbed,
  smallerSize: number,
  { seed, say }: ScenarioOptions,
): Promise<TortureOutcome> {
  const random = new SeededRandom(seed);
  const nodes = random.shuffled(testbed.cluster.live);
  const sides = [nodes.slice(0, smallerSize), nodes.slice(smallerSize)];
  const channels = rooms(ROOMS);
  const placesBySide: Place[][] = [];
  for (const [i, side] of sides.entries()) {
    const sideName = `side${i + 1}`;
    const readers = mixedReaders(READERS_PER_SIDE, channels, random).map((reader) => {
      return { ...reader, client: `${sideName}${reader.client}`, user: reader.user && `${sideName}${reader.user}` };
    });
    const perSecond = MESSAGES_PER_SECOND_PER_SIDE / PUBLISHER_KINDS.length;
    const publishers = PUBLISHER_KINDS.map((via): PublisherPlan => {
      return { name: `${sideName}-${via}`, via, channels, perSecond, channelOrder: 'random' };
    });
    const place = testbed.network.addPlace(sideName);
    placesBySide.push([...side.map((node) => node.place), place]);
    await testbed.addClients({ name: sideName, place, readers, publishers, urls: side.map(({ url }) => url) });
  }
  for (const clients of testbed.clients) await clients.startPublishing();
  await pause(WARM_UP_MS);
  testbed.recordFault('split', ...sides[0]!.map(({ name }) => name));
  for (const a of placesBySide[0]!) {
    for (const b of placesBySide[1]!) {
      testbed.network.cut(a, b);
      testbed.network.cut(b, a);
    }
  }
  const cutAt = monotonicMs();
  say(`cut ${sides.map((side) => side.map(({ name }) => name).join('+')).join(' | ')} for ${PARTITION_MS / 1_000} s`);
  await pause(PARTITION_MS);
  const healedAt = monotonicMs();
  testbed.network.heal();
  testbed.recordFault('heal');
  await testbed.cluster.untilAgreed();
  say(`healed: one table after ${((monotonicMs() - healedAt) / 1_000).toFixed(1)} s`);
  await pause(2_000); // publishing goes on a little longer, now in one cluster
  const events = new RecordedEvents();
  const { figures, failures } = await settleAndCheck(testbed, LAST_DELIVERY_TIMEOUT_MS, events);
  // Messages that both sides stored just before the cut may still be acknowledged during it, so count only those published later.
  const acked = ['side1', 'side2'].map((side) => events.countAcked(side, cutAt, healedAt));
  return {
    figures: [
      {
        name: 'acknowledged by the smaller side while cut',
        value: acked[0]!,
        ...(smallerSize === 1 ? { goalMax: 0 } : {}),
      },
      { name: 'acknowledged by the larger side while cut', value: acked[1]! },
      ...figures,
    ],
    failures: [
      ...failures,
      ...(smallerSize > 1 && acked[0] === 0 ? ['the smaller side acknowledged nothing'] : []),
      ...(acked[1] === 0 ? ['the larger side acknowledged nothing'] : []),
    ],
  };
}
