/**
 * Faults in random order, one every ten seconds on average, under load over every transport. A node is only killed four seconds
 * after the last fault ended and with all nodes up. An acknowledged message is only guaranteed to be on two nodes, so if one of
 * them dies, the message needs another copy before the next kill.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Message } from '../../../lib/client/index.js';
import { SeededRandom } from '../../../test/sim/world-random.js';
import type { Payload } from '../clients/log.js';
import { JUDGED_OPTIONS, JudgedUsers } from '../harness/judged-users.js';
import type { TortureTestbed } from '../harness/testbed.js';
import { TortureVisitors } from '../harness/visitors.js';
import { settleAndCheck, type TortureScenario } from '../scenario.js';
import { mixedPublishers, mixedReaders, rooms, splitEvenly } from '../users.js';
import { Nemesis } from './nemesis.js';

const ROOMS = 20;
const READER_PROCESSES = 3;
const PUBLISHERS = 20;
const MESSAGES_PER_SECOND = 200;
const LAST_DELIVERY_TIMEOUT_MS = 40_000;
const AGREE_TIMEOUT_MS = 60_000;
/** Length of a room's history: reached within two minutes, but more than any reader misses while it is away. */
const HISTORY_MESSAGES = 1_000;

export const faults: TortureScenario = {
  title: 'random faults on 5 nodes with a short history on disk, one every 10 s on average',
  testbed: {
    nodes: 5,
    onDisk: true,
    sendsEvents: true,
    options: ['--history', String(HISTORY_MESSAGES), ...JUDGED_OPTIONS],
  },
  users: 200,
  async run(testbed, { users, seed, say, minutes, faults: names }) {
    const random = new SeededRandom(seed);
    const channels = rooms(ROOMS);
    const allReaders = mixedReaders(users, channels, random);
    for (const [i, readers] of splitEvenly(allReaders, READER_PROCESSES).entries())
      await testbed.addClients({ name: `readers${i + 1}`, readers });
    const publishers = mixedPublishers(PUBLISHERS, MESSAGES_PER_SECOND, channels, random);
    await (await testbed.addClients({ name: 'publishers', publishers })).startPublishing();
    if (!testbed.network.canCut) say('without partitions, which need root');
    const visitors = new TortureVisitors(testbed.cluster, new SeededRandom(seed, 1));
    testbed.onFault = (fault, nodes) => visitors.onFault(fault, nodes);
    const judgedUsers = new JudgedUsers(testbed, new SeededRandom(seed, 2));
    testbed.app.start(testbed.cluster.urls, seed);
    const nemesis = new Nemesis(testbed, random, judgedUsers);
    await nemesis.run(performance.now() + minutes * 60_000, say, names);
    await testbed.cluster.untilAgreed(AGREE_TIMEOUT_MS);
    testbed.recordCalm();
    say('calm: all nodes agree');
    await pause(1_000); // publishing goes on a little longer, now without faults
    const visited = await visitors.finish();
    const judged = await judgedUsers.finish();
    const online = await testbed.app.finish(allReaders);
    const unacked = new Set<string>();
    const { figures, ...verdict } = await settleAndCheck(testbed, LAST_DELIVERY_TIMEOUT_MS, {
      add: (event) => {
        if (event.kind === 'pub-unknown' || event.kind === 'pub-fail') unacked.add(`${event.ch} ${event.p} ${event.n}`);
      },
    });
    const failures = [...verdict.failures, ...visited.failures, ...judged.failures, ...online.failures];
    // over HTTP, the order of messages is not guaranteed
    const orderedPublishers = new Set(publishers.filter(({ via }) => via !== 'http').map(({ name }) => name));
    let listed = 0;
    for (const room of channels) listed += await checkHistory(testbed, room, orderedPublishers, unacked, failures);
    const history = { name: 'messages that every node lists at the end', value: listed };
    const others = [visited, judged, online].flatMap((outcome) => outcome.figures);
    return { failures, figures: [...nemesis.figures, ...figures, ...others, history] };
  },
};

/**
 * Checks that all nodes list the same messages, and that the numbers of each ordered publisher in this list skip only
 * unacknowledged messages. Adds what is wrong to `failures`. Returns how many messages the nodes list.
 */
async function checkHistory(
  testbed: TortureTestbed,
  room: string,
  orderedPublishers: ReadonlySet<string>,
  unacked: ReadonlySet<string>,
  failures: string[],
): Promise<number> {
  const lists = await Promise.all(
    testbed.cluster.live.map(async ({ url }) => {
      const response = await fetch(`${url}/v1/history/${encodeURIComponent(room)}?limit=${HISTORY_MESSAGES}`);
      return ((await response.json()) as { messages: Message<Payload>[] }).messages;
    }),
  );
  if (new Set(lists.map((list) => JSON.stringify(list.map(({ id }) => id)))).size > 1)
    failures.push(`the nodes list different messages in ${room}`);
  const lastNumbers = new Map<string, number>();
  for (const { p, n } of lists[0]!.map(({ data }) => data).filter((data) => orderedPublishers.has(data.p))) {
    let expected = (lastNumbers.get(p) ?? n - 1) + 1;
    while (expected < n && unacked.has(`${room} ${p} ${expected}`)) expected++;
    if (n !== expected) failures.push(`message ${n} of ${p} in ${room} follows ${lastNumbers.get(p)}`);
    lastNumbers.set(p, n);
  }
  return lists[0]!.length;
}
