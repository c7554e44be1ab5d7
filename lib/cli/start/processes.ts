/**
 * Starts other processes on this machine: nodes for `halod cluster`, the demo and the benchmarks, and the servers that the
 * benchmarks compare them with. When this process ends, they end too.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { CommandError, EXIT, UsageError } from '../failure.js';
import { SIGNALS_ARE_MESSAGES, signalChild } from './child-signals.js';

/** The exit code of a process, or the signal that ended it. */
export type Exit = number | NodeJS.Signals;

export interface RunningProcess {
  readonly pid: number;
  readonly exited: Promise<Exit>;
  running(): boolean;
  kill(signal: NodeJS.Signals): void;
}

export interface ProcessSettings {
  readonly environment?: Readonly<Record<string, string>> | undefined;
  /** Called with each line of the process's stdout. */
  readonly onLine?: ((line: string) => void) | undefined;
  /** Called with each line of the process's stderr. */
  readonly onLog?: ((line: string) => void) | undefined;
}

export interface NodeProcess extends RunningProcess {
  readonly id: string;
  readonly url: string;
  readonly port: number;
}

export interface NodeProcessSettings extends Pick<ProcessSettings, 'environment' | 'onLog'> {
  /** Called with each line of the node's stdout, parsed. The first one is the ready line. */
  readonly onEvent?: ((event: Readonly<Record<string, unknown>>) => void) | undefined;
  readonly readyTimeoutMs?: number | undefined;
}

const READY_TIMEOUT_MS = 30_000;
/** How many of the last lines of stderr are kept, for the error if a node does not start. */
const LOG_LINES_KEPT = 10;

/** The file of the `halod` command. */
export const MAIN = fileURLToPath(new URL('dist/lib/cli/main.js', import.meta.resolve('halod/package.json')));

const children = new Set<ChildProcess>();
process.once('exit', killChildren);

export function killChildren(): void {
  for (const child of children) child.kill('SIGKILL');
}

/** `command`: the program and its arguments. */
export function startProcess(command: readonly string[], settings: ProcessSettings = {}): RunningProcess {
  const child = spawn(command[0]!, command.slice(1), {
    stdio: ['ignore', 'pipe', 'pipe', ...(SIGNALS_ARE_MESSAGES ? ['ipc' as const] : [])],
    env: { ...process.env, ...settings.environment },
    // Detached, so that Ctrl-C only reaches this process, which decides how its children end.
    detached: true,
    windowsHide: true,
  });
  children.add(child);
  createInterface({ input: child.stdout! }).on('line', (line) => settings.onLine?.(line));
  createInterface({ input: child.stderr! }).on('line', (line) => settings.onLog?.(line));
  const exited = exitOf(child).finally(() => children.delete(child));
  return {
    pid: child.pid ?? 0,
    exited,
    running: () => children.has(child),
    kill(signal) {
      if (children.has(child)) signalChild(child, signal);
    },
  };
}

/** The command line that starts a node with these options. `main`: the `halod` command's file, possibly of another release. */
export function nodeCommand(options: readonly string[], main = MAIN): string[] {
  return [process.execPath, main, 'start', '--json', ...options];
}

/** The command line that starts an open node for development. */
export function devCommand(options: readonly string[]): string[] {
  return [process.execPath, MAIN, 'dev', '--json', ...options];
}

/**
 * Resolves when the node has printed its ready line.
 * @throws UsageError if the node exits with the code for wrong usage
 * @throws CommandError `node-failed` if the process ends without this line, or does not print it in time
 */
export async function startNodeProcess(
  command: readonly string[],
  settings: NodeProcessSettings = {},
): Promise<NodeProcess> {
  const log: string[] = [];
  let failure: { readonly code?: string; readonly message?: string } = {};
  let child!: RunningProcess;
  const ready = new Promise<{ readonly id: string; readonly url: string }>((resolve) => {
    child = startProcess(command, {
      environment: settings.environment,
      onLog(line) {
        log.push(line);
        if (log.length > LOG_LINES_KEPT) log.shift();
        settings.onLog?.(line);
      },
      onLine(line) {
        const event = parseEvent(line);
        if (event['event'] === 'ready') resolve(event as unknown as { id: string; url: string });
        else if (event['error']) {
          failure = event['error'] as typeof failure;
          log.push(failure.message ?? line);
        }
        settings.onEvent?.(event);
      },
    });
  });
  const { readyTimeoutMs = READY_TIMEOUT_MS } = settings;
  let timer: NodeJS.Timeout | undefined;
  const reasonNotReady = Promise.race([
    child.exited.then((exit) => {
      if (exit === EXIT.usage) throw new UsageError(failure.message ?? log.join('\n  '), failure.code);
      return `${describeExit(exit)} before it served`;
    }),
    new Promise<string>((resolve) => {
      timer = setTimeout(resolve, readyTimeoutMs, `did not serve within ${readyTimeoutMs / 1_000} s`);
    }),
  ]);
  const outcome = await Promise.race([ready, reasonNotReady]).finally(() => clearTimeout(timer));
  if (typeof outcome === 'string') {
    child.kill('SIGKILL');
    throw new CommandError('node-failed', [`a node ${outcome}`, ...log].join('\n  '));
  }
  return { ...child, id: outcome.id, url: outcome.url, port: Number(new URL(outcome.url).port) };
}

export function describeExit(exit: number | string): string {
  return typeof exit === 'number' ? `exited with code ${exit}` : `was ended by ${exit}`;
}

/** Sends a signal to every node that is still running. */
export function killAll(nodes: Iterable<NodeProcess>, signal: NodeJS.Signals = 'SIGKILL'): void {
  for (const node of nodes) node.kill(signal);
}

async function exitOf(child: ChildProcess): Promise<Exit> {
  try {
    const [code, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null];
    return code ?? signal ?? 'SIGKILL';
  } catch {
    // the process could not be started
    return EXIT.failed;
  }
}

function parseEvent(line: string): Readonly<Record<string, unknown>> {
  try {
    const event: unknown = JSON.parse(line);
    if (typeof event === 'object' && event !== null) return event as Record<string, unknown>;
  } catch {
    // A line that is not JSON is passed on as text.
  }
  return { event: 'text', text: line };
}
