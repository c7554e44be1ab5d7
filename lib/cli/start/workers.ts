/**
 * `halod start --workers N`: runs N nodes on this host behind one shared port. Each worker is a process and a full member
 * of the cluster, with its own port. The primary process only distributes connections of the shared port to the workers in
 * turn, and restarts workers that have ended. A worker accepts or redirects the clients it gets, like any node.
 * The primary process and its workers are called a group.
 */

import cluster, { type Worker } from 'node:cluster';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { type AddressInfo, createServer, Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { WORKERS_VARIABLE } from '../../config/machine-memory.js';
import { nodeUrlOf } from '../../config/node-url.js';
import type { NodeOptions } from '../../config/options.js';
import { nodeDirectories } from '../../node/disk/data-layout.js';
import type { Node } from '../../node/node.js';
import { bindAddress, listenUrl } from '../../node/process/net/listen-url.js';
import { CommandError, EXIT, UsageError } from '../failure.js';
import { colour, logTime, note, printJson, printLine } from '../output.js';
import { signalChild } from './child-signals.js';
import { onHangup } from './hangup.js';
import { describeExit, MAIN } from './processes.js';
import { SharedPort } from './shared-port.js';

/** A worker is restarted at most this many times in a row. A run longer than `STABLE_AFTER_MS` resets the count. */
const RESTARTS_MAX = 5;
const RESTART_DELAY_MS = 1_000;
const STABLE_AFTER_MS = 60_000;

/** Sent by a worker once its node serves. From then on it gets connections of the shared port. */
interface ServingMessage {
  readonly halod: 'serving';
  readonly id: string;
  readonly url: string;
}

/**
 * - `taken`: the worker confirms the connection that it was sent last.
 * - `leaving`: the worker was asked over HTTP to drain, so the whole group drains, as on SIGTERM.
 * - `left`: the worker accepts no more connections.
 */
type WorkerMessage = ServingMessage | { readonly halod: 'taken' | 'leaving' | 'left' };

/**
 * - `connection`: carries a socket of the shared port.
 * - `last`: only workers that sent `leaving` are still running, so they may now end too.
 */
interface PrimaryMessage {
  readonly halod: 'connection' | 'last';
}

/** The worker's side of these messages. Called once its node serves. */
export function joinGroup(node: Node): void {
  // the empty callback ignores the error that occurs if the primary process has ended
  const send = (message: WorkerMessage): void => void process.send?.(message, undefined, {}, () => undefined);
  const othersEnded = new Promise<void>((resolve) => {
    process.on('message', ({ halod }: Partial<PrimaryMessage>, socket) => {
      // on Windows, signals arrive as messages too
      if (halod === undefined) return;
      if (halod === 'last') return resolve();
      // confirm before reading from the socket, because another worker could not serve a partly read connection
      send({ halod: 'taken' });
      if (socket instanceof Socket) node.acceptSocket(socket);
    });
    process.once('disconnect', resolve);
  });
  // the primary process has ended
  process.once('disconnect', () => void node.close());
  node.once('draining', () => {
    node.endDrainAfter(othersEnded);
    send({ halod: 'leaving' });
  });
  node.on('state', (state) => {
    if (state === 'left') send({ halod: 'left' });
  });
  send({ halod: 'serving', id: node.id, url: node.url });
}

/** @throws UsageError */
export function checkWorkerOptions(options: NodeOptions): void {
  const conflict = (why: string) => new UsageError(`--workers cannot be used with ${why}`, 'bad-option');
  if (options.advertise !== '') throw conflict('--advertise, because each worker has its own address');
  if (options.keyFile !== '') throw conflict('--key-file, because each worker has its own key');
}

export async function runWorkers(options: NodeOptions, json: boolean): Promise<number> {
  return new WorkerGroup(options, json).run();
}

class WorkerGroup {
  readonly #options: NodeOptions;
  readonly #json: boolean;
  readonly #directories: readonly string[];
  /** The keys of these three maps are the workers' indexes, which begin at 1. */
  readonly #workers = new Map<number, Worker>();
  readonly #serving = new Map<number, ServingMessage>();
  readonly #restarts = new Map<number, number>();
  /** With --json: output that waits for the ready line, which must come first; null from then on. */
  #earlyOutput: string[] | null = [];
  /** Workers that were asked over HTTP to drain. They end last, because the caller waits for the whole group. */
  readonly #askedToDrain = new Set<Worker>();
  readonly #sharedPort = new SharedPort<Worker>((worker, socket) => {
    worker.send({ halod: 'connection' } satisfies PrimaryMessage, socket, { keepOpen: true }, () => undefined);
  });
  /** Workers that were starting when SIGHUP came. The signal could kill a starting worker, so it is sent once they serve. */
  readonly #mustReload = new WeakSet<Worker>();
  #portNumber = 0;
  #isStopping = false;
  #resolveRun!: (code: number) => void;
  #rejectRun!: (error: Error) => void;

  constructor(options: NodeOptions, json: boolean) {
    this.#options = options;
    this.#json = json;
    this.#directories = nodeDirectories(options.data, options.workers);
  }

  async run(): Promise<number> {
    const { host, workers } = this.#options;
    this.#portNumber = await probePort(host, this.#options.port);
    const ended = new Promise<number>((resolve, reject) => {
      this.#resolveRun = resolve;
      this.#rejectRun = reject;
    });
    // a failure must not count as an unhandled rejection before it is awaited below
    ended.catch(() => undefined).finally(() => this.#sharedPort.close());
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => this.#stop());
    onHangup(() => this.#reload());
    process.once('exit', () => this.#signalAll('SIGKILL'));
    const started: Promise<void>[] = [];
    for (let i = 1; i <= workers; i++) {
      // unless they know each other, each worker waits for the earlier ones, which are its seeds
      if (!this.#workersKnowEachOther) await Promise.race([Promise.all(started), ended]);
      if (!this.#isStopping) started.push(new Promise((resolve) => this.#start(i, resolve)));
    }
    await Promise.race([Promise.all(started), ended]);
    if (!this.#isStopping) this.#reportReady();
    return ended;
  }

  /** Whether all workers have run before, and have fixed ports. Then they start together, as each other's seeds. */
  get #workersKnowEachOther(): boolean {
    const { data, port } = this.#options;
    if (data === '' || port === 0) return false;
    return this.#directories.every((directory) => existsSync(join(directory, 'members')));
  }

  /** Calls `onReady` when the worker, or a process that replaces it, serves and the shared port is open. */
  #start(index: number, onReady: () => void): void {
    cluster.setupPrimary({ exec: MAIN, args: this.#argsOf(index), silent: true });
    const worker = cluster.fork({ [WORKERS_VARIABLE]: this.#options.workers });
    const startedAt = performance.now();
    this.#workers.set(index, worker);
    createInterface({ input: worker.process.stdout! }).on('line', (line) => this.#onLine(index, line));
    worker.process.stderr?.on('data', (text: Buffer) => process.stderr.write(text));
    worker.on('exit', (code) => {
      this.#sharedPort.onEnded(worker);
      this.#onExit(index, code, performance.now() - startedAt, onReady);
      this.#continueStop();
    });
    worker.on('message', (message: WorkerMessage) => {
      if (message.halod !== 'serving') return this.#onMessage(worker, message.halod);
      const hasExited = this.#workers.get(index) !== worker;
      if (hasExited) return;
      this.#serving.set(index, message);
      this.#sharedPort.add(worker);
      const hasMissedReload = this.#mustReload.delete(worker);
      if (hasMissedReload) signalChild(worker.process, 'SIGHUP');
      // the port opens only now, because nodes that have it as a seed must find a worker behind it
      this.#sharedPort.listen(this.#options.host, this.#portNumber).then(onReady, (error) => this.#abort(error));
    });
  }

  #onMessage(worker: Worker, type: 'taken' | 'leaving' | 'left'): void {
    if (type === 'taken') return this.#sharedPort.onTaken(worker);
    if (type === 'left') this.#sharedPort.remove(worker);
    else {
      this.#askedToDrain.add(worker);
      this.#stopUnlessStopping();
    }
    this.#continueStop();
  }

  /** Takes the steps of a stop that have become possible: closing the shared port, and letting the last workers end. */
  #continueStop(): void {
    if (!this.#isStopping) return;
    if (!this.#sharedPort.hasWorkers) this.#sharedPort.close();
    const running = [...this.#workers.values()];
    if (!running.every((worker) => this.#askedToDrain.has(worker))) return;
    for (const worker of running) worker.send({ halod: 'last' } satisfies PrimaryMessage, () => undefined);
  }

  /** The original command line, followed by the options of this worker, which override earlier ones. */
  #argsOf(index: number): string[] {
    const { adminPort, data, host, port, seeds, tlsCert, workers } = this.#options;
    // with --port 7400, worker 1 listens on 7401; the admin port is not shared, so worker 1 uses that port itself
    const own = ['--workers', '1', '--json', '--port', String(port === 0 ? 0 : port + index)];
    if (adminPort !== null) own.push('--admin-port', String(adminPort === 0 ? 0 : adminPort + index - 1));
    own.push(...(data === '' ? ['--no-data'] : ['--data', this.#directories[index - 1]!]));
    // workers that know each other start together, perhaps with other ports than before, so each gets the same seeds
    const others = this.#workersKnowEachOther
      ? Array.from({ length: workers }, (_, i) => listenUrl(host, port + i + 1, tlsCert !== ''))
      : [...this.#serving].filter(([i]) => i !== index).map(([, served]) => served.url);
    // a seed is often the shared port of another group, which opens only when that group serves
    const firstWorkers = seeds.map((seed) => firstWorkerUrl(seed, tlsCert !== ''));
    for (const seed of [...seeds, ...firstWorkers, ...others]) own.push('--seed', seed);
    // a worker without seeds begins the cluster at once, because the others only start once it serves
    if (seeds.length + others.length === 0 && !this.#workersKnowEachOther) own.push('--bootstrap');
    return [...process.argv.slice(2), ...own];
  }

  #reportReady(): void {
    const url = listenUrl(this.#options.host, this.#portNumber, this.#options.tlsCert !== '');
    const workers = [...this.#serving].map(([i, { id, url }]) => ({ id, url, pid: this.#workers.get(i)?.process.pid }));
    if (this.#json) {
      printJson({ event: 'ready', id: workers[0]?.id, url, cluster: this.#options.cluster, workers, time: logTime() });
      return this.#flushEarlyOutput();
    }
    printLine(`${colour('bold', 'halod')} serves ${colour('cyan', url)} with ${workers.length} nodes`);
    for (const worker of workers) printLine(`  ${worker.id}  ${worker.url}  pid ${worker.pid}`);
  }

  /** Workers print JSON. Their lines are passed on with the index of the worker, except for the ready lines. */
  #onLine(index: number, line: string): void {
    if (line === '' || line.includes('"event":"ready"')) return;
    if (!this.#json) return note(`worker ${index}: ${line}`);
    const numbered = line.replace(/^\{/, `{"worker":${index},`);
    if (this.#earlyOutput !== null) this.#earlyOutput.push(numbered);
    else printLine(numbered);
  }

  #flushEarlyOutput(): void {
    for (const line of this.#earlyOutput ?? []) printLine(line);
    this.#earlyOutput = null;
  }

  #abort(error: Error): void {
    this.#flushEarlyOutput();
    this.#rejectRun(error);
  }

  #onExit(index: number, code: number | null, ranMs: number, onReady: () => void): void {
    this.#workers.delete(index);
    this.#serving.delete(index);
    if (this.#isStopping) {
      if (this.#workers.size === 0) this.#resolveRun(EXIT.done);
      return;
    }
    if (code === EXIT.done) return this.#stopUnlessStopping();
    if (code === EXIT.usage) {
      const message = `worker ${index} did not accept its options; see its message above`;
      return this.#abort(new UsageError(message, 'bad-option'));
    }
    const restarts = ranMs > STABLE_AFTER_MS ? 1 : (this.#restarts.get(index) ?? 0) + 1;
    this.#restarts.set(index, restarts);
    if (restarts > RESTARTS_MAX)
      return this.#abort(new CommandError('node-failed', `worker ${index} exits again after every restart`));
    note(`worker ${index} ${describeExit(code ?? 'a signal')}; starting it again`);
    this.#restartSoon(index, onReady);
  }

  #restartSoon(index: number, onReady: () => void): void {
    setTimeout(() => {
      if (this.#isStopping) return;
      // if all workers have ended, only one may start a new cluster, which the others then join
      const isAnotherBootstrapping = this.#serving.size === 0 && this.#workers.size > 0 && !this.#workersKnowEachOther;
      if (isAnotherBootstrapping) this.#restartSoon(index, onReady);
      else this.#start(index, onReady);
    }, RESTART_DELAY_MS);
  }

  /** When one worker leaves, the whole group drains. Unlike a second signal, a second leaving worker kills nothing. */
  #stopUnlessStopping(): void {
    if (!this.#isStopping) this.#stop();
  }

  /** The first request drains the workers together, the second kills them. */
  #stop(): void {
    if (this.#workers.size === 0) this.#resolveRun(EXIT.done);
    if (this.#isStopping) {
      this.#signalAll('SIGKILL');
      process.exit(EXIT.failed);
    }
    this.#isStopping = true;
    this.#signalAll('SIGTERM');
  }

  #reload(): void {
    for (const [index, worker] of this.#workers) {
      if (this.#serving.has(index)) signalChild(worker.process, 'SIGHUP');
      else this.#mustReload.add(worker);
    }
  }

  #signalAll(signal: NodeJS.Signals): void {
    for (const worker of this.#workers.values()) signalChild(worker.process, signal);
  }
}

/** The URL of a group's first worker, which listens on the port after the shared one. `seed` names the shared port. */
export function firstWorkerUrl(seed: string, hasTls: boolean): string {
  const url = new URL(nodeUrlOf(seed, hasTls));
  const sharedPort = Number(url.port || (url.protocol === 'https:' ? 443 : 80));
  url.port = String(sharedPort + 1);
  return nodeUrlOf(url.href);
}

/** Resolves to `port`, or to a free one if it is 0. Rejects if the port is taken. */
async function probePort(host: string, port: number): Promise<number> {
  const probe = createServer().listen({ host: bindAddress(host), port, exclusive: true });
  await once(probe, 'listening').catch((error: Error) => {
    throw Object.assign(error, { port, address: host });
  });
  const { port: free } = probe.address() as AddressInfo;
  await once(probe.close(), 'close');
  return free;
}
