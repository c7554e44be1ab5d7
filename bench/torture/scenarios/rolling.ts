/** All nodes are drained and started again, one after the other, while 300 users get 500 messages a second. */
import { setTimeout as pause } from 'node:timers/promises';
import { viewOf } from '../harness/cluster.js';
import type { TortureOutcome } from '../harness/outcome.js';
import { monotonicMs } from '../harness/recorder.js';
import type { TortureTestbed } from '../harness/testbed.js';
import { RecordedEvents, timeFigures, usersByNode } from '../recorded-events.js';
import { type ScenarioOptions, settleAndCheck, type TortureScenario } from '../scenario.js';
import { Users } from '../users.js';

const MESSAGES_PER_SECOND = 500;
const WARM_UP_MS = 3_000;
const LAST_DELIVERY_TIMEOUT_MS = 20_000;

export const rolling: TortureScenario = {
  title: 'rolling restart of three nodes at 500 messages/s to 300 users',
  testbed: { nodes: 3, network: 'loopback' },
  run: (testbed, options) => restart(testbed, options, Array(options.times).fill(undefined)),
};

/** A cluster of an earlier release is upgraded to this one, and back. Most of the time, both releases share the cluster. */
export const upgrade: TortureScenario = {
  title:
    'three nodes change from an earlier release to this one and back, at 500 messages/s to 300 users, history on disk',
  testbed: { nodes: 0, network: 'loopback', onDisk: true },
  async run(testbed, options) {
    if (options.release === undefined) throw new Error('which release? Build it in a folder, and add --release DIR');
    for (const name of ['n1', 'n2', 'n3']) await testbed.cluster.start(name, [], options.release);
    return restart(testbed, options, [undefined, options.release]);
  },
};

/** Restarts all nodes once in each round. `rounds`: the folder of the release to start then, or undefined for the present one. */
async function restart(
  testbed: TortureTestbed,
  { users: count, say }: ScenarioOptions,
  rounds: readonly (string | undefined)[],
): Promise<TortureOutcome> {
  const { cluster } = testbed;
  const users = await Users.connect(testbed, count, MESSAGES_PER_SECOND);
  await users.untilHome(await cluster.untilAgreed());
  await users.publisher.startPublishing();
  await pause(WARM_UP_MS);
  const from = monotonicMs();
  const drains: number[] = [];
  let notHome = 0;
  const restarts = rounds.flatMap((release) => cluster.live.map(({ name }) => ({ name, release })));
  for (const { name, release } of restarts) {
    testbed.recordFault('drain', name);
    drains.push(await cluster.drain(name));
    await cluster.start(name, [], release);
    notHome = await users.untilHome(await cluster.untilAgreed());
    const source = release === undefined ? '' : ` from ${release}`;
    const warning = notHome === 0 ? '' : `; ${notHome} users did not come home`;
    say(`${name}: drained in ${(drains.at(-1)! / 1_000).toFixed(1)} s, started again${source}${warning}`);
  }
  const to = monotonicMs();
  const view = (await viewOf(cluster.live[0]!.url))!;
  const nodeOfEachUser = [...(await users.nodesByUser()).values()];
  const events = new RecordedEvents();
  const { figures, failures } = await settleAndCheck(testbed, LAST_DELIVERY_TIMEOUT_MS, events);
  const owners = view.nodes.filter(({ slots }) => slots > 0);
  const deviations = owners.map(({ slots }) => Math.abs((slots * owners.length) / view.slots - 1) * 100);
  const deviation = Math.max(...deviations);
  const usersPerNodeMax = Math.max(...owners.map(({ id }) => nodeOfEachUser.filter((node) => node === id).length));
  const outageMs = Math.max(0, ...events.outages(from, to));
  const latencies = events.arrivals(from, to).map(({ t, publishedAt }) => t - publishedAt);
  return {
    failures,
    figures: [
      { name: 'longest drain', value: Math.max(...drains), unit: 'ms' },
      { name: 'longest time without a connection', value: outageMs, unit: 'ms', goalMax: 0 },
      { name: 'users not at home in the end', value: notHome, goalMax: 0 },
      {
        name: "largest deviation from a node's fair share of slots at the end",
        value: deviation,
        unit: '%',
        goalMax: 5,
      },
      { name: 'users of the fullest node ÷ fair share at the end', value: (usersPerNodeMax * owners.length) / count },
      ...timeFigures('publish to arrival', latencies),
      ...figures,
    ],
    chart: usersByNode('Users by node during a rolling restart', events.timeline(from, to), cluster.namesById),
  };
}
