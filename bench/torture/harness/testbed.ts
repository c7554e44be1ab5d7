/**
 * The environment in which a scenario runs: a network, a cluster on it, client processes, and a directory of history
 * files. `close` removes all of it.
 */

import { createWriteStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { HistoryEvent } from '../../../test/sim/checkers/history.js';
import type { HistoryVerdict } from '../../../test/sim/checkers/verdict.js';
import { type Remote, type RemoteProcess, startRemote } from '../../harness/remote.js';
import type { ClientsSetup } from '../clients/plan.js';
import { NOT_RECOVERED } from '../clients/plan.js';
import type { ClientProcess } from '../clients/process.js';
import { checkFiles } from './check.js';
import { TortureCluster } from './cluster.js';
import { EventsApp } from './events.js';
import { bestNetwork } from './namespaces.js';
import { LoopbackNetwork, type Place, type TortureNetwork } from './network.js';
import { HistoryFile } from './recorder.js';

const CLIENT_PROCESS = new URL('../clients/process.js', import.meta.url);

export interface TortureTestbedSettings {
  /** 0 if the scenario starts them itself, or uses a cluster that already runs. */
  readonly nodes: number;
  /** `loopback` if the run needs no partitions; otherwise the best network that this machine supports. */
  readonly network?: 'loopback';
  /** Options of `halod start` for every node. By default, history keeps all messages of the run. */
  readonly options?: readonly string[];
  /** Nodes keep their history on disk. */
  readonly onDisk?: boolean;
  /** Nodes send their events to `app`. */
  readonly sendsEvents?: boolean;
}

/** Limits that no run reaches. History then keeps all messages, so every gap is a failure. */
export const ENDLESS_HISTORY = ['--history', '1000000', '--history-bytes', '1GiB', '--history-age', '1d'] as const;

/** The readers and publishers of a client process, and its place in the network. */
export interface ClientsPlan extends Partial<Omit<ClientsSetup, 'file'>> {
  readonly name: string;
  readonly place?: Place;
}

export class TortureTestbed {
  readonly network: TortureNetwork;
  readonly cluster: TortureCluster;
  readonly app = new EventsApp();
  readonly directory = mkdtempSync(join(tmpdir(), 'halod-history-'));
  /** Whether `close` keeps the history files and the nodes' log, so that a violation can be investigated. */
  keep = false;
  onFault: ((fault: string, nodes: readonly string[]) => void) | undefined;
  readonly #processes: RemoteProcess<ClientProcess>[] = [];
  /** Records the faults that this process causes. */
  readonly #history: HistoryFile;
  readonly #log = createWriteStream(join(this.directory, 'nodes.log'));
  readonly #files: string[] = [];
  /** Of every node. */
  readonly #options: string[];
  /** A Centrifugo client that reaches a node without its last messages cannot wait for them, and rightly reports a gap. */
  #mayHaveSplit = false;

  private constructor({ network, options = ENDLESS_HISTORY, onDisk }: TortureTestbedSettings) {
    this.network = network === 'loopback' ? new LoopbackNetwork() : bestNetwork();
    this.#options = ['--centrifugo', ...options];
    const onLog = (node: string, line: string): void => {
      if (this.#log.writable) this.#log.write(`${node} ${line}\n`);
    };
    this.cluster = new TortureCluster({ network: this.network, options: this.#options, onDisk, onLog });
    this.#history = new HistoryFile(this.#newFile('faults'));
  }

  static async open(settings: TortureTestbedSettings): Promise<TortureTestbed> {
    const testbed = new TortureTestbed(settings);
    try {
      if (settings.sendsEvents) testbed.#options.push(...(await testbed.app.listen(testbed.network.outsideHost)));
      if (settings.nodes > 0) await testbed.cluster.startAll(settings.nodes);
    } catch (error) {
      await testbed.close();
      throw error;
    }
    return testbed;
  }

  get clients(): Remote<ClientProcess>[] {
    return this.#processes.map(({ object }) => object);
  }

  /** Starts a client process. Resolves when all its readers are subscribed. */
  async addClients({ name, place, ...plan }: ClientsPlan): Promise<Remote<ClientProcess>> {
    const defaults = { urls: this.cluster.urls, readers: [], publishers: [] };
    const setup: ClientsSetup = { ...defaults, ...plan, file: this.#newFile(name) };
    const started = await startRemote<ClientProcess>(CLIENT_PROCESS, setup, place?.prefix);
    this.#processes.push(started);
    return started.object;
  }

  /** `nodes`: the names of those that have the fault. */
  recordFault(fault: string, ...nodes: readonly string[]): void {
    this.#history.record({ kind: 'fault', fault, nodes });
    this.#mayHaveSplit ||= nodes.length > 1 || !['kill', 'restarted', 'drain', 'join', 'leave'].includes(fault);
    this.onFault?.(fault, nodes);
  }

  /** Records that all faults have ended. */
  recordCalm(): void {
    this.#history.record({ kind: 'calm' });
  }

  /** Totals of all clients. */
  async counts() {
    const all = await Promise.all(this.clients.map((clients) => clients.counts()));
    const sum = (name: keyof (typeof all)[number]) => all.reduce((total, counts) => total + counts[name], 0);
    return { delivered: sum('delivered'), acked: sum('acked'), pending: sum('pending'), gaps: sum('gaps') };
  }

  /**
   * Stops publishing, and waits until every reader has all acknowledged messages. Returns the messages that are still missing
   * after the timeout.
   */
  async settle(timeoutMs: number): Promise<string[]> {
    const acked = (await Promise.all(this.clients.map((clients) => clients.stopPublishing()))).flat();
    return (await Promise.all(this.clients.map((clients) => clients.awaitAll(acked, timeoutMs)))).flat();
  }

  /** Ends the recording and checks the histories of all processes. `onEvent` gets every event too. */
  async checkHistories(onEvent?: (event: HistoryEvent) => void): Promise<HistoryVerdict> {
    await Promise.all(this.clients.map((clients) => clients.stopRecording()));
    this.#history.flush();
    return checkFiles(this.#files, onEvent, this.#mayHaveSplit ? [NOT_RECOVERED] : []);
  }

  async close(): Promise<void> {
    for (const clients of this.#processes) clients.end();
    await this.app.close();
    await this.cluster.close();
    this.#history.close();
    await new Promise((resolve) => this.#log.end(resolve));
    if (!this.keep) rmSync(this.directory, { recursive: true, force: true });
  }

  #newFile(name: string): string {
    const path = join(this.directory, `${name}.jsonl`);
    this.#files.push(path);
    return path;
  }
}
