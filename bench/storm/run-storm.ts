/** Runs one storm on new servers, and measures it. */
import { availableParallelism } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { withQuotas } from '../harness/cpu-quota.js';
import { cpuMsOf } from '../harness/proc.js';
import { type RemoteProcess, startRemote } from '../harness/remote.js';
import { killServers, pidsOf, removeDirectory, temporaryDirectory } from '../harness/servers.js';
import { percentiles } from '../harness/stats.js';
import { until } from '../torture/harness/cluster.js';
import type { StormBackend } from './backend.js';
import type { StormCase } from './cases.js';
import type { LibrarySetup } from './libraries.js';
import type { Scene, SceneSetup, Stage } from './scene.js';
import type { StormArrival, StormUsers } from './users.js';

export type StormSetup = Pick<SceneSetup, 'system' | 'release' | 'queryMs'> & Pick<LibrarySetup, 'clientRelease'>;

export interface StormResult {
  readonly users: number;
  /** For each user who came back, the time since the kill, in ascending order. */
  readonly backMs: readonly number[];
  /** From the kill until all were back, or until the limit. */
  readonly elapsedMs: number;
  readonly attempts: number;
  readonly serverCpuMs: number;
  /** Calls to `authenticate`; NaN where users have tokens. */
  readonly lookups: number;
  /** Infinite if that many messages never arrived. */
  readonly othersP50Ms: number;
  readonly othersP99Ms: number;
  readonly othersSent: number;
  readonly othersMissing: number;
  /** Of all users: the messages that arrived more than once. */
  readonly repeated: number;
  /** Of the others and of those who came back: the messages that were acknowledged, but never arrived. */
  readonly lost: number;
  readonly healthChecks: number;
  /** They had no response in time. */
  readonly healthTimeouts: number;
  /** They had a status other than 200. */
  readonly healthRefusals: number;
  /** The users who came back, and got their message exactly once. */
  readonly servedOnce: number;
  /** Of all processes of the generator, over the whole storm. */
  readonly generatorCores: number;
  /** Of the returning users' process, in its busiest second. */
  readonly generatorPeakCores: number;
}

interface Generator {
  readonly returning: RemoteProcess<StormUsers>;
  readonly others: RemoteProcess<StormUsers>;
  readonly backend: RemoteProcess<StormBackend>;
}

/** halod's client backs off if it loses a connection that has not lasted 5 s. */
const CALM_MS = 5_000;
const CALM_WITH_QUOTAS_MS = 1_000;
const POLL_MS = 100;
const POLLS_PER_SECOND = 1_000 / POLL_MS;
/** Centrifugo's client may wait 20 s before it connects again. */
const LAST_MESSAGE_TIMEOUT_MS = 25_000;
/** Time for a duplicate of the last message to arrive. */
const DUPLICATE_WAIT_MS = 500;
const PRIORITY = { hasPriority: true } as const;

/** Kills the victims, and waits until all users are back or the time is up. */
async function watchStorm(scene: Scene, stage: Stage, generator: Generator, limitMs: number) {
  const { returning, others, backend } = generator;
  const serverPids = stage.servers.flatMap(pidsOf);
  const generatorPids = [returning.pid, others.pid, backend.pid];
  const killedMicros = await backend.object.begin(scene.returning.map(({ name }) => name));
  await Promise.all([returning.object.begin(killedMicros), others.object.begin(killedMicros)]);
  const before = { serverMs: cpuMsOf(serverPids), generatorMs: cpuMsOf(generatorPids), atMs: performance.now() };
  for (const victim of stage.victims) victim.kill('SIGKILL');

  const samples: { cpuMs: number; atMs: number }[] = [];
  do {
    samples.push({ cpuMs: cpuMsOf([returning.pid]), atMs: performance.now() });
    await pause(POLL_MS);
  } while ((await returning.object.countBack()) < scene.returning.length && performance.now() - before.atMs < limitMs);

  const elapsedMs = performance.now() - before.atMs;
  const cores = samples.slice(1).map((_, index) => {
    const [from, to] = [samples[index]!, samples[Math.min(index + POLLS_PER_SECOND, samples.length - 1)]!];
    return (to.cpuMs - from.cpuMs) / Math.max(1_000, to.atMs - from.atMs);
  });
  const figures = {
    elapsedMs,
    serverCpuMs: cpuMsOf(serverPids) - before.serverMs,
    generatorCores: (cpuMsOf(generatorPids) - before.generatorMs) / elapsedMs,
    generatorPeakCores: Math.max(0, ...cores),
  };
  const [users, published] = await Promise.all([returning.object.end(), backend.object.end()]);
  return { figures, ...users, ...published };
}

/** The first arrival of each message. */
function distinct(arrivals: readonly StormArrival[]): StormArrival[] {
  return [...new Map(arrivals.toReversed().map((arrival) => [arrival.id, arrival])).values()];
}

/** Waits for the messages in flight, and checks what has arrived. */
async function checkMessages(scene: Scene, generator: Generator, back: Set<string>, othersSent: number) {
  const { returning, others, backend } = generator;
  await backend.object.sendRest(back);
  const read = async () => ({
    ofOthers: await others.object.arrivals(),
    ofReturning: (await returning.object.arrivals()).filter(({ user }) => back.has(user)),
  });
  // What is missing after this time is reported.
  await until('all messages arrive', LAST_MESSAGE_TIMEOUT_MS, async () => {
    const { ofOthers, ofReturning } = await read();
    return distinct(ofOthers).length >= othersSent && distinct(ofReturning).length >= back.size;
  }).catch(() => {});
  await pause(DUPLICATE_WAIT_MS);

  const acknowledged = await backend.object.acknowledged();
  const { ofOthers, ofReturning } = await read();
  const arrived = new Set([...ofOthers, ...ofReturning].map(({ id }) => id));
  const readers = new Set([...back, ...scene.others.map(({ name }) => name)]);
  const delaysMs = distinct(ofOthers).map(({ delayMs }) => delayMs);
  const othersMissing = othersSent - delaysMs.length;
  const [p50, p99] = percentiles([...delaysMs, ...Array(othersMissing).fill(Number.POSITIVE_INFINITY)], 0.5, 0.99);
  const counts = new Map<string, number>();
  for (const { user } of ofReturning) counts.set(user, (counts.get(user) ?? 0) + 1);
  return {
    othersP50Ms: p50!,
    othersP99Ms: p99!,
    othersSent,
    othersMissing,
    repeated: ofOthers.length + ofReturning.length - arrived.size,
    lost: acknowledged.filter(({ user, id }) => readers.has(user) && !arrived.has(id)).length,
    servedOnce: [...counts.values()].filter((count) => count === 1).length,
  };
}

async function measure(storm: StormCase, scene: Scene, stage: Stage, generator: Generator): Promise<StormResult> {
  const lookups = async () => (await stage.lookups?.()) ?? Number.NaN;
  const lookupsBefore = await lookups();
  const watch = async () => {
    await pause(CALM_WITH_QUOTAS_MS);
    return watchStorm(scene, stage, generator, storm.seconds * 1e3);
  };
  const limited = () => withQuotas(stage.servers.flatMap(pidsOf), storm.share, watch, PRIORITY);
  const unlimitedPids = [...Object.values(generator).map(({ pid }) => pid), ...stage.surroundings.flatMap(pidsOf)];
  const outcome = await withQuotas(unlimitedPids, availableParallelism(), limited, PRIORITY);
  const { figures, backMs, sockets, sentToOthers, healthStatuses } = outcome;
  return {
    ...figures,
    users: scene.returning.length,
    backMs: [...backMs.values()],
    attempts: sockets,
    lookups: (await lookups()) - lookupsBefore,
    healthChecks: healthStatuses.length,
    healthTimeouts: healthStatuses.filter((status) => status === 0).length,
    healthRefusals: healthStatuses.filter((status) => status > 200).length,
    ...(await checkMessages(scene, generator, new Set(backMs.keys()), sentToOthers)),
  };
}

export async function runStorm(storm: StormCase, setup: StormSetup): Promise<StormResult> {
  const { system, clientRelease } = setup;
  const directory = temporaryDirectory();
  const remotes: Pick<RemoteProcess<object>, 'end'>[] = [];
  const start = async <T extends object>(file: string, settings: object): Promise<RemoteProcess<T>> => {
    const remote = await startRemote<T>(new URL(file, import.meta.url), settings);
    remotes.push(remote);
    return remote;
  };
  try {
    const scene = await storm.start({ ...setup, users: storm.users, isSecure: storm.isSecure, directory });
    const library: LibrarySetup = { system, clientRelease, publicUrls: scene.publicUrls, login: scene.login };
    const startUsers = () => start<StormUsers>('users.js', library);
    const [returning, others] = await Promise.all([startUsers(), startUsers()]);
    await returning.object.connect(scene.returning);
    const stage = await scene.prepare();
    await others.object.connect(scene.others);
    const names = scene.others.map(({ name }) => name);
    const backend = await start<StormBackend>('backend.js', { system, nodeUrls: stage.nodeUrls, others: names });
    await pause(CALM_MS);
    return await measure(storm, scene, stage, { returning, others, backend });
  } finally {
    for (const remote of remotes) remote.end();
    await killServers();
    removeDirectory(directory);
  }
}
