/**
 * What the benchmark needs to know about each system that it compares, such as halod, NATS or Centrifugo: its versions, its
 * protocol, what it guarantees, and how to start a cluster of n nodes on loopback.
 */
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { RunningProcess } from '../../lib/cli/start/processes.js';
import { outputOf } from '../harness/machine.js';
import { freePort, startServer, temporaryDirectory } from '../harness/servers.js';
import type { WireName } from './wires/registry.js';
import type { Endpoint } from './wires/wire.js';

export type Versions = Readonly<Record<string, string>>;

export interface StartedCluster {
  /** One per node, in the order of `nodes`. */
  readonly endpoints: readonly Endpoint[];
  readonly nodes: readonly RunningProcess[];
  /** Redis, if the nodes need it to reach each other. */
  readonly brokers?: readonly RunningProcess[];
}

export interface ClusterLayout {
  /** Extra command-line options for halod's nodes. */
  readonly options?: readonly string[];
  /** The number of Centrifugo's Redis shards, or of JetStream's streams; by default one. */
  readonly shards?: number | undefined;
  /** The messages that Centrifugo keeps of each channel. */
  readonly history?: number;
}

export interface ComparedSystem {
  readonly name: string;
  readonly title: string;
  readonly guarantee: string;
  /** A description of every setting, printed with the results. */
  readonly configuration: string;
  readonly wire: WireName;
  /** False: it cannot form a cluster, and runs as one node where others run as three. */
  readonly isClustered: boolean;
  /** Names of the only workloads that it can run. */
  readonly workloads?: readonly string[];
  /** @throws an error that says how to install what is missing */
  versions(): Versions;
  /** `directory` is for temporary files. */
  start(nodeCount: number, directory: string, layout: ClusterLayout): Promise<StartedCluster>;
}

/** Reads the version from the output of a command, as the first group of the pattern. */
export function versionOf(name: string, command: readonly string[], pattern: RegExp, installCommand: string): Versions {
  const version = pattern.exec(outputOf(command))?.[1];
  if (version === undefined) throw new Error(`${name} is not installed; install it with: ${installCommand}`);
  return { [name]: version };
}

/** Versions of npm packages that only the compared systems need. They are installed in bench/peers, not with halod's. */
export function packageVersions(...names: readonly string[]): Versions {
  const versions = names.map((name) => {
    const file = join('bench/peers/node_modules', name, 'package.json');
    if (!existsSync(file))
      throw new Error(`${name} is not installed; install it with: npm install --prefix bench/peers`);
    return [name, (JSON.parse(readFileSync(file, 'utf8')) as { version: string }).version];
  });
  return Object.fromEntries(versions) as Versions;
}

/** Loads one of those packages. It has no types, because the build cannot rely on it. */
export const requirePeer = createRequire(join(process.cwd(), 'bench/peers/package.json'));

export function redisVersion(): Versions {
  return versionOf('redis-server', ['redis-server', '--version'], /v=([\d.]+)/, 'apt-get install redis-server');
}

/** Starts a Redis that saves nothing by itself. */
export async function startRedis(): Promise<{ pid: number; port: number }> {
  const port = await freePort();
  const options = ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', '--dir', temporaryDirectory()];
  const { pid } = await startServer(['redis-server', ...options], port);
  return { pid, port };
}

/**
 * Starts a server for each node. Several nodes share Redis, which no workload kills, and whose CPU time counts towards the
 * system's. With `dataDirectory`, it writes an append-only file there, and syncs it once a second.
 */
export async function startNodes(
  count: number,
  commandOf: (port: number, ...redisPorts: number[]) => readonly string[],
  { shards = 1, dataDirectory }: { readonly shards?: number | undefined; readonly dataDirectory?: string } = {},
): Promise<StartedCluster> {
  const redisPorts: number[] = [];
  while (count > 1 && redisPorts.length < shards) redisPorts.push(await freePort());
  const storage = ['--save', '', '--dir', dataDirectory ?? '/tmp', '--appendonly', dataDirectory ? 'yes' : 'no'];
  const brokers = await Promise.all(
    redisPorts.map((port) =>
      startServer(['redis-server', '--port', `${port}`, '--bind', '127.0.0.1', ...storage], port),
    ),
  );
  const ports: number[] = [];
  for (let index = 0; index < count; index++) ports.push(await freePort());
  const nodes = await Promise.all(ports.map((port) => startServer(commandOf(port, ...redisPorts), port)));
  await pauseForLinks(count);
  return { endpoints: ports.map((port) => ({ host: '127.0.0.1', port })), nodes, brokers };
}

/** Waits a second, because nodes do not report when they have connected to each other or to Redis. */
export async function pauseForLinks(nodeCount: number): Promise<void> {
  if (nodeCount > 1) await pause(1_000);
}

/** The command that starts a server from `bench/peers/servers`. The script's first argument is the port. */
export function scriptCommand(name: string, port: number, ...args: readonly string[]): string[] {
  return [process.execPath, `dist/bench/peers/servers/${name}.js`, String(port), ...args];
}
