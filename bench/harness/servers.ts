/** The servers of one run: on free loopback ports, in a temporary directory, stopped when the run ends. */
import { createSocket } from 'node:dgram';
import { type EventEmitter, once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describeExit, killChildren, type RunningProcess, startProcess } from '../../lib/cli/start/processes.js';
import { descendants } from './proc.js';

/** Below the range that the kernel uses for outgoing connections, so that it does not take our ports. */
const PORT_MIN = 12_000;
const PORT_MAX = 32_000;
/** After a kill, Kafka computes for 5 s and waits for its former session to expire. On a busy machine, that takes 30 s. */
export const SERVER_START_TIMEOUT_MS = 180_000;
const RETRY_DELAY_MS = 30;
const RELEASE_TRIES_MAX = 100;
const LOG_LINES_KEPT = 10;

/** Returns the first of `count` consecutive free ports. */
export async function freePort(count = 1): Promise<number> {
  for (;;) {
    const first = PORT_MIN + Math.floor(Math.random() * (PORT_MAX - PORT_MIN));
    const claims = await Promise.all(Array.from({ length: count }, (_, i) => claimPort(first + i)));
    if (claims.every(Boolean)) return first;
  }
}

/**
 * A port looks free while its server starts or restarts. The UDP port of the same number therefore serves as a lock among
 * all processes, and is held until this one ends.
 */
export async function claimPort(port: number): Promise<boolean> {
  const lock = createSocket('udp4').bind(port, '127.0.0.1').unref();
  if (!(await listens(lock))) {
    lock.close();
    return false;
  }
  const server = createServer().listen(port, '127.0.0.1');
  const isFree = await listens(server);
  server.close();
  return isFree && isReleased(port);
}

/**
 * Waits until a port that this process has just closed can be used again. If another thread is starting a program, the child
 * holds a copy of the socket until it calls exec.
 */
export async function isReleased(port: number): Promise<boolean> {
  for (let tries = 0; tries < RELEASE_TRIES_MAX; tries++) {
    if (!(await acceptsConnections(port))) return true;
    await pause(RETRY_DELAY_MS);
  }
  return false;
}

function listens(socket: EventEmitter): Promise<boolean> {
  return once(socket, 'listening').then(
    () => true,
    () => false,
  );
}

const directories = new Set<string>();
process.once('exit', () => {
  for (const directory of directories) removeDirectory(directory);
});

// Without a handler, a signal would end this process without its exit hooks, and leave its child processes running.
// The handler stays installed, because a closing terminal may send a second SIGHUP while those hooks run.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => process.exit(130));

export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'halod-bench-'));
  directories.add(directory);
  return directory;
}

export function removeDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true });
  directories.delete(directory);
}

/** Whether a build has `--no-data` and `data: false`. Before 2.0, memory was the default. `release`: its folder, if it is not this one. */
export function knowsNoData(release: string | undefined): boolean {
  return release === undefined || existsSync(join(release, 'dist/lib/config/data.js'));
}

/** Passes the options in `BENCH_NODE_OPTIONS` to every server that runs on Node.js. */
export function serverEnvironment(): Record<string, string> {
  // nginx is in /usr/sbin, which is often not in the PATH of normal users
  const path = `${process.env['PATH']}:/usr/sbin:/sbin`;
  return {
    NODE_ENV: 'production',
    NODE_OPTIONS: process.env['BENCH_NODE_OPTIONS'] ?? '',
    PATH: path,
    DO_NOT_TRACK: '1',
  };
}

const started = new Set<RunningProcess>();
// This runs before the hook that kills only the servers themselves, which would leave nginx's workers running.
process.prependOnceListener('exit', () => started.forEach(killTree));

/** Kills all servers and nodes that this process has started. */
export async function killServers(): Promise<void> {
  started.forEach(killTree);
  killChildren();
  await Promise.all([...started].map(({ exited }) => exited));
}

/** Resolves when the server accepts connections at this port. */
export async function startServer(command: readonly string[], port: number): Promise<RunningProcess> {
  const log: string[] = [];
  const onLine = (line: string) => {
    if (log.push(line) > LOG_LINES_KEPT) log.shift();
  };
  const server = startProcess(command, { environment: serverEnvironment(), onLine, onLog: onLine });
  started.add(server);
  void server.exited.then(() => started.delete(server));
  const deadline = performance.now() + SERVER_START_TIMEOUT_MS;
  while (!(await acceptsConnections(port))) {
    await pause(RETRY_DELAY_MS);
    if (server.running() && performance.now() < deadline) continue;
    const outcome = server.running()
      ? `did not serve within ${SERVER_START_TIMEOUT_MS / 1_000} s`
      : `${describeExit(await server.exited)} before it served`;
    killTree(server);
    throw new Error([`${command[0]} ${outcome}:`, ...log].join('\n'));
  }
  return server;
}

async function acceptsConnections(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  const isUp = await once(socket, 'connect').then(
    () => true,
    () => false,
  );
  socket.destroy();
  return isUp;
}

/** The process and those that it started, such as nginx's workers. */
export function pidsOf(server: RunningProcess): number[] {
  return server.running() ? [server.pid, ...descendants(server.pid)] : [];
}

export function killTree(server: RunningProcess): void {
  const [, ...others] = pidsOf(server);
  server.kill('SIGKILL');
  signalEach(others, 'SIGKILL');
}

/** Stops them all first, so that none reports the death of another. */
export function killWithDescendants(pid: number): void {
  const pids = [pid, ...descendants(pid)];
  signalEach(pids, 'SIGSTOP');
  signalEach(pids, 'SIGKILL');
}

function signalEach(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal);
    } catch (error) {
      // a child may exit by itself, as those of Postgres do when their parent dies
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  }
}
