/** One node of a run: a process of the normal `halod start`, at its place in the run's network. */
import { join } from 'node:path';
import { type Exit, type NodeProcess, nodeCommand, startNodeProcess } from '../../../lib/cli/start/processes.js';
import { knowsNoData, serverEnvironment } from '../../harness/servers.js';
import type { Place } from './network.js';

const LOG_LINES_KEPT = 200;
/** Up to seven nodes start at once on two cores, while all clients try to connect. */
const READY_TIMEOUT_MS = 90_000;

export interface NodeSettings {
  readonly place: Place;
  readonly options: readonly string[];
  readonly environment?: Readonly<Record<string, string>> | undefined;
  /** The folder of another release of halod; absent for the present one. */
  readonly release?: string | undefined;
  /** Whether the node logs everything, for debugging; true by default, but costs CPU time. */
  readonly isVerbose?: boolean | undefined;
  readonly onLog?: ((node: string, line: string) => void) | undefined;
}

export class TortureNode {
  readonly place: Place;
  readonly process: NodeProcess;
  readonly id: string;
  readonly url: string;
  readonly pid: number;
  readonly exited: Promise<Exit>;
  /** The last lines that it printed. */
  readonly log: readonly string[];
  #isPaused = false;

  private constructor(place: Place, process: NodeProcess, log: readonly string[]) {
    this.place = place;
    this.process = process;
    this.id = process.id;
    this.url = process.url;
    this.pid = process.pid;
    this.exited = process.exited;
    this.log = log;
  }

  /** Resolves when the node serves. @throws with the last lines of its log if it does not */
  static async start(settings: NodeSettings): Promise<TortureNode> {
    const { place, options, release, isVerbose = true } = settings;
    const main = release === undefined ? undefined : join(release, 'dist/lib/cli/main.js');
    const given = [...place.options, ...options];
    const inMemory = given.includes('--data') || !knowsNoData(release) ? [] : ['--no-data'];
    const command = nodeCommand([...given, ...inMemory], main);
    const log: string[] = [];
    const onLog = (line: string) => {
      if (log.push(line) > LOG_LINES_KEPT) log.shift();
      settings.onLog?.(place.name, line);
    };
    const process = await startNodeProcess([...place.prefix, ...command], {
      environment: { ...serverEnvironment(), ...(isVerbose ? { HALOD_LOG: '*' } : {}), ...settings.environment },
      readyTimeoutMs: READY_TIMEOUT_MS,
      onLog,
      onEvent: (event) => onLog(JSON.stringify(event)),
    });
    return new TortureNode(place, process, log);
  }

  get name(): string {
    return this.place.name;
  }

  /** Whether the node runs and is not paused by SIGSTOP. */
  get isLive(): boolean {
    return this.process.running() && !this.#isPaused;
  }

  signal(signal: NodeJS.Signals): void {
    this.process.kill(signal);
    this.#isPaused = signal === 'SIGSTOP' || (this.#isPaused && signal !== 'SIGCONT');
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.exited;
  }
}
