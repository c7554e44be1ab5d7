/**
 * A cluster behind one address, on Kubernetes or on its stand-in (`harness/pods.ts`): the Helm chart's scaler takes it from 3
 * to 6 pods and back, all pods are restarted one after the other, and one is deleted by force, while 300 users get 500 messages a
 * second.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { startProcess } from '../../../lib/cli/start/processes.js';
import { createToken } from '../../../lib/index.js';
import type { Figure } from '../../harness/figures.js';
import { until } from '../harness/cluster.js';
import { KubernetesPods } from '../harness/kubernetes.js';
import type { TortureOutcome } from '../harness/outcome.js';
import { LocalPods, type PodSet } from '../harness/pods.js';
import { monotonicMs } from '../harness/recorder.js';
import { ENDLESS_HISTORY, type TortureTestbed } from '../harness/testbed.js';
import { RecordedEvents, timeFigures } from '../recorded-events.js';
import { type ScenarioOptions, settleAndCheck, type TortureScenario } from '../scenario.js';
import { Users } from '../users.js';

const MESSAGES_PER_SECOND = 500;
const CLIENTS_PER_NODE = 130;
/** Clients that are connected only while the cluster grows. Together with the 300 users, they need six nodes. */
const VISITORS = 400;
/** The cluster shrinks after 45 s of low load, or after 5 minutes without `--preset local`. */
const SCALING_TIMEOUT_MS = 600_000;
const BETWEEN_CHANGES_MS = 5_000;
const LAST_DELIVERY_TIMEOUT_MS = 30_000;
/** Users notice outages longer than this. */
const NOTICED_OUTAGE_MS = 1_000;
const SCALER = 'examples/deploy/kubernetes/files/scaler.mjs';
const TITLE =
  '3 → 6 → 3 pods, a rolling restart and a force-deleted pod behind one address, at 500 messages/s to 300 users';

/** On this machine, with a stand-in for Kubernetes. */
export const service: TortureScenario = {
  title: TITLE,
  testbed: {
    nodes: 3,
    network: 'loopback',
    onDisk: true,
    options: [
      ...ENDLESS_HISTORY,
      // behind one address, clients cannot be redirected
      ...['--relay', '--preset', 'local', '--slots', '1024'],
      // only the number of clients should add nodes
      ...['--target-clients', String(CLIENTS_PER_NODE), '--target-cpu', '100'],
    ],
  },
  async run(testbed, options) {
    const pods = await LocalPods.open(testbed.cluster);
    const scaler = startScaler(testbed, pods, options.say);
    try {
      return await runPhases(testbed, pods, options);
    } finally {
      scaler.kill('SIGKILL');
      pods.close();
    }
  },
};

/** The same on a real Kubernetes. bench/README.md says how to install the chart there. */
export const kubernetes: TortureScenario = {
  title: `${TITLE}, on Kubernetes`,
  testbed: { nodes: 0, network: 'loopback' },
  async run(testbed, options) {
    return runPhases(testbed, await KubernetesPods.open(options.helmName), options);
  },
};

async function runPhases(testbed: TortureTestbed, pods: PodSet, options: ScenarioOptions): Promise<TortureOutcome> {
  const { users: count, say } = options;
  const { url, secrets } = pods;
  const phases: { readonly name: string; readonly from: number; readonly to: number }[] = [];
  const runPhase = async (name: string, act: () => Promise<unknown>) => {
    const from = monotonicMs();
    await act();
    await pods.untilSettled();
    await pause(BETWEEN_CHANGES_MS);
    phases.push({ name, from, to: monotonicMs() });
    say(`${name}: ${((monotonicMs() - from) / 1_000).toFixed(0)} s`);
  };
  const scaledTo = (replicas: number) =>
    until(`${replicas} pods`, SCALING_TIMEOUT_MS, async () => (await pods.replicas()) === replicas || undefined);

  const users = await Users.connect(testbed, count, MESSAGES_PER_SECOND, { urls: [url], via: 'http', secrets });
  await users.publisher.startPublishing();
  await pause(BETWEEN_CHANGES_MS);
  const tokenOf = (user: string) => secrets && createToken({ user, secret: secrets.tokenSecret, channels: ['*'] });
  const tokens = await Promise.all(Array.from({ length: VISITORS }, (_, i) => tokenOf(`visitor${i}`)));
  const visitors = tokens.map((token) => openVisitor(url, token));
  await runPhase('3 → 6 pods', () => scaledTo(6));
  for (const visitor of visitors) visitor.terminate();
  await runPhase('6 → 3 pods', () => scaledTo(3));
  await runPhase('rolling restart', () => pods.restartAll());
  await runPhase('force-deleted pod', () => pods.forceDelete(1));
  const events = new RecordedEvents();
  const { figures, failures } = await settleAndCheck(testbed, LAST_DELIVERY_TIMEOUT_MS, events);
  const outageFigures = phases.flatMap(({ name, from, to }): Figure[] => {
    const outages = events.outages(from, to);
    const noticed = outages.filter((ms) => ms > NOTICED_OUTAGE_MS).length;
    // only a pod deleted by force may interrupt its users
    const goal = name === 'force-deleted pod' ? {} : { goalMax: 0 };
    return [
      { name: `${name}: users without a connection for more than 1 s`, value: noticed, ...goal },
      { name: `${name}: longest time without a connection`, value: Math.max(0, ...outages), unit: 'ms' },
    ];
  });
  const latencies = events.arrivals(phases[0]!.from).map(({ t, publishedAt }) => t - publishedAt);
  return { failures, figures: [...outageFigures, ...timeFigures('publish to arrival', latencies), ...figures] };
}

function startScaler(testbed: TortureTestbed, pods: LocalPods, say: (line: string) => void) {
  // the stand-in checks no credentials, but the scaler needs some
  const tokenFile = join(testbed.directory, 'token');
  writeFileSync(tokenFile, 'none');
  return startProcess([process.execPath, SCALER], {
    environment: {
      CLUSTER: `${pods.url}/v1/cluster`,
      STATEFULSET: pods.apiUrl,
      TOKEN_FILE: tokenFile,
      API_KEY: 'none',
      MIN: '3',
      MAX: '6',
    },
    onLine: say,
    onLog: say,
  });
}

function openVisitor(url: string, token?: string): WebSocket {
  const query = new URLSearchParams({ channel: 'lobby', ...(token === undefined ? {} : { token }) });
  const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/ws?${query}`);
  socket.on('error', () => undefined);
  return socket;
}
